package backup

import (
	"context"
	"encoding/json"
	"io"
	"net/http"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/broker/adminhttp"
	"github.com/gregor-broker/gregor/internal/rpc"
	"github.com/gregor-broker/gregor/internal/timeleft"
	"github.com/gregor-broker/gregor/metadata/service"
)

const maxUndeleteRequest = 4 << 10

// Offer returns the routes of gregor tier and gregor topic undelete, the metrics and the health check. s is nil on a broker without a
// bucket, where the routes only say so.
func (s *Service) Offer() service.Offer {
	withBucket := func(serve func(*http.Request) (any, error)) adminhttp.Command {
		return func(r *http.Request, _ auth.Requester) (any, error) {
			if s == nil {
				return nil, rpc.Errorf(kerr.PolicyViolation, "this broker has no remote.storage.url")
			}
			return serve(r)
		}
	}
	offer := service.Offer{Routes: map[string]http.Handler{
		"POST /tier/take-over": withBucket(s.serveTakeOver),
		"POST /tier/backup":    withBucket(s.serveBackup),
		"POST /tier/pause":     withBucket(withoutResult(s.Pause)),
		"POST /tier/resume":    withBucket(withoutResult(s.Resume)),
		"POST /tier/repair":    withBucket(s.serveRepair),
		"POST /tier/undelete":  withBucket(s.serveUndelete),
	}}
	if s != nil {
		offer.Metrics = []prometheus.Collector{collector{s, s.o.Now()}}
		offer.Checks = []service.Check{{Name: "metadata", OK: s.ownsBucket}}
	}
	return offer
}

func (s *Service) ownsBucket() error {
	switch state := s.o.Cluster.Image().Backup(); {
	case state.Other != "":
		return service.Warning("another cluster writes to the bucket, so this cluster has stopped copying to it")
	case state.Drill: // which has no metrics of the backup, and so raises no alert
		return service.Warning("this cluster is a drill, and has no backup until you run gregor tier take-over")
	case state.Paused:
		return service.Warning(errPaused.Error())
	}
	return nil
}

func withoutResult(command func(context.Context) error) func(*http.Request) (any, error) {
	return func(r *http.Request) (any, error) {
		if err := command(r.Context()); err != nil {
			return nil, rpc.Errorf(kerr.PolicyViolation, "%v", err) // the status is 409, whatever the cause
		}
		return nil, nil
	}
}

// serveTakeOver sends its warnings only on request. Otherwise a success has no body, as at the routes that pause and repair.
func (s *Service) serveTakeOver(r *http.Request) (any, error) {
	query := r.URL.Query()
	warnings, err := s.checkedTakeOver(r.Context(), query.Get("new-bucket") == "true")
	if err != nil {
		return nil, rpc.Errorf(kerr.BrokerNotAvailable, "%v", err) // the status is 503, whatever the cause
	}
	if query.Get("warnings") != "true" {
		return nil, nil
	}
	return struct {
		Warnings []string `json:"warnings,omitempty"`
	}{warnings}, nil
}

// serveBackup responds when the restore point exists.
func (s *Service) serveBackup(r *http.Request) (any, error) {
	written, err := s.WritePoint(r.Context(), r.URL.Query().Get("verify") == "true")
	if err != nil {
		return nil, rpc.Errorf(kerr.BrokerNotAvailable, "%v", err) // the status is 503, whatever the cause
	}
	if written.Behind > 0 {
		written.Uploads = s.o.Progress(r.Context()).Find(timeleft.Name{Kind: timeleft.Backup})
	}
	return written, nil
}

// serveUndelete responds when the topic exists.
func (s *Service) serveUndelete(r *http.Request) (any, error) {
	var req UndeleteRequest
	body, err := io.ReadAll(http.MaxBytesReader(nil, r.Body, maxUndeleteRequest))
	if err == nil {
		err = json.Unmarshal(body, &req)
	}
	if err != nil {
		return nil, rpc.Errorf(kerr.InvalidRequest, "the body of the request: %v", err)
	}
	done, err := s.Undelete(r.Context(), req)
	if err != nil {
		return nil, rpc.Errorf(kerr.PolicyViolation, "%v", err) // the status is 409, whatever the cause
	}
	return done, nil
}

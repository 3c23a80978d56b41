package backup

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/gregor-broker/gregor/internal/rpc"
	"github.com/gregor-broker/gregor/internal/timeleft"
	"github.com/gregor-broker/gregor/metadata"
)

const (
	// requestPoll is how often a broker that waits for a restore point asks the coordinator whether the attempt has failed.
	requestPoll = 250 * time.Millisecond
	// stopTimeout is how long a broker that stops waits for its restore point.
	stopTimeout = 3 * time.Second
)

var requestCall = rpc.Define[pointRequest, struct{}]("restorePoint")

// pointRequest asks the coordinator for a restore point now. It may be repeated, and fails if the last attempt has failed.
type pointRequest struct {
	// After is the number of the last restore point that was begun before the request. That one may lack the caller's last records.
	After int64 `json:"after"`
	// First marks the first request of a caller, which is not told of earlier failures.
	First bool `json:"first,omitempty"`
	// Verify also asks for a cleanup and a verification.
	Verify bool `json:"verify,omitempty"`
}

func (s *Service) handlePointRequest(_ context.Context, req pointRequest) (struct{}, error) {
	if req.First {
		s.failure.Store(nil)
	}
	if failure := s.failure.Load(); failure != nil {
		return struct{}{}, *failure
	}
	if req.Verify && req.First {
		signal(s.verifyNow)
	}
	if req.First || s.o.Cluster.Image().Backup().Number <= req.After && !s.attempting.Load() {
		signal(s.pointNow)
	}
	return struct{}{}, nil
}

// Written describes a restore point that was written on request.
type Written struct {
	Name string    `json:"name"`
	Time time.Time `json:"time"`
	// Records and Behind are those of metadata.BackupState.
	Records bool `json:"records"`
	Behind  int  `json:"behind"`
	// Uploads is set if partitions are behind while the brokers upload a backlog.
	Uploads *timeleft.Operation `json:"uploads,omitempty"`
}

// WritePoint returns when a restore point exists that was begun after the call. verify also has the coordinator clean the bucket up and
// verify it, which WritePoint does not wait for.
func (s *Service) WritePoint(ctx context.Context, verify bool) (Written, error) {
	state, err := readState(ctx, s.o.Metadata)
	if err != nil {
		return Written{}, err
	}
	req := pointRequest{After: state.Number, First: true, Verify: verify}
	written := func(img *metadata.Image) bool { return numberOf(img.Backup().Newest) > req.After }
	for {
		img := s.o.Cluster.Image()
		switch state := img.Backup(); {
		case written(img):
			return Written{Name: state.Newest, Time: time.UnixMilli(state.TakenMs), Records: state.Records, Behind: state.Behind}, nil
		case ctx.Err() != nil:
			return Written{}, fmt.Errorf("no restore point was written in time: %w", errors.Join(err, ctx.Err()))
		case !wantsPoints(img):
			return Written{}, whyReadOnly(state)
		}
		coordinator := coordinatorOf(img)
		during, stop := rpc.While(ctx, s.o.Cluster.Await, func(img *metadata.Image) bool { return coordinatorOf(img) == coordinator })
		_, err = requestCall.Ask(during, s.o.Calls, coordinator, req)
		stop()
		switch {
		case errors.Is(err, rpc.ErrUnknownCall):
			return Written{}, fmt.Errorf("the backup coordinator, broker %d, has no remote.storage.url", coordinator)
		case err == nil:
			req.First = false
		case !errors.Is(err, rpc.ErrNoResponse):
			return Written{}, rpc.FromBroker(coordinator, err)
		}
		poll, cancel := context.WithTimeout(ctx, requestPoll)
		if s.o.Cluster.Await(poll, written) != nil {
			<-poll.Done() // Await also fails when the metadata has stopped
		}
		cancel()
	}
}

// BeforeStop writes a restore point while all brokers still run, because the whole cluster may be about to stop. s may be nil.
func (s *Service) BeforeStop(ctx context.Context) {
	if s == nil {
		return
	}
	img := s.o.Cluster.Image()
	for _, b := range img.Brokers() {
		if !b.Active() {
			return
		}
	}
	if img.BucketReadOnly() || !img.Backup().Records {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, stopTimeout)
	defer cancel()
	if _, err := s.WritePoint(ctx, false); err != nil {
		s.o.Log.Warn().Err(err).Msg("stopping without a new restore point")
	}
}

func signal(ch chan struct{}) {
	select {
	case ch <- struct{}{}:
	default:
	}
}

// sleepUnless waits for d or for a signal. It returns false when ctx has ended.
func sleepUnless(ctx context.Context, d time.Duration, signals chan struct{}) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-signals:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

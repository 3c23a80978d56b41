package adminhttp

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/broker/webaccess"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/node/internal/backup"
)

// Tier serves gregor tier take-over and gregor topic undelete to users with ALTER on the cluster.
type Tier struct {
	Gate *webaccess.Gate
	// Service is nil if the broker has no bucket.
	Service *backup.Service
	Log     zerolog.Logger
}

const maxTierRequest = 4 << 10

// Handler serves the paths below /tier. The response to an undelete is sent when the topic exists, so the server must have no write
// timeout.
func (t Tier) Handler() http.Handler {
	mux := http.NewServeMux()
	mux.Handle("POST /tier/take-over", t.guarded(t.takeOver))
	mux.Handle("POST /tier/undelete", t.guarded(t.undelete))
	return http.NewCrossOriginProtection().Handler(mux)
}

func (t Tier) guarded(serve http.HandlerFunc) http.HandlerFunc {
	guard := ClusterGuard{Gate: t.Gate, Action: auth.ChangeBucket, Request: "Tier", Operation: metadata.ACLAlter}
	return func(w http.ResponseWriter, r *http.Request) {
		who, ok := guard.Admit(w, r)
		if !ok {
			return
		}
		if t.Service == nil {
			Refuse(w, http.StatusConflict, errors.New("this broker has no remote.storage.url"))
			return
		}
		t.Log.Info().Stringer("principal", who.Principal).Stringer("from", who.Address).Str("request", r.Pattern).Msg("received a command about the bucket")
		serve(w, r)
	}
}

func (t Tier) takeOver(w http.ResponseWriter, r *http.Request) {
	if err := t.Service.TakeOver(r.Context(), r.URL.Query().Get("new-bucket") == "true"); err != nil {
		Refuse(w, http.StatusServiceUnavailable, err)
		return
	}
	w.WriteHeader(http.StatusNoContent)
}

func (t Tier) undelete(w http.ResponseWriter, r *http.Request) {
	var req backup.UndeleteRequest
	body, err := io.ReadAll(http.MaxBytesReader(w, &timelyBody{r.Body, http.NewResponseController(w), time.Now().Add(followBodyTime)}, maxTierRequest))
	if err == nil {
		err = json.Unmarshal(body, &req)
	}
	if err != nil {
		Refuse(w, http.StatusBadRequest, fmt.Errorf("the body of the request: %w", err))
		return
	}
	done, err := t.Service.Undelete(r.Context(), req)
	if err != nil {
		Refuse(w, http.StatusConflict, err)
		return
	}
	Reply(w, http.StatusOK, done)
}

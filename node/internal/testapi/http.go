// Package testapi has the operations that tests may request from a broker: inject faults, reset the cluster,
// create a topic, move a leader, expire a group member, and stop or start a broker. A node serves them over HTTP only
// if it is a test broker, or if testing.enable is set.
package testapi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/broker/adminhttp"
	"github.com/gregor-broker/gregor/broker/faults"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/controller"
	"github.com/gregor-broker/gregor/metadata/service"
	"github.com/gregor-broker/gregor/node/hooks"
)

// API has the parts of a node that tests work on.
type API struct {
	Controller   *controller.Controller
	Faults       *faults.Set
	ExpireMember func(ctx context.Context, group, member string) error
	// Create serves a request to create topics.
	Create func(context.Context, *kmsg.CreateTopicsRequest) error
	// IsFirstUser reports whether the cluster got a credential at its first start.
	IsFirstUser func(context.Context, metadata.ScramID) (bool, error)
	// Provision creates the topics, ACLs and users that the configuration names.
	Provision func(context.Context) error
	Log       zerolog.Logger
	// Launcher is nil except under gregor dev. When all its brokers are stopped, it sends requests to a node that is Stopped.
	Launcher *hooks.Launcher
	Stopped  func() bool
}

// Offer returns the routes under /test.
func (api API) Offer() service.Offer {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /test/faults", func(w http.ResponseWriter, _ *http.Request) { adminhttp.Reply(w, http.StatusOK, api.Faults.Rules()) })
	mux.HandleFunc("POST /test/faults", func(w http.ResponseWriter, r *http.Request) {
		var rule faults.Rule
		if !read(w, r, &rule) {
			return
		}
		added, err := api.Faults.Add(rule)
		if err != nil {
			adminhttp.Refuse(w, http.StatusBadRequest, err)
			return
		}
		if added.Warning != "" {
			api.Log.Warn().Int("rule", added.ID).Msg(added.Warning)
		}
		adminhttp.Reply(w, http.StatusCreated, added)
	})
	mux.HandleFunc("DELETE /test/faults", func(w http.ResponseWriter, _ *http.Request) {
		api.Faults.Clear()
		w.WriteHeader(http.StatusNoContent)
	})
	mux.HandleFunc("DELETE /test/faults/{id}", func(w http.ResponseWriter, r *http.Request) {
		id, err := strconv.Atoi(r.PathValue("id"))
		if err != nil || !api.Faults.Remove(id) {
			adminhttp.Refuse(w, http.StatusNotFound, fmt.Errorf("there is no rule %q", r.PathValue("id")))
			return
		}
		w.WriteHeader(http.StatusNoContent)
	})
	launcher := api.launcher()
	mux.HandleFunc("POST /test/stop", withBroker(launcher.StopBroker))
	mux.HandleFunc("POST /test/start", withBroker(launcher.StartBroker))
	mux.HandleFunc("POST /test/reset", func(w http.ResponseWriter, r *http.Request) { done(w, launcher.Reset(r.Context())) })
	mux.HandleFunc("POST /test/topics", api.whileRunning(api.postTopic))
	mux.HandleFunc("POST /test/leader", api.whileRunning(func(w http.ResponseWriter, r *http.Request) {
		var to struct {
			Topic             string
			Partition, Broker int32
		}
		if read(w, r, &to) {
			done(w, api.MoveLeader(r.Context(), to.Topic, to.Partition, to.Broker))
		}
	}))
	mux.HandleFunc("POST /test/expire", api.whileRunning(func(w http.ResponseWriter, r *http.Request) {
		var who struct {
			Group  string
			Member string `json:"member_id"`
		}
		if read(w, r, &who) {
			done(w, api.ExpireMember(r.Context(), who.Group, who.Member))
		}
	}))
	return service.Offer{Routes: map[string]http.Handler{"/test/": toTheEnd(mux)}}
}

// toTheEnd completes an operation even if the caller hangs up. Half a reset would leave the next test without its topics and ACLs.
func toTheEnd(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), timeout)
		defer cancel()
		next.ServeHTTP(w, r.WithContext(ctx))
	})
}

// maxTestRequest is more than any of these requests needs.
const maxTestRequest = 64 << 10

func read(w http.ResponseWriter, r *http.Request, into any) bool {
	d := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxTestRequest))
	d.DisallowUnknownFields()
	if err := d.Decode(into); err != nil {
		if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok && wrong.Field != "" {
			// The error's own text names our Go types.
			field := wrong.Field[strings.LastIndexByte(wrong.Field, '.')+1:]
			err = fmt.Errorf("the field %q takes a value of type %s, not a JSON %s", field, wrong.Type.Kind(), wrong.Value)
		}
		adminhttp.Refuse(w, http.StatusBadRequest, err)
		return false
	}
	return true
}

func done(w http.ResponseWriter, err error) {
	if err != nil {
		adminhttp.Refuse(w, http.StatusConflict, err)
		return
	}
	w.WriteHeader(http.StatusNoContent)
}

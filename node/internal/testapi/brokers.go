package testapi

import (
	"context"
	"errors"
	"net/http"

	"github.com/gregor-broker/gregor/broker/adminhttp"
	"github.com/gregor-broker/gregor/node/hooks"
)

// launcher returns the launcher, or what a node can do without one.
func (api API) launcher() *hooks.Launcher {
	if api.Launcher != nil {
		return api.Launcher
	}
	reject := func(context.Context, int32) error {
		return errors.New("only gregor dev stops and starts brokers on request")
	}
	return &hooks.Launcher{StopBroker: reject, StartBroker: reject, Reset: api.Reset}
}

// withBroker serves a request whose body names a broker.
func withBroker(action func(ctx context.Context, id int32) error) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var body struct{ Broker *int32 }
		if !read(w, r, &body) {
			return
		}
		if body.Broker == nil {
			adminhttp.Refuse(w, http.StatusBadRequest, errors.New(`the request needs the id of a broker, as in {"broker": 1}`))
			return
		}
		done(w, action(r.Context(), *body.Broker))
	}
}

func (api API) whileRunning(next http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if api.Stopped() {
			done(w, errors.New("all brokers are stopped; start one first"))
			return
		}
		next(w, r)
	}
}

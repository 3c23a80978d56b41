package rpc

import (
	"bytes"
	"context"
	"encoding/json"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

// Send delivers a request to a node and returns the response.
type Send = func(ctx context.Context, node int32, message []byte) ([]byte, error)

// Router sends the calls of one node, and passes the calls of other nodes to their handlers.
type Router struct {
	self     int32
	send     Send
	handlers map[string]handler
}

type handler struct {
	// local is the function that Handle was given.
	local  any
	remote func(context.Context, *request) []byte
}

// New makes the router of the node self.
func New(self int32, send Send) *Router {
	return &Router{self: self, send: send, handlers: map[string]handler{}}
}

func (r *Router) add(name string, h handler) {
	if r.Handles(name) {
		panic("rpc: two handlers for the call " + name)
	}
	r.handlers[name] = h
}

// Handles reports whether a call has a handler.
func (r *Router) Handles(name string) bool { return r.handlers[name].remote != nil }

// NameOf returns the name of the call in a request, without reading the rest. Every release writes the name first.
func NameOf(message []byte) string {
	rest, _ := bytes.CutPrefix(message, []byte(`{"name":"`))
	name, _, _ := bytes.Cut(rest[:min(len(rest), maxName)], []byte(`"`))
	return string(name)
}

const maxName = 100

// Answer returns the response to the request of another node. The caller has verified that the sender is a node of this
// cluster. Every message gets a response: INVALID_REQUEST if it cannot be read, and UNSUPPORTED_VERSION without a text
// if the call has no handler.
func (r *Router) Answer(ctx context.Context, message []byte) []byte {
	m := request{whole: message}
	if json.Unmarshal(message, &m) != nil {
		return rejection(kerr.InvalidRequest)
	}
	if !r.Handles(m.Name) {
		return rejection(kerr.UnsupportedVersion)
	}
	if m.TimeoutMs > 0 && m.TimeoutMs < math.MaxInt64/int64(time.Millisecond) {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, time.Duration(m.TimeoutMs)*time.Millisecond, kerr.RequestTimedOut)
		defer cancel()
	}
	return r.handlers[m.Name].remote(ctx, &m)
}

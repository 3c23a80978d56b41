// Package rpc is the one way in which a node calls another node. Declare each call once, and use the declaration on
// both sides:
//
//	var examineCall = rpc.Define[examineRequest, finding]("examine")
//
//	examineCall.Handle(router, r.examine)
//	found, err := examineCall.Ask(ctx, router, broker, request)
//
// A request is a JSON object in an Envelope request. It carries the name of the call and the caller's deadline. A
// response carries either a result, or an error code with a text. Callers decide by the code, with errors.Is, and never
// by the text. Whether the handler runs on this node or on another one, the caller sees the same code and the same text.
//
// Nodes of different releases call each other during an upgrade. Therefore the name and the JSON fields of a
// released call must not change, and a new field must be one that the previous release may ignore. release/promise/calls.txt
// lists the released calls.
package rpc

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
)

// Call is the declaration of a call with its request and response types.
type Call[Request, Response any] struct {
	name   string
	layout Layout
}

// Define declares a call, in a package variable. The name must be unique among all calls, and consist of letters only.
func Define[Request, Response any](name string) Call[Request, Response] {
	return DefineAs[Request, Response](standard, name)
}

// DefineAs declares a call that was released with another layout than that of Define.
func DefineAs[Request, Response any](layout Layout, name string) Call[Request, Response] {
	c := Call[Request, Response]{name, layout}
	c.declare("request", reflect.TypeFor[Request]())
	c.declare("response", reflect.TypeFor[Response]())
	return c
}

// Handle registers the handler of a call. The handler's context ends at the caller's deadline. All handlers must be
// registered before the router is used.
func (c Call[Request, Response]) Handle(r *Router, handle func(context.Context, Request) (Response, error)) {
	opening := openingOf[Request]()
	r.add(c.name, handler{local: handle, remote: func(ctx context.Context, m *request) []byte {
		var req Request
		layout := c.layout.usedBy(m, opening)
		if err := layout.decodeRequest(m, &req); err != nil {
			return rejection(kerr.InvalidRequest)
		}
		resp, err := handle(ctx, req)
		return layout.encodeResponse(resp, err)
	}})
}

// Ask calls a node. If that is this node and it has the handler, Ask runs the handler without encoding anything.
// A call to another node always has a deadline; see WithDeadline. To call the holder of a role, see While.
//
// The error is the handler's, ErrUnknownCall or ErrNoResponse. A call that fails after ctx has ended is ErrNoResponse on
// this node too, because the handler was interrupted. A negative node, which is how the metadata says that a partition has
// no leader, fails with LEADER_NOT_AVAILABLE and ErrNotSent.
func (c Call[Request, Response]) Ask(ctx context.Context, r *Router, node int32, req Request) (none Response, _ error) {
	if node < 0 {
		return none, noResponse{noLeader{}}
	}
	if handle, ok := r.handlers[c.name].local.(func(context.Context, Request) (Response, error)); ok && node == r.self {
		resp, err := handle(ctx, req)
		if err != nil && ctx.Err() != nil {
			err = noResponse{err}
		}
		return resp, err
	}
	ctx, cancel := WithDeadline(ctx)
	defer cancel()
	message, err := c.layout.encodeRequest(ctx, c.name, req) // later in the standard layout. COMPAT(0.9)
	if err != nil {
		return none, fmt.Errorf("encode the call %q: %w", c.name, err)
	}
	if message, err = r.send(ctx, node, message); err != nil {
		return none, noResponse{err}
	}
	var resp Response
	if err := c.layout.decodeResponse(message, &resp); errors.Is(err, ErrUnknownCall) {
		return none, unknownCall{node, c.name}
	} else if err != nil {
		return none, err
	}
	return resp, nil
}

// AskEach sends each node its own request, in parallel. The responses are in the order of the nodes' ids. The error
// joins the errors of all nodes that failed; see AllAre.
func (c Call[Request, Response]) AskEach(ctx context.Context, r *Router, requests map[int32]Request) ([]Response, error) {
	nodes := slices.Sorted(maps.Keys(requests))
	responses, errs := make([]Response, len(nodes)), make([]error, len(nodes))
	var calls sync.WaitGroup
	for i, node := range nodes {
		calls.Go(func() {
			responses[i], errs[i] = c.Ask(ctx, r, node, requests[node])
			errs[i] = FromBroker(node, errs[i])
		})
	}
	calls.Wait()
	if err := errors.Join(errs...); err != nil {
		return responses, nodeErrors{err, errs}
	}
	return responses, nil
}

// Infallible makes a handler of a function that cannot fail.
func Infallible[Request, Response any](f func(context.Context, Request) Response) func(context.Context, Request) (Response, error) {
	return func(ctx context.Context, req Request) (Response, error) { return f(ctx, req), nil }
}

package node

import (
	"context"

	"github.com/gregor-broker/gregor/node/internal/rpc"
	"github.com/gregor-broker/gregor/web/console/curves"
	"github.com/gregor-broker/gregor/web/registry/rest"
)

// The names of calls between brokers, as they go on the wire.
const (
	failuresCall   = "failures"
	unreadCall     = "unread"
	curvesCall     = "curves"
	invalidateCall = "invalidateShareStates"
)

// registerCalls registers the calls that a broker answers. All other calls are the controller's.
func (n *Node) registerCalls() {
	n.calls.Handle(rest.CallName, n.registry.Answer)
	n.calls.Handle(followCall, rpc.Typed(n.follow.Answer))
	n.calls.Handle(producersCall, rpc.Fallible(n.producersAtStart))
	n.calls.Handle(failuresCall, n.answerFailures)
	n.calls.Handle(curvesCall, rpc.Typed(func(_ context.Context, q curves.Question) *curves.Answer { return n.curves.Answer(q) }))
	n.calls.Handle(invalidateCall, rpc.Typed(n.invalidateShareStatesHere))
	n.calls.Handle(unreadCall, rpc.Typed(n.lagMeter().Answer))
}

// answerCall answers another node. The controller also rejects the calls that are unknown.
func (n *Node) answerCall(ctx context.Context, message []byte) []byte {
	if out := n.calls.Answer(ctx, message); out != nil {
		return out
	}
	return n.controller.Answer(ctx, message)
}

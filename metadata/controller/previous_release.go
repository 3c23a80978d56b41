package controller

import (
	"context"

	"github.com/gregor-broker/gregor/internal/rpc"
)

// A node of release 0.8.0 rejects topic rules, forwarding and moved groups while another node does not know these calls. COMPAT(0.8)
var (
	enforcesRulesCall = rpc.Define[struct{}, bool]("EnforcesTopicRules")
	forwardsCall      = rpc.Define[struct{}, bool]("ForwardsOverLinks")
)

func (c *Controller) handleCallsOfPreviousRelease() {
	yes := rpc.Infallible(func(context.Context, struct{}) bool { return true })
	enforcesRulesCall.Handle(c.calls, yes)
	forwardsCall.Handle(c.calls, yes)
}

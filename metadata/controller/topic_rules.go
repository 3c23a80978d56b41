package controller

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/gregor-broker/gregor/internal/rpc"
	"github.com/gregor-broker/gregor/internal/topicrule"
	"github.com/gregor-broker/gregor/metadata"
)

// enforcesRulesCall is unknown to the releases that store topic rules and ignore them.
var enforcesRulesCall = rpc.Define[struct{}, bool]("EnforcesTopicRules")

// enforcesRulesTimeout keeps a node that hangs from blocking a new rule.
const enforcesRulesTimeout = 2 * time.Second

var allBrokers = metadata.ConfigResource{Type: metadata.ConfigBroker}

// topicRuleOps returns the operations of a request that set or delete topic rules.
func topicRuleOps(alterations []metadata.ConfigAlteration) (ops []metadata.ConfigOp) {
	for _, a := range alterations {
		for _, op := range a.Ops {
			if a.Resource == allBrokers && topicrule.IsKey(op.Key) {
				ops = append(ops, op)
			}
		}
	}
	return ops
}

func setsRule(op metadata.ConfigOp) bool {
	return op.Kind != metadata.ConfigDelete && op.Value != nil && topicrule.IsMeant(op.Key, *op.Value)
}

func deniesShorten(op metadata.ConfigOp) bool {
	rule, err := topicrule.Parse(op.Key, *op.Value, nil)
	return err == nil && rule.Denies(topicrule.Shorten)
}

// mixedVersionProblem says which nodes would ignore a rule that the operations add or change. Removing a rule is always possible.
func (c *Controller) mixedVersionProblem(ctx context.Context, ops []metadata.ConfigOp) string {
	stored := c.Image().Config(allBrokers)
	changes := slices.DeleteFunc(slices.Clone(ops), func(op metadata.ConfigOp) bool { return !setsRule(op) || *op.Value == stored[op.Key] })
	if older := c.Image().NodesBefore08(); len(older) > 0 && slices.ContainsFunc(changes, deniesShorten) { // COMPAT(0.7)
		return fmt.Sprintf("deny:shorten needs gregor 0.8.0 or later on all nodes. Upgrade these nodes first: %v", older)
	}
	if len(changes) == 0 || c.opts.Call == nil {
		return ""
	}
	if older := c.nodesWithout(ctx, enforcesRulesCall); len(older) > 0 {
		return fmt.Sprintf("Topic rules need gregor 0.7.0 or later on all nodes. Upgrade these nodes first: %v", older)
	}
	return ""
}

// nodesWithout returns the nodes whose release does not know a call. A node that does not respond is not among them.
func (c *Controller) nodesWithout(ctx context.Context, call rpc.Call[struct{}, bool]) (older []int32) {
	ctx, cancel := context.WithTimeout(ctx, enforcesRulesTimeout)
	defer cancel()
	img := c.Image()
	ids := []int32{img.ControllerID()}
	for _, b := range img.Brokers() {
		ids = append(ids, b.ID)
	}
	for _, controller := range img.Controllers() {
		ids = append(ids, controller.ID)
	}
	slices.Sort(ids)
	ids = slices.Compact(ids)

	errs := make([]error, len(ids))
	var calls sync.WaitGroup
	for i, id := range ids {
		calls.Go(func() { _, errs[i] = call.Ask(ctx, c.calls, id, struct{}{}) })
	}
	calls.Wait()
	for i, id := range ids {
		if errors.Is(errs[i], rpc.ErrUnknownCall) { // COMPAT(0.6)
			older = append(older, id)
		}
	}
	return older
}

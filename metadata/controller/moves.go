package controller

import (
	"context"
	"errors"

	"github.com/gregor-broker/gregor/metadata"
)

// Move begins and cancels moves of the balancer; see metadata.MoveReplicas. Only the active controller balances, so the
// request is not forwarded: other nodes get NOT_CONTROLLER.
func (c *Controller) Move(ctx context.Context, moves []metadata.Move) ([]metadata.PartitionResult, error) {
	return opMove.doHere(ctx, c, moves)
}

var opMove = defineLocal(func(s state, moves []metadata.Move) ([]metadata.PartitionResult, []metadata.Plan) {
	return metadata.MoveReplicas(s.img, &s.env, moves)
}, same).electing(always) // like opReassign

// Unpin lets the balancer move a topic again; see metadata.Unpin. Like Move, it is not forwarded.
func (c *Controller) Unpin(ctx context.Context, topic string) (metadata.Outcome, error) {
	return one(opUnpin.doHere(ctx, c, topic))
}

var opUnpin = defineLocal(func(s state, topic string) ([]metadata.Outcome, []metadata.Plan) {
	return outcomeOf(metadata.Unpin(s.img, topic))
}, same)

// FixFactors keeps topics from growing with the cluster; see metadata.FixFactors. Like Move, it is not forwarded.
func (c *Controller) FixFactors(ctx context.Context, topics []metadata.ID) error {
	_, err := opFixFactors.doHere(ctx, c, topics)
	return err
}

var opFixFactors = defineLocal(func(s state, topics []metadata.ID) ([]metadata.Outcome, []metadata.Plan) {
	return outcomeOf(metadata.Outcome{}, metadata.FixFactors(s.img, topics))
}, same)

// Remember stores the balancer's memory. Like Move, it is not forwarded.
func (c *Controller) Remember(ctx context.Context, m metadata.BalancerMemory) error {
	outcome, err := one(opRemember.doHere(ctx, c, m))
	return errors.Join(err, outcome.Err)
}

var opRemember = defineLocal(func(s state, m metadata.BalancerMemory) ([]metadata.Outcome, []metadata.Plan) {
	return single(metadata.Outcome{}, metadata.Remember(s.img, m))
}, same)

// doHere returns when the published image shows what was done.
func (d *definition[A, R]) doHere(ctx context.Context, c *Controller, args A) ([]R, error) {
	results, revision, err := decideHere(ctx, c, d.with(c, args), false)
	if err != nil {
		return nil, err
	}
	if c.published.awaitRevision(ctx, revision) != nil {
		return nil, c.gaveUp()
	}
	return results, nil
}

package controller

import (
	"context"
	"errors"

	"github.com/gregor-broker/gregor/metadata"
)

// Move begins and cancels moves of the balancer; see metadata.MoveReplicas. Only the active controller balances, so the
// request is not forwarded: other nodes get NOT_CONTROLLER.
func (c *Controller) Move(ctx context.Context, moves []metadata.Move) ([]metadata.PartitionResult, error) {
	op := partitionOperation("", nil, func(img *metadata.Image, _ bool) ([]metadata.PartitionResult, []metadata.Plan) {
		return metadata.MoveReplicas(img, &c.env, moves)
	})
	op.elects = true // as in reassign
	return doHere(ctx, c, op)
}

// Unpin lets the balancer move a topic again; see metadata.Unpin. Like Move, it is not forwarded.
func (c *Controller) Unpin(ctx context.Context, topic string) (metadata.Outcome, error) {
	return one(doHere(ctx, c, outcomeOperation("", nil, func(img *metadata.Image) (metadata.Outcome, []metadata.Plan) {
		return metadata.Unpin(img, topic)
	})))
}

// Remember stores the balancer's memory. Like Move, it is not forwarded.
func (c *Controller) Remember(ctx context.Context, m metadata.BalancerMemory) error {
	outcome, err := one(doHere(ctx, c, outcomeOperation("", nil, func(img *metadata.Image) (metadata.Outcome, []metadata.Plan) {
		return metadata.Outcome{}, []metadata.Plan{metadata.Remember(img, m)}
	})))
	return errors.Join(err, outcome.Err)
}

// doHere returns when the published image shows what was done.
func doHere[R any](ctx context.Context, c *Controller, op operation[R]) ([]R, error) {
	results, revision, err := decideHere(ctx, c, op, false)
	if err != nil {
		return nil, err
	}
	if c.published.awaitRevision(ctx, revision) != nil {
		return nil, c.gaveUp()
	}
	return results, nil
}

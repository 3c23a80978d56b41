package controller

import (
	"context"

	"github.com/gregor-broker/gregor/metadata"
)

// The names by which nodes call the operations on tier keys.
const (
	opAlterTier = "AlterTier"
	opDropTiers = "DropTiers"
)

// AlterTier changes the tier keys of partitions that this broker leads, and returns one result for each change. When it returns
// without an error, this node's subscribers have seen the new keys. After an error, the changes may still take effect.
func (c *Controller) AlterTier(ctx context.Context, changes []metadata.TierChange) ([]metadata.TierResult, error) {
	return do(ctx, c, c.alterTier(metadata.TierRequest{BrokerID: c.opts.NodeID, BrokerEpoch: c.BrokerEpoch(), Changes: changes}))
}

func (c *Controller) alterTier(req metadata.TierRequest) operation[metadata.TierResult] {
	return operation[metadata.TierResult]{
		name: opAlterTier, args: req, fault: func(r *metadata.TierResult) *error { return &r.Err },
		decide: func(img *metadata.Image, _ bool) ([]metadata.TierResult, []metadata.Plan) {
			return metadata.AlterTier(img, req)
		},
	}
}

// DropTiers deletes the tier keys of deleted topics. See metadata.DropTiers.
func (c *Controller) DropTiers(ctx context.Context, ids []metadata.PartitionID) error {
	_, err := do(ctx, c, c.dropTiers(ids))
	return err
}

func (c *Controller) dropTiers(ids []metadata.PartitionID) operation[metadata.Outcome] {
	return outcomeOperation(opDropTiers, ids, func(img *metadata.Image) (metadata.Outcome, []metadata.Plan) {
		return metadata.Outcome{}, metadata.DropTiers(img, ids)
	})
}

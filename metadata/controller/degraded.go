package controller

import (
	"context"

	"github.com/gregor-broker/gregor/metadata"
)

type markDegradedArgs struct {
	ID          int32                `json:"ID"`
	Incarnation metadata.ID          `json:"Incarnation"`
	Reason      metadata.Degradation `json:"Reason"`
}

// MarkDegraded marks all replicas of a broker's process as degraded, or with metadata.Healthy removes
// the mark. The error is STALE_BROKER_EPOCH if another process of the broker is registered.
func (c *Controller) MarkDegraded(ctx context.Context, id int32, incarnation metadata.ID, reason metadata.Degradation) error {
	outcome, err := one(opMarkDegraded.do(ctx, c, markDegradedArgs{id, incarnation, reason}))
	if err != nil {
		return err
	}
	return outcome.Err
}

var opMarkDegraded = define("MarkDegraded", func(s state, a markDegradedArgs) ([]metadata.Outcome, []metadata.Plan) {
	return single(metadata.MarkDegraded(s.img, a.ID, a.Incarnation, a.Reason))
}, same)

// SetDegraded tells the cluster which replicas of this broker are degraded, and replaces what was told
// before. It does not block. If the list is too long for the store, all replicas count as degraded.
func (c *Controller) SetDegraded(replicas metadata.DegradedReplicas) {
	told := metadata.Live(metadata.Empty(), c.opts.NodeID, metadata.Liveness{Degraded: replicas}, 0)
	if sizeOf([]metadata.Change{told}) > c.opts.Store.Limits().Bytes/16 { // SetOffline leaves an eighth
		replicas = metadata.DegradedReplicas{All: replicas.Worst()}
	}
	c.mu.Lock()
	c.degraded = replicas
	c.mu.Unlock()
	c.signal()
}

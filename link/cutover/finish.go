package cutover

import (
	"context"
	"errors"
	"fmt"

	"github.com/gregor-broker/gregor/coordinator/group"
	"github.com/gregor-broker/gregor/coordinator/txn"
	"github.com/gregor-broker/gregor/coordinator/txn/reconcile"
	"github.com/gregor-broker/gregor/metadata"
)

// A cutover is finished in four rounds, each at all brokers: collect the evidence, write the markers, tell the
// coordinators, and lower the offsets.

// mirrorEnds has the cutover offsets of all mirror partitions, by topic and partition.
type mirrorEnds = reconcile.Cuts

func endsOf(img *metadata.Image, cutoverOffsets []metadata.Cut) mirrorEnds {
	ends := mirrorEnds{}
	for _, t := range img.Topics() {
		if img.IsShadow(t) {
			ends[t.Name] = make([]int64, t.Followed())
		}
	}
	for _, c := range cutoverOffsets {
		if t := img.TopicByID(c.Topic); t != nil && int(c.Partition) < len(ends[t.Name]) {
			ends[t.Name][c.Partition] = c.Offset
		}
	}
	return ends
}

func startsOf(img *metadata.Image, cutoverOffsets []metadata.Cut) mirrorEnds {
	starts := make([]metadata.Cut, len(cutoverOffsets))
	for i, c := range cutoverOffsets {
		starts[i] = metadata.Cut{PartitionID: c.PartitionID, Offset: c.Start}
	}
	return endsOf(img, starts)
}

func forksOf(img *metadata.Image, cutoverOffsets []metadata.Cut) group.Forks {
	forks := group.Forks{}
	for _, c := range cutoverOffsets {
		if t := img.TopicByID(c.Topic); t != nil && c.Fork != nil {
			if forks[t.Name] == nil {
				forks[t.Name] = map[int32]*metadata.Fork{}
			}
			forks[t.Name][c.Partition] = c.Fork
		}
	}
	return forks
}

// Settle implements follow.Coordinators.
func (c *Coordinators) Settle(ctx context.Context, cutoverOffsets []metadata.Cut) (aborted, lowered int, err error) {
	img := c.Controller.Image()
	if l := img.Link(); l == nil || l.State != metadata.LinkSettling {
		return 0, 0, errors.New("the cluster has no link that settles")
	}
	evidence, err := c.CollectEvidence(ctx, img, cutoverOffsets)
	if err != nil {
		return 0, 0, fmt.Errorf("looking for open transactions: %w", err)
	}
	endings, verdict, aborted := evidence.Judge()
	if err := c.Reconciler.EndAll(ctx, linkIn(img), img, endings); err != nil {
		return 0, 0, fmt.Errorf("ending transactions: %w", err)
	}
	if img.Link().HoldsLogs() {
		if err := c.Reconciler.SendVerdict(ctx, img, reconcile.ShardsByLeader(img.Topic(metadata.TransactionsTopic)), verdict); err != nil {
			return aborted, 0, fmt.Errorf("completing transactions: %w", err)
		}
	}
	if l := img.Link(); l.HoldsGroups() && l.Switch.Now { // after an exact cut the offsets are as good as at the source
		if lowered, err = c.lowerOffsets(ctx, img, cutoverOffsets); err != nil {
			return aborted, lowered, fmt.Errorf("lowering offsets: %w", err)
		}
	}
	return aborted, lowered, nil
}

// CollectEvidence collects what the shadows and the coordinators' logs say about the transactions that are open.
func (c *Coordinators) CollectEvidence(ctx context.Context, img *metadata.Image, cutoverOffsets []metadata.Cut) (*txn.Evidence, error) {
	return c.Reconciler.CollectEvidence(ctx, img, endsOf(img, cutoverOffsets))
}

package sharestate

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/coordinator/group"
	"github.com/gregor-broker/gregor/coordinator/share/persister"
	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/metadata"
)

const invalidateBackoff = 100 * time.Millisecond

// invalidate has the leaders drop their copies of the states. It sets the error of each state whose
// leader cannot be reached before ctx ends. A partition without a leader has no copy.
func (d *Driver) invalidate(ctx context.Context, states []group.ShareState, errs []error) {
	if d.Invalidate == nil {
		return
	}
	left := make([]int, len(states))
	for i := range left {
		left[i] = i
	}
	for {
		var cause error
		if left, cause = d.invalidateOnce(ctx, states, left); len(left) == 0 {
			return
		}
		if backoff.Sleep(ctx, invalidateBackoff) != nil {
			for _, i := range left {
				if errs[i] == nil {
					errs[i] = fmt.Errorf("%w: cannot reach the partition's leader: %w", kerr.CoordinatorNotAvailable, cause)
				}
			}
			return
		}
	}
}

// invalidateOnce sends one request to each leader, and returns the indexes whose request failed.
func (d *Driver) invalidateOnce(ctx context.Context, states []group.ShareState, indexes []int) (failed []int, cause error) {
	img, byLeader := d.Image(), map[int32][]int{}
	for _, i := range indexes {
		if leader, _ := img.TopicByID(states[i].Topic).LeaderOf(states[i].Partition); leader >= 0 {
			byLeader[leader] = append(byLeader[leader], i)
		}
	}
	leaders := slices.Sorted(maps.Keys(byLeader))
	errs := persister.Each(leaders, func(leader int32) error {
		var partitions []metadata.PartitionID
		for _, i := range byLeader[leader] {
			partitions = append(partitions, metadata.PartitionID{Topic: states[i].Topic, Partition: states[i].Partition})
		}
		return d.Invalidate(ctx, leader, d.Group, partitions)
	})
	for n, err := range errs {
		if err != nil {
			failed, cause = append(failed, byLeader[leaders[n]]...), err
		}
	}
	return failed, cause
}

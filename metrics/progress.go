package metrics

import (
	"context"
	"errors"
	"iter"

	"github.com/gregor-broker/gregor/coordinator/group"
	"github.com/gregor-broker/gregor/coordinator/runtime"
)

// ProgressByShard yields the progress of all groups except the known ones. It copies the offsets of one shard at a time, and can
// be iterated repeatedly. It gives up after a few shards have not responded, because a disk that hangs stops dozens of shards.
func ProgressByShard(r *runtime.Runtime[*group.Shard], shares ShareProgress, known []group.Progress) iter.Seq[[]group.Progress] {
	const mostTimeouts = 3
	isKnown := make(map[string]bool, len(known))
	for _, g := range known {
		isKnown[g.Group] = true
	}
	ask := group.ProgressOf(func(id string, _ int) bool { return !isKnown[id] })
	timeouts := 0
	return func(yield func([]group.Progress) bool) {
		for p := range r.Partitions() {
			if timeouts >= mostTimeouts {
				return
			}
			ctx, cancel := context.WithTimeout(context.Background(), countTimeout)
			response, err := runtime.Read(ctx, r, p, ask)
			cancel()
			if errors.Is(err, context.DeadlineExceeded) {
				timeouts++
			}
			groups, ok := response.([]group.Progress)
			if !shares.AddOffsets(context.Background(), groups) {
				timeouts++
			}
			if ok && !yield(groups) {
				return
			}
		}
	}
}

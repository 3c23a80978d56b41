package backup

import (
	"context"
	"slices"
	"time"

	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/metadata"
)

// Only the metadata has the log start and the folder of a tiered partition. If the metadata is lost, the logs that survive cannot tell
// either. So a restore point follows at once when a request has changed one of them.

// undeleteTimeout is how long the undelete of a tiered topic waits for its restore point.
const undeleteTimeout = 10 * time.Second

// watchDeletions begins a restore point after DeleteRecords on a tiered partition, at most once in each interval.
func (t *term) watchDeletions(ctx context.Context) {
	for seen := t.o.Cluster.Image(); ; {
		revision := seen.Revision
		if t.o.Cluster.Await(ctx, func(img *metadata.Image) bool { return img.Revision > revision }) != nil {
			return
		}
		if img := t.o.Cluster.Image(); !deletesTieredRecords(seen, img) {
			seen = img
			continue
		}
		if signal(t.pointNow); backoff.Sleep(ctx, t.interval) != nil {
			return
		}
		seen = t.o.Cluster.Image()
	}
}

// deletesTieredRecords ignores a log start that has moved together with the oldest object. That is retention, which a restored cluster repeats.
func deletesTieredRecords(before, after *metadata.Image) bool {
	return slices.ContainsFunc(metadata.Diff(before, after).Tiers, func(id metadata.PartitionID) bool {
		old, key := before.Tier(id.Topic, id.Partition), after.Tier(id.Topic, id.Partition)
		return old.IsTiered() && key.IsTiered() && key.Start > max(old.Start, key.OldestStart)
	})
}

// noteUndeletedFolders writes the restore point after the undelete of a tiered topic. The topic is usable without it.
func (s *Service) noteUndeletedFolders(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, undeleteTimeout)
	defer cancel()
	if _, err := s.WritePoint(ctx, false); err != nil {
		s.o.Log.Warn().Err(err).Msg("no restore point has the undeleted topic yet")
	}
}

package backup

import (
	"context"
	"fmt"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/node/internal/retry"
	"github.com/gregor-broker/gregor/storage"
)

// The lost cluster went on after the restore point. If the restored cluster used those offsets again, an application that stores
// offsets elsewhere, as Flink and many sinks do, would take new records for old ones and drop them. So a restored log skips ahead.
//
// Every replica appends the same two empty batches, before it registers: one at the cut, where it marks the new leader epoch, and one
// before the new end. This must wait until all brokers have reported their logs, or a built log would beat one that survived.

const (
	// skipMargin is skipped in any case.
	skipMargin = 1_000_000
	// maxSkip keeps a wrong clock from using up the offsets.
	maxSkip = 1 << 50
)

// skipTo returns the offset of a partition's next record: above the highest known offset by the margin, and by twice what the
// partition's rate would have added since.
func skipTo(restored, newest Cut, elapsedMs int64) int64 {
	guess := 2 * float64(max(restored.Rate, newest.Rate)) * float64(elapsedMs) / 1000
	return max(restored.End, restored.Latest, newest.Latest) + skipMargin + int64(min(guess, maxSkip))
}

// SkipOffsets makes the logs that end at the restore point continue above the offsets that the lost cluster may have used. It leaves
// out the topics for which ours is true, mirror topics, and partitions of which a longer log survived.
func (r *Restorer) SkipOffsets(ctx context.Context, ours func(topic string) bool) error {
	kvs, _, err := retry.List(ctx, r.o.Metadata, metadata.SurvivedPrefix)
	if err != nil {
		return err
	}
	survived, err := metadata.ReadSurvived(kvs)
	if err != nil {
		return err
	}
	newest, source := r.cuts, r.restore.Source
	if source.Newest != source.Point {
		// A damaged restore point is damaged for all brokers, so all decide alike.
		if p, err := readPoint(ctx, r.bucket, r.o.ClusterID, source.Newest); err == nil {
			newest = p.cutsByID()
		} else if !isDamage(err) {
			return fmt.Errorf("restore from remote.storage.url: %w", err)
		}
	}
	return inParallel(ctx, r.o.Logs.Logs(), func(_ context.Context, l *storage.Log) error {
		c, found := r.cuts[idOf(l)]
		t := r.point.image.TopicByID(c.Topic)
		if !found || survived[c.PartitionID] || ours(t.Name) || r.point.image.IsShadow(t) {
			return nil
		}
		return skip(l, c.End, skipTo(c, newest[c.PartitionID], source.ElapsedMs), r.restore.SkipEpoch(t.Partitions[c.Partition].LeaderEpoch))
	})
}

func skip(l *storage.Log, from, to int64, epoch int32) error {
	if l.LogEndOffset() == from {
		if _, err := l.AppendAsFollower(emptyBatch(from, epoch), epoch); err != nil {
			return err
		}
	}
	if l.LogEndOffset() != from+1 || l.LatestEpoch() != epoch {
		return nil
	}
	if _, err := l.AppendAsFollower(emptyBatch(to-1, epoch), epoch); err != nil {
		return err
	}
	return l.Flush()
}

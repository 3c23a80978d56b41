package backup

import (
	"cmp"
	"context"
	"time"

	"github.com/gregor-broker/gregor/internal/overlap"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/retry"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage"
	"github.com/gregor-broker/gregor/storage/remote"
)

// The lost cluster went on after the restore point. If the restored cluster used those offsets again, an application that stores
// offsets elsewhere, as Flink and many sinks do, would take new records for old ones and drop them. So a restored log skips ahead.
//
// Every replica appends the same two empty batches, before it registers: one at the cut, where it marks the new leader epoch, and one
// before the new end. This must wait until all brokers have reported their logs, or a built log would beat one that survived. If the
// highest log has survived, only that log appends the batches, at its end: the log may have lagged behind a leader that is lost.
//
// The report of a log names its gap, which thus enters the metadata. A group whose offset lies in a gap continues after the gap.

const (
	// skipMargin is skipped in any case.
	skipMargin = 1_000_000
	// maxSkip keeps a wrong clock from using up the offsets.
	maxSkip = 1 << 50
)

// skipTo returns the offset of a partition's next record: above the highest known offset by the margin, and by twice what the
// partition's rate would have added since.
func skipTo(restored, newest Cut, elapsedMs int64) int64 {
	return max(restored.End, restored.Latest, newest.Latest) + skipMargin + guessOffsets(max(restored.Rate, newest.Rate), elapsedMs)
}

func guessOffsets(rate, elapsedMs int64) int64 {
	return int64(min(2*float64(rate)*float64(elapsedMs)/1000, maxSkip))
}

// skipped returns the offsets that a log skips, from its cut on. Mirror topics and the topics for which ours is true skip none.
func (r *Restorer) skipped(l *storage.Log, ours func(topic string) bool) (_ metadata.Gap, skips bool) {
	c, found := r.ranges[idOf(l)]
	t := r.point.image.TopicByID(c.Topic)
	if !found || ours(t.Name) || r.point.image.IsShadow(t) {
		return metadata.Gap{}, false
	}
	return metadata.Gap{
		PartitionID: c.PartitionID, From: c.End, To: r.skipTo(c),
		Epoch: r.restore.SkipEpoch(t.Partitions[c.Partition].LeaderEpoch), MadeMs: time.UnixMicro(r.restore.FirstRevision).UnixMilli(),
	}, true
}

func (r *Restorer) skipTo(c Cut) int64 {
	return skipTo(c, r.later[c.PartitionID], r.restore.Source.ElapsedMs)
}

// CompareWithPoint adds to the reports of this broker's logs how each log relates to the restore point, and what the log would skip.
func (r *Restorer) CompareWithPoint(ctx context.Context, reports []metadata.ReportedLog, ours func(topic string) bool) error {
	var each []*metadata.ReportedLog
	for i := range reports {
		each = append(each, &reports[i])
	}
	return overlap.UntilError(ctx, readers, each, func(ctx context.Context, report *metadata.ReportedLog) error {
		c, found := r.ranges[report.PartitionID]
		l := r.o.Logs.Log(storage.TopicPartition{Topic: report.Name, Partition: report.Partition})
		if report.LaterTopic = l != nil && r.isOfLaterTopic(l); !found || l == nil {
			return nil
		}
		report.AtPoint, report.PastPoint = report.Offset == c.End, report.Offset > c.End && report.Offset >= c.Latest
		gap, skips := r.skipped(l, ours)
		if key := r.point.image.Tier(c.Topic, c.Partition); !skips || key.IsTiered() && report.Offset < key.End {
			return nil // as leader, a log that ends below its tier key is set aside
		}
		c.Latest = max(c.Latest, report.Offset)
		if report.SkipTo = r.skipTo(c); r.point.MovesOffsets {
			gap.From, gap.To = r.gapStart(ctx, l, c), report.SkipTo
			if report.Gap = &gap; gap.From < report.Offset {
				gap.LogEnd = report.Offset
			}
		}
		return nil
	})
}

// gapStart returns the offset after the last record of a partition, or a later offset of the log if the records cannot be read.
func (r *Restorer) gapStart(ctx context.Context, l *storage.Log, c Cut) int64 {
	end, err := endOfRecords(l)
	if err != nil {
		end = l.LogEndOffset()
	} else if end == l.LogStartOffset() {
		end, err = r.point.endOfTieredRecords(ctx, r.bucket, c, end)
	}
	if err != nil && ctx.Err() == nil {
		r.o.Log.Warn().Err(err).Stringer("partition", l.TopicPartition()).Msg("cannot read the end of a restored log, so its groups may show a lag")
	}
	return end
}

// endOfTieredRecords is endOfRecords for the offsets below a local log start. It reads the last chunk, and then the one before, which is
// enough unless a megabyte of markers ends the log.
func (p *Point) endOfTieredRecords(ctx context.Context, store remote.Store, c Cut, localStart int64) (int64, error) {
	key := p.image.Tier(c.Topic, c.Partition)
	if !key.IsTiered() || localStart > key.End {
		return localStart, nil
	}
	low, end := key.End, int64(-1)
	for tries := 0; tries < 2 && end < 0 && low > key.Start; tries++ {
		r := p.newReading(c, func(batches []byte) error {
			for b := range protocol.Batches(batches) {
				if low = min(low, b.BaseOffset()); hasRecords(b) {
					end = b.LastOffset() + 1
				}
			}
			return nil
		})
		r.from = low - 1
		if err := cmp.Or(r.readObjects(ctx, store, rangeLimits{bytes: rangeBytes}, nil, p.image.ClusterID), r.damage); err != nil {
			return localStart, err
		}
	}
	if end < 0 {
		end = low
	}
	return min(end, localStart), nil
}

func hasRecords(b protocol.Batch) bool { return !b.IsControl() && b.Count() > 0 }

// endOfRecords returns the offset from which a log has only transaction markers and empty batches. A log is read only forwards and may
// have wide gaps, so the search steps back in growing strides, and then bisects.
func endOfRecords(l *storage.Log) (int64, error) {
	low, high := l.LogStartOffset(), l.LogEndOffset()
	for stride := int64(1); low < high; stride = min(2*stride, maxSkip) {
		probe := max(high-stride, low+(high-low)/2)
		after, found, err := firstRecordsBetween(l, probe, high)
		switch {
		case err != nil:
			return 0, err
		case found:
			low = after
		default:
			high = probe
		}
	}
	return high, nil
}

// firstRecordsBetween returns the offset after the first batch with records that overlaps the offsets from `from` to upTo, exclusive.
func firstRecordsBetween(l *storage.Log, from, upTo int64) (after int64, found bool, _ error) {
	for from < upTo {
		s, err := l.Read(from, 1, l.LogEndOffset(), true)
		if err != nil {
			return 0, false, err
		}
		data, err := s.AppendTo(nil)
		if s.Release(); err != nil {
			return 0, false, err
		}
		b, _, err := protocol.NextBatch(data)
		if err != nil {
			return 0, false, err
		}
		if from = b.LastOffset() + 1; b.BaseOffset() < upTo && hasRecords(b) {
			return from, true, nil
		}
	}
	return 0, false, nil
}

// SkipOffsets makes the highest logs of each partition continue above the offsets that the lost cluster may have used. It leaves
// out the topics for which ours is true, mirror topics, and partitions whose logs have all survived.
func (r *Restorer) SkipOffsets(ctx context.Context, ours func(topic string) bool) error {
	survivedKVs, _, err1 := retry.List(ctx, r.o.Metadata, metadata.SurvivedPrefix)
	skipKVs, _, err2 := retry.List(ctx, r.o.Metadata, metadata.SkipsPrefix)
	survived, err3 := metadata.ReadSurvived(survivedKVs)
	survivorSkips, err4 := metadata.ReadSurvivorSkips(skipKVs)
	if err := cmp.Or(err1, err2, err3, err4); err != nil {
		return err
	}
	return overlap.UntilError(ctx, readers, r.o.Logs.Logs(), func(_ context.Context, l *storage.Log) error {
		if s, found := survivorSkips[idOf(l)]; found {
			if epoch := l.LatestEpoch(); epoch != s.After.Epoch && epoch != s.Epoch {
				return nil // a log of the same length may have other records
			}
			return skip(l, s.After.Offset, s.To, s.Epoch)
		}
		if gap, skips := r.skipped(l, ours); skips && !survived[gap.PartitionID] {
			return skip(l, gap.From, gap.To, gap.Epoch)
		}
		return nil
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

package backup

import (
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage"
)

// errCannotComplete ends a completion as damage does. The log is then built anew.
var errCannotComplete = fmt.Errorf("the log cannot be continued, or is %w", errDamaged)

// completion appends to a log that has survived what it lacks of a cut, as a follower would. That needs neither space for a second copy
// nor the objects with the older records. At any moment the log is a valid replica, so a kill or a lost object leaves nothing to undo.
type completion struct {
	*reading
	log *storage.Log
	// matched is the offset up to which the log is known to have the records of the cut, or 0 before the first batch.
	matched int64
}

// completeSurvivors completes the logs that lack only their end. It leaves the other logs to the builds: a compacted log may have missed a
// tombstone, and the replicas of a partition with missing offsets must all leave out the same records.
func (r *Restorer) completeSurvivors(ctx context.Context, missing map[metadata.PartitionID][]metadata.MissingOffsets) error {
	completions := map[*reading]*completion{}
	var readings []*reading
	for _, l := range r.o.Logs.Logs() {
		restoreRange, found := r.ranges[idOf(l)]
		if !found || !r.lacksRecords(l, restoreRange) || !r.keepsAllOffsets(restoreRange) || r.isRestored(l, restoreRange) || len(missing[restoreRange.PartitionID]) > 0 {
			continue
		}
		c := &completion{log: l}
		c.reading = r.point.newReading(restoreRange, c.append)
		// The comparison begins at the last committed record, because a deposed leader has other records above it.
		c.from = max(min(l.HighWatermark(), restoreRange.End)-1, c.Start)
		if c.position = c.from; l.LogStartOffset() <= c.Start && c.from < min(l.LogEndOffset(), restoreRange.End) {
			completions[c.reading], readings = c, append(readings, c.reading)
		}
	}
	if len(readings) == 0 {
		return nil
	}
	r.o.Log.Info().Int("logs", len(readings)).Msg("completing the logs that have survived from the bucket")
	return r.point.readRecords(ctx, r.bucket, readBudgetOf(r.o.MemoryLimit), readings, func(done *reading) error { return completions[done].log.Flush() })
}

// append passes over the batches that the log has, and appends the others.
func (c *completion) append(batches []byte) error {
	for len(batches) > 0 {
		b, rest, err := protocol.NextBatch(batches)
		switch {
		case err != nil:
			return errCannotComplete
		case b.LastOffset() < max(c.from, c.matched):
		case b.BaseOffset() > max(c.from, c.matched) || b.Count() <= b.LastOffsetDelta():
			return errCannotComplete // the topic was compacted once
		case b.LastOffset() < c.log.LogEndOffset() && b.LeaderEpoch() >= 0 && c.log.EpochAt(b.LastOffset()) == b.LeaderEpoch():
			c.matched = b.LastOffset() + 1
		case c.matched == 0:
			return errCannotComplete // the log differs from an unknown offset on
		default:
			return c.replaceEnd(batches)
		}
		batches = rest
	}
	return nil
}

// replaceEnd appends batches after the last record that matches. The records that the log has there become a stray.
func (c *completion) replaceEnd(batches []byte) error {
	if _, gap := storage.FirstGap(batches, c.matched); gap {
		return errCannotComplete
	}
	c.log.SetHighWatermark(c.log.LogEndOffset()) // the truncation keeps only committed records
	err := c.log.TruncateTo(c.matched)
	if err == nil {
		_, err = c.log.AppendAsFollower(batches, math.MaxInt32)
	}
	if err != nil && !errors.Is(err, kerr.KafkaStorageError) {
		return fmt.Errorf("%w: %w", errCannotComplete, err)
	}
	c.matched = c.log.LogEndOffset()
	return err
}

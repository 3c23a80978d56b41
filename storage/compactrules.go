package storage

import (
	"errors"
	"io"
	"math"

	agreed "github.com/gregor-broker/gregor/internal/compaction"
	"github.com/gregor-broker/gregor/protocol"
)

// This file is the cleaner's part in the rules of internal/compaction. batchFilter has the rest of rule C2.

// KeepRemovalsFrom gives the cleaner a function that it calls before each clean: tombstones and markers at or above the
// returned offset stay, however old they are.
func (l *Log) KeepRemovalsFrom(offset func() int64) { l.keepRemovalsFrom.Store(&offset) }

// removalLimits say what a clean may do to tombstones and markers.
type removalLimits struct {
	// removeBelow is the offset below which they go when their delete horizon has passed.
	removeBelow int64
	// horizonBelow is the offset below which they get a delete horizon. A consumer of any replica must have delete.retention.ms between
	// a value and its tombstone, so the time starts only when no replica has the value any more.
	horizonBelow int64
}

// beginRules stores the state that covers this clean, before any segment is replaced.
func (c *compaction) beginRules() (limits removalLimits, err error) {
	l := c.l
	limits = removalLimits{math.MaxInt64, math.MaxInt64}
	if offset := l.keepRemovalsFrom.Load(); offset != nil {
		limits.removeBelow = (*offset)()
	}
	before := c.job.state
	if before == nil {
		return limits, nil
	}
	foreign, err := c.endOfForeignGaps(*before)
	if err != nil {
		return limits, err
	}
	var lowestClean int64
	if r := l.replicas.Load(); r != nil {
		lowestClean = (*r).LowestClean()
	}
	hw := l.HighWatermark()
	if err := l.flushTo(hw); err != nil {
		return limits, err
	}
	err = c.changeState(func(s agreed.State) agreed.State {
		if s.Foreign == before.Foreign { // otherwise the follower has copied more foreign gaps since the search
			s.Foreign = foreign
		}
		s = s.Held(lowestClean).BeforeClean(agreed.Position{Offset: hw, Epoch: l.EpochAt(hw - 1)})
		limits = removalLimits{min(limits.removeBelow, s.Removal), max(s.Removal, lowestClean)}
		return s
	})
	return limits, err
}

// endRules raises the clean offset when all segments are replaced.
func (c *compaction) endRules() error {
	if c.job.state == nil {
		return nil
	}
	if err := c.changeState(func(s agreed.State) agreed.State { return s.AfterClean(c.result.end) }); err != nil {
		return err
	}
	if r := c.l.replicas.Load(); r != nil {
		(*r).Cleaned()
	}
	return nil
}

func (c *compaction) changeState(rule func(agreed.State) agreed.State) error {
	c.l.hk.Lock()
	defer c.l.hk.Unlock()
	if err := c.current(); err != nil {
		return err
	}
	return c.l.changeCompaction(rule)
}

// endOfForeignGaps lowers the foreign offset to the gaps that really exist, before the cleaner adds gaps of its own. For most logs
// the foreign offset is only the log end at the last start, and the result is 0. Earlier cleans have searched below the clean offset.
func (c *compaction) endOfForeignGaps(s agreed.State) (int64, error) {
	if s.Foreign <= s.Clean || s.Foreign > c.job.end {
		return s.Foreign, nil
	}
	end := s.Clean
	err := c.l.eachGap(s.Clean, s.Foreign, c.env.ioBuffer, c.stepReading, func(gapEnd int64) bool {
		end = min(gapEnd, s.Foreign)
		return true
	})
	return end, err
}

// HasGap reports whether compaction has removed any record of the log. It may read the whole log.
func (l *Log) HasGap() (found bool, err error) {
	err = l.eachGap(0, l.LogEndOffset(), scanChunk, func(int) error { return nil }, func(int64) bool {
		found = true
		return false
	})
	if err != nil {
		return false, l.lookupError(err)
	}
	return found, nil
}

// eachGap yields the end of each gap that has an offset in [from, to). It calls step before each read.
func (l *Log) eachGap(from, to, chunkSize int64, step func(n int) error, yield func(end int64) bool) error {
	segs, next := *l.segs.Load(), max(from, l.start.Load())
	visit := func(b protocol.Batch, _ int64) error {
		if b.LastOffset() < next {
			return nil
		}
		if gapFrom, gapEnd := gapAt(b, next); gapFrom < min(gapEnd, to) && !yield(gapEnd) {
			return io.EOF
		}
		if next = b.LastOffset() + 1; next >= to {
			return io.EOF
		}
		return nil
	}
	for _, s := range segs[max(floorSegment(segs, next), 0):] {
		h, err := s.acquire()
		if err != nil {
			return err
		}
		_, err = scanChunks(h.file, 0, l.segmentLimit(s), chunkSize, step, visit)
		h.release()
		if errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return err
		}
	}
	return nil
}

// gapAt returns the offsets that may be missing before and within a batch, if the batch before it ended at next. The range is
// empty if none is missing. The header does not say which records a batch lacks, so all of its offsets count.
func gapAt(b protocol.Batch, next int64) (from, to int64) {
	if b.Count() <= b.LastOffsetDelta() {
		return next, b.LastOffset() + 1
	}
	return next, b.BaseOffset()
}

// LacksOffset reports whether fetched batches, which continue a log that ends at end, may lack an offset in [from, to). The last
// batch may be cut off.
func LacksOffset(records []byte, end, from, to int64) bool {
	for b, rest, err := protocol.NextBatch(records); err == nil && end < to; b, rest, err = protocol.NextBatch(rest) {
		if gapFrom, gapEnd := gapAt(b, end); max(gapFrom, from) < min(gapEnd, to) {
			return true
		}
		end = b.LastOffset() + 1
	}
	return false
}

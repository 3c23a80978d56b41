package storage

import (
	"errors"
	"io"

	agreed "github.com/gregor-broker/gregor/internal/compaction"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/logfile"
)

// Foreign gaps above the clean offset make copies start over (rule C6), so the cleaner gets the clean offset past them. It first searches
// for the gaps, because for most logs the foreign offset is only the log end at the last start. It then rolls the active segment if that
// has such a gap, and cleans the log whatever its dirty ratio.

// planForeignGaps is the part of cleanable for foreign gaps. activeBase is the base of the active segment.
func (j *cleanJob) planForeignGaps(activeBase int64) {
	if j.state == nil || j.state.Foreign <= max(j.state.Clean, j.log.start.Load()) || j.state.Foreign > j.end {
		return
	}
	j.overdue, j.searches = true, !j.log.gapsSearched.Load()
	j.prepares = j.searches || j.state.Foreign > activeBase
}

// prepare is the work of a job that searches or rolls, and cleans nothing.
func (c *compaction) prepare() error {
	l := c.l
	if c.job.searches {
		return c.searchForeignGaps()
	}
	l.housekeepingMu.Lock()
	defer l.housekeepingMu.Unlock()
	if err := c.current(); err != nil {
		return err
	}
	rolled, err := l.forceRoll(l.LogEndOffset(), c.now)
	if err == nil && !rolled {
		err = errSuperseded
	}
	return err
}

// searchForeignGaps lowers the foreign offset to the gaps that exist, before the cleaner adds gaps of its own. Earlier searches have
// covered the offsets below the clean offset.
func (c *compaction) searchForeignGaps() error {
	l, before := c.l, c.job.state
	end := before.Clean
	err := l.eachGap(before.Clean, before.Foreign, c.env.IOBuffer, c.stepReading, func(gapEnd int64) bool {
		end = min(gapEnd, before.Foreign)
		return true
	})
	if err != nil {
		return err
	}
	return c.changeState(func(s agreed.State) agreed.State {
		if s.Foreign == before.Foreign { // otherwise the follower has copied more foreign gaps since the search began
			s.Foreign = end
		}
		l.gapsSearched.Store(true)
		l.hasCompactionFile = l.hasCompactionFile || s.Foreign != before.Foreign // so that the next start does not search again
		return s
	})
}

// HasGap reports whether compaction has removed any record of the log. It may read the whole log.
func (l *Log) HasGap() (found bool, err error) {
	step := func(int) error {
		l.dir.watch.Progress.Add(1)
		return nil
	}
	err = l.eachGap(0, l.LogEndOffset(), logfile.ScanChunk, step, func(int64) bool {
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
		_, err = logfile.ScanChunks(h.File, 0, l.segmentLimit(s), chunkSize, step, visit)
		h.Release()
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

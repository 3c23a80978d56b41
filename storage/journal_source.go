package storage

import (
	"github.com/gregor-broker/gregor/storage/journal"
	"github.com/gregor-broker/gregor/storage/logdir"
	"github.com/gregor-broker/gregor/storage/logfile"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// This file is what the journal gets from a log: its tail for a round, and the sync of its segments for a release.

// tailSource implements journal.Tail. The syncer uses one for all logs, so that a round allocates nothing.
type tailSource struct {
	log    *Log
	tail   unsyncedTail
	kept   *keptBytes
	ranges []segmentRange
}

// addTo returns the tail of a log, and whether the journal's running round has taken it.
func (s *tailSource) addTo(j *journal.Journal, l *Log) (unsyncedTail, bool) {
	s.log = l
	taken := j.AddTail(l.noteKey(), journaledSegments{l}, s)
	tail := s.tail
	s.kept.free()
	clear(s.ranges)
	*s = tailSource{ranges: s.ranges[:0]}
	return tail, taken
}

func (s *tailSource) Take() (extent journal.Extent, ok bool) {
	l := s.log
	s.tail, s.kept = l.takeTail()
	extent = journal.Extent{From: s.tail.from.end, To: s.tail.to.end, AfterRoll: s.tail.needsFlush()}
	if ok = s.tail.canBeJournaled() && !l.linked && !l.removed.Load(); ok {
		s.ranges, extent.Bytes, ok = l.appendRanges(s.ranges, s.tail)
	}
	return extent, ok
}

func (s *tailSource) CopyTo(buffer []byte) error {
	if len(s.ranges) == 1 && s.kept.len() >= len(buffer) {
		copy(buffer, s.kept.bytes[s.kept.len()-len(buffer):])
		return nil
	}
	for _, r := range s.ranges {
		part := buffer[:r.to-r.from]
		if err := r.seg.use(func(h *logfile.Handle) error { return vfs.ReadFull(h.File, part, r.from) }); err != nil {
			return err
		}
		buffer = buffer[len(part):]
	}
	return nil
}

// journaledSegments implements journal.Log.
type journaledSegments struct{ log *Log }

func (s journaledSegments) DurableInSegments() int64 {
	return max(s.log.RecoveryPoint(), s.log.unsyncedTail().inSegments.end)
}

func (s journaledSegments) SyncSegments(hurry func() bool) error {
	l := s.log
	err := l.writeBack(l.unsyncedTail().to.seg, hurry)
	if l.stopped.Load() {
		return logdir.ErrClosed
	}
	if err == nil {
		err = l.syncInSegment(l.unsyncedTail())
	}
	if l.removed.Load() {
		return nil
	}
	return err
}

package storage

import (
	"fmt"
	"slices"

	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/index"
	"github.com/gregor-broker/gregor/storage/logfile"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// This file decides where a recovery begins to read.

// recoveryStart is a place in the segment with the number first. All before that place is durable.
type recoveryStart struct {
	first       int
	offset, pos int64
}

// recoverFromSnapshot recovers a log after a crash. A start inside a segment is only an attempt. The producers of a compacted log may
// need records below the snapshot, and only a scan of the whole segment can deal with damage there.
func (l *Log) recoverFromSnapshot(segs []*segment, files []vfs.Info, st loadState) error {
	start := l.startAtSnapshot(segs, files, st.recoveryPoint)
	st.recoveryPoint = max(st.recoveryPoint, start.offset)
	err := l.recover(segs, start, st)
	if start.pos == 0 || err == nil || logfile.OnlyIOError(err) != nil {
		return err
	}
	l.warnOfUnusableSnapshot(start.offset, err)
	s := segs[start.first]
	s.retire()
	segs[start.first] = l.unreadCopy(s)
	return l.recover(segs, recoveryStart{first: start.first, offset: s.base}, st)
}

func (l *Log) warnOfUnusableSnapshot(offset int64, err error) {
	l.log.Warn().Err(err).Stringer("log", l.tp).Int64("snapshot", offset).Msg("recovery cannot begin at a producer snapshot, and reads more of the log")
}

// startOfSegment begins with the segment of a recovery point.
func (l *Log) startOfSegment(segs []*segment, recoveryPoint int64) recoveryStart {
	first := max(floorSegment(segs, recoveryPoint), 0)
	if first > 0 && segs[first].base == recoveryPoint && !(l.hasSnapshot(recoveryPoint) && l.wasSealed(segs[first-1], recoveryPoint)) {
		// The segment before was flushed and then rolled, but the roll not made durable: its indexes may be torn.
		first--
	}
	return recoveryStart{first: first, offset: segs[first].base}
}

// startAtSnapshot begins at the last snapshot that fits the log, or else with the segment of the checkpointed recovery point. It trusts
// no snapshot of a log that the checkpoint does not know. Apache Kafka may have written such a log, and Kafka writes a snapshot before
// the records are durable. Or an operator has removed the checkpoint in order to have all records checked.
func (l *Log) startAtSnapshot(segs []*segment, files []vfs.Info, recoveryPoint int64) recoveryStart {
	start := l.startOfSegment(segs, recoveryPoint)
	for _, f := range slices.Backward(files) {
		offset, suffix, _ := format.ParseFileName(f.Name)
		if recoveryPoint == 0 || suffix != format.SnapshotSuffix || offset <= start.offset || !l.hasSnapshot(offset) {
			continue
		}
		i := floorSegment(segs, offset)
		if offset == segs[i].base {
			if l.wasSealed(segs[i-1], offset) {
				return recoveryStart{first: i, offset: offset}
			}
			continue
		}
		s := l.unreadCopy(segs[i])
		pos, err := s.resumeAt(offset)
		if s.unload(); err == nil {
			segs[i] = s
			return recoveryStart{i, offset, pos}
		}
		l.warnOfUnusableSnapshot(offset, err)
	}
	return start
}

// unreadCopy returns a segment with the same files, so that a check that fails leaves nothing behind.
func (l *Log) unreadCopy(s *segment) *segment {
	c := newSegment(l, s.base)
	c.size.Store(s.size.Load())
	c.created = s.created
	c.txns.SetLost(!s.txns.Known())
	return c
}

// wasSealed says whether the files of a segment have nothing from the offset end on. The snapshot at end does not prove that, because it
// may be from before the roll, when the files still had preallocated room or the index entries of truncated records.
func (l *Log) wasSealed(s *segment, end int64) bool {
	s = l.unreadCopy(s)
	defer s.unload()
	if s.loadBelow(index.WholeFile) != nil {
		return false
	}
	pos, _, err := s.checkEnd(end)
	return err == nil && pos == s.size.Load()
}

// resumeAt gives the indexes the state that they had when the segment ended at an offset, and returns the position of that offset.
func (s *segment) resumeAt(end int64) (int64, error) {
	if err := s.loadBelow(end - s.base); err != nil {
		return 0, err
	}
	if err := s.txns.TruncateTo(end); err != nil {
		return 0, err
	}
	pos, reached, err := s.checkEnd(end)
	if err == nil && reached != end {
		err = &CorruptError{File: s.name(format.LogSuffix), Pos: pos, Reason: fmt.Sprintf("no batch ends before offset %d", end)}
	}
	s.resetMaxTimestamp(s.times.Newest())
	s.sinceIndex, s.snapshotPos = pos-max(s.offsets.Newest().Value, 0), pos
	return pos, err
}

// checkEnd compares the last entry of each index with the log, and follows the batches from there up to the offset end. It returns the
// position and the offset that it has reached.
func (s *segment) checkEnd(end int64) (pos, reached int64, err error) {
	h, err := s.acquire()
	if err != nil {
		return 0, 0, err
	}
	defer h.Release()
	r := logfile.NewHeaderReader(h.File, s.size.Load())
	defer r.Free()
	if err := s.checkLastAbort(r); err != nil {
		return 0, 0, err
	}
	if pos, err = s.checkLastEntries(r); err != nil {
		return 0, 0, err
	}
	for reached = s.base; reached < end && pos < r.Limit; {
		b, size, err := r.Header(pos)
		if err != nil {
			return 0, 0, err
		}
		if b.MaxTimestamp() > s.times.Newest().Value {
			return 0, 0, s.times.Damaged("lacks the timestamp of offset %d", b.LastOffset())
		}
		pos, reached = pos+size, b.LastOffset()+1
	}
	return pos, reached, nil
}

// checkLastAbort tells the last entry of the transaction index from one that a power cut has torn.
func (s *segment) checkLastAbort(r *logfile.HeaderReader) error {
	aborted, err := s.txns.All()
	if err != nil || len(aborted) == 0 {
		return err
	}
	last := aborted[len(aborted)-1]
	b, _, err := s.batchWith(r, last.LastOffset)
	if err == nil && (!b.IsControl() || b.ProducerID() != last.ProducerID) {
		return &CorruptError{File: s.txns.Path, Reason: fmt.Sprintf("offset %d is no marker of producer %d", last.LastOffset, last.ProducerID)}
	}
	return err
}

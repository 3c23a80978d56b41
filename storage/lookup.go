package storage

import (
	"errors"
	"io"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/inflate"
	"github.com/gregor-broker/gregor/storage/logfile"
)

// OffsetForTimestamp returns the first record below upTo whose timestamp is ts or later.
func (l *Log) OffsetForTimestamp(ts int64, upTo int64) (TimestampOffset, bool, error) {
	if err := l.dir.err(); err != nil {
		return TimestampOffset{}, false, err
	}
	return l.lookUp(func() (TimestampOffset, bool, error) { return l.searchTime(ts, upTo) })
}

// lookUp runs a search, and begins it again if a segment has gone meanwhile.
func (l *Log) lookUp(search func() (TimestampOffset, bool, error)) (TimestampOffset, bool, error) {
	for {
		t, ok, err := search()
		if errors.Is(err, logfile.ErrGone) {
			if err = l.stillThere(); err == nil {
				continue
			}
		}
		if err != nil {
			return TimestampOffset{}, false, l.lookupError(err)
		}
		return t, ok, nil
	}
}

// lookupError tells corrupt records from a failing disk, and both from a log that was deleted.
func (l *Log) lookupError(err error) error {
	if errors.Is(err, logfile.ErrGone) {
		return protocol.Errorf(kerr.UnknownTopicOrPartition, "log %s was deleted", l.tp)
	}
	if protocol.Code(err) > 0 {
		return err
	}
	return l.readError(err)
}

func (l *Log) searchTime(ts, upTo int64) (TimestampOffset, bool, error) {
	upTo = min(upTo, l.LogEndOffset())
	start := l.start.Load()
	for _, s := range *l.segs.Load() {
		if s.base >= upTo {
			break
		}
		maxTs, _, err := s.maxTimestamp()
		if err != nil {
			return TimestampOffset{}, false, err
		}
		if maxTs < ts {
			continue
		}
		t, ok, err := l.searchTimeIn(s, ts, start, upTo)
		if err != nil || ok {
			return t, ok, err
		}
	}
	return TimestampOffset{}, false, nil
}

// searchTimeIn looks for the first record of the segment in [start, upTo) that is not earlier than ts.
func (l *Log) searchTimeIn(s *segment, ts, start, upTo int64) (found TimestampOffset, ok bool, err error) {
	h, err := s.acquire()
	if err != nil {
		return found, false, err
	}
	defer h.Release()
	s.touch()
	v := l.view(s, 0, 0)
	if v.limit < 0 {
		v.limit, v.segEnd = s.size.Load(), math.MaxInt64
	}
	r := logfile.NewHeaderReader(h.File, v.limit)
	defer r.Free()
	pos, err := s.seekTime(r, ts, v.segEnd)
	if err != nil {
		return found, false, err
	}
	startPos, err := s.seekWith(r, start)
	if err != nil {
		return found, false, err
	}
	pos = max(pos, startPos)
	return scanTime(l, h, s, pos, ts, start, upTo)
}

func scanTime(l *Log, h *logfile.Handle, s *segment, pos, ts, start, upTo int64) (found TimestampOffset, ok bool, err error) {
	headers := logfile.NewHeaderReader(h.File, l.segmentLimit(s))
	defer headers.Free()
	err = headers.Each(pos, func(b protocol.Batch, pos int64) error {
		if b.BaseOffset() >= upTo {
			return io.EOF
		}
		if b.MaxTimestamp() < ts || b.LastOffset() < start {
			return nil
		}
		whole, err := headers.Whole(pos, b)
		if err != nil {
			return err
		}
		found, ok, err = l.firstRecord(whole, func(offset, recordTs int64) bool {
			return recordTs >= ts && offset >= start
		})
		if inflate.IsUnreadable(err) {
			return nil // readers have to go on behind it, too
		}
		if err != nil {
			return err
		}
		if ok {
			ok = found.Offset < upTo
			return io.EOF
		}
		return nil
	})
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return found, ok, err
}

// segmentLimit is how many bytes of a segment are records, as readers may know it.
func (l *Log) segmentLimit(s *segment) int64 {
	l.tailMu.RLock()
	defer l.tailMu.RUnlock()
	if l.tail.seg == s {
		return l.tail.size
	}
	return s.size.Load()
}

// FirstRecord returns the first record of a batch from elsewhere for which match says yes, within the limits on memory that the
// log's own batches have. As in the log, a batch that nobody can read has no records.
func (l *Log) FirstRecord(b protocol.Batch, match func(offset, ts int64) bool) (TimestampOffset, bool, error) {
	first, found, err := l.firstRecord(b, match)
	if inflate.IsUnreadable(err) {
		return TimestampOffset{}, false, nil
	}
	return first, found, err
}

// firstRecord returns the first record of a batch for which match says yes. It unpacks the batch no further than that.
func (l *Log) firstRecord(b protocol.Batch, match func(offset, ts int64) bool) (first TimestampOffset, found bool, err error) {
	_, err = l.inflater.Walk(b, inflate.StoredLimit, inflate.StoredLimit, func(r *protocol.RecordStream) error {
		for rec, ok := r.Next(); ok; rec, ok = r.Next() {
			offset, ts := b.BaseOffset()+int64(rec.OffsetDelta), b.BaseTimestamp()+rec.TimestampDelta
			if b.LogAppendTime() {
				ts = b.MaxTimestamp()
			}
			if match(offset, ts) {
				first, found = TimestampOffset{Timestamp: ts, Offset: offset, LeaderEpoch: b.LeaderEpoch()}, true
				return nil
			}
		}
		return r.Err()
	})
	return first, found, err
}

// MaxTimestampOffset returns the first record that has the greatest timestamp of the log.
func (l *Log) MaxTimestampOffset() (TimestampOffset, bool, error) {
	if err := l.dir.err(); err != nil {
		return TimestampOffset{}, false, err
	}
	if l.removed.Load() {
		return TimestampOffset{}, false, l.stillThere() // the search may need no file, and would not notice
	}
	return l.lookUp(l.searchMaxTime)
}

func (l *Log) searchMaxTime() (TimestampOffset, bool, error) {
	var best *segment
	claimed := TimestampOffset{Timestamp: -1, Offset: -1, LeaderEpoch: -1}
	start, end := l.start.Load(), l.LogEndOffset()
	segs := *l.segs.Load()
	// The newest segment usually wins, and then no other segment has to be read.
	for _, s := range slices.Backward(segs[max(floorSegment(segs, start), 0):]) {
		ts, offset, err := s.maxTimestamp()
		if err == nil && ts >= max(claimed.Timestamp, 0) && (s.base < start || l.mayBeCompactedFrom(s.base)) {
			ts, offset, err = l.maxTimestampFrom(s, ts, offset, max(start, s.base))
		}
		if err != nil {
			return TimestampOffset{}, false, err
		}
		if ts >= max(claimed.Timestamp, 0) {
			best, claimed.Timestamp, claimed.Offset = s, ts, offset
		}
	}
	if best == nil {
		return TimestampOffset{}, false, nil
	}
	found, ok, err := l.searchTimeIn(best, claimed.Timestamp, start, end)
	if ok || err != nil {
		return found, ok, err
	}
	// A batch of a relaxed topic may claim a time that none of its records has.
	return claimed, claimed.Offset >= start, nil
}

// maxTimestampFrom is the greatest timestamp of a segment's records from start on, and the last offset of its batch. Those of
// the whole segment are given: DeleteRecords may have passed that record, or compaction may have left its batch empty.
func (l *Log) maxTimestampFrom(s *segment, ts, offset, start int64) (int64, int64, error) {
	if _, ok, err := l.searchTimeIn(s, ts, start, math.MaxInt64); ok || err != nil {
		return ts, offset, err
	}
	h, err := s.acquire()
	if err != nil {
		return -1, -1, err
	}
	defer h.Release()
	limit := l.segmentLimit(s)
	pos, _, err := s.find(h, start, limit)
	if errors.Is(err, io.EOF) {
		return -1, -1, nil // all records from there on were cleaned away
	}
	if err != nil {
		return -1, -1, err
	}
	ts, offset = -1, -1
	err = logfile.EachHeader(h.File, pos, limit, func(b protocol.Batch, pos int64) error {
		if b.Count() == 0 {
			return nil
		}
		latest := b.MaxTimestamp()
		if b.BaseOffset() < start && latest > ts {
			whole, err := logfile.ReadBatch(h.File, pos, b)
			if err != nil {
				return err
			}
			latest = -1
			_, _, err = l.firstRecord(whole, func(off, recordTs int64) bool {
				if off >= start {
					latest = max(latest, recordTs)
				}
				return false
			})
			if err != nil && !inflate.IsUnreadable(err) {
				return err
			}
		}
		if latest > ts {
			ts, offset = latest, b.LastOffset()
		}
		return nil
	})
	return ts, offset, err
}

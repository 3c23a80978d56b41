package storage

import (
	"errors"
	"io"
	"math"
	"time"

	"github.com/gregor-broker/gregor/storage/logfile"
)

// With delivery.delay.ms, a batch waits until the delay has passed since the append time in its header. A batch without an append
// time never waits: it is a transaction's marker, or it was written before the topic had a delay, and its timestamp is only the
// producer's claim.

const (
	// fileTimeSlackMs is how far the modification time of a file may lie before its last write.
	fileTimeSlackMs = 2000
	// nearBatches is how many headers a search reads before it asks the time index. Most searches continue a recent one.
	nearBatches = 64
)

// FirstAppendedSince returns the first offset in [from, upTo) whose batch has an append time of ms or later, with that time. It reads
// only indexes and batch headers. The log remembers where that batch is, so that the next search from there, and a read up to there,
// need no index. No truncation may run meanwhile.
func (l *Log) FirstAppendedSince(ms, from, upTo int64) (TimestampOffset, bool, error) {
	if err := l.dir.err(); err != nil {
		return TimestampOffset{}, false, err
	}
	return l.lookUp(func() (TimestampOffset, bool, error) { return l.searchAppendTime(ms, from, upTo, l.markDue) })
}

func (l *Log) markDue(s *segment, offset, pos int64) {
	l.tailMu.Lock()
	defer l.tailMu.Unlock()
	if t := &l.tail; t.seg == s && t.due[1].offset != offset {
		t.due = [2]mark{t.due[1], {offset, pos + 1}}
	}
}

// searchAppendTime calls foundAt with the place of the batch that it finds.
func (l *Log) searchAppendTime(ms, from, upTo int64, foundAt func(s *segment, offset, pos int64)) (first TimestampOffset, found bool, err error) {
	from = max(from, l.start.Load())
	segs := *l.segs.Load()
	for _, s := range segs[max(floorSegment(segs, from), 0):] {
		if max(s.base, from) >= upTo {
			break
		}
		if s.lastAppend() < ms-fileTimeSlackMs {
			continue // whatever another broker's clock or a producer has put into its headers
		}
		latest, _, err := s.maxTimestamp()
		if err == nil && latest >= ms {
			first, found, err = l.searchAppendTimeIn(s, ms, from, upTo, foundAt)
		}
		if err != nil || found {
			return first, found, err
		}
	}
	return TimestampOffset{}, false, nil
}

func (l *Log) searchAppendTimeIn(s *segment, ms, from, upTo int64, foundAt func(*segment, int64, int64)) (first TimestampOffset, found bool, err error) {
	h, err := s.acquire()
	if err != nil {
		return first, false, err
	}
	defer h.Release()
	s.touch()
	v := l.view(s, from, math.MaxInt64)
	if v.limit < 0 {
		v.limit, v.segEnd = s.size.Load(), math.MaxInt64
	}
	r := logfile.NewHeaderReader(h.File, v.limit)
	defer r.Free()
	pos := v.start
	if pos < 0 {
		if pos, err = s.seekWith(r, from); err != nil {
			return first, false, err
		}
	}
	for passed := 0; ; passed++ {
		if passed == nearBatches {
			earlier, err := s.seekTime(r, ms, v.segEnd)
			if err != nil {
				return first, false, err
			}
			pos = max(pos, earlier)
		}
		b, size, err := r.StoredHeader(pos)
		switch {
		case errors.Is(err, io.EOF) || err == nil && b.BaseOffset() >= upTo:
			return first, false, nil
		case err != nil:
			return first, false, err
		case b.LastOffset() >= from && b.LogAppendTime() && !b.IsControl() && b.MaxTimestamp() >= ms:
			foundAt(s, b.BaseOffset(), pos)
			return TimestampOffset{Timestamp: b.MaxTimestamp(), Offset: max(b.BaseOffset(), from), LeaderEpoch: b.LeaderEpoch()}, true, nil
		}
		pos += size
	}
}

// dueForRetention returns the offset that retention must not pass, and the size of the log as it counts for retention.bytes. Both
// leave out the waiting records.
func (l *Log) dueForRetention(cfg *LogConfig, now time.Time) (end, size int64, err error) {
	end, size = l.hw.Load(), l.Size()
	if cfg.DeliveryDelayMs == 0 {
		return end, size, nil
	}
	waiting, found, err := l.lookUp(func() (TimestampOffset, bool, error) {
		return l.searchAppendTime(now.UnixMilli()-cfg.DeliveryDelayMs, 0, end, func(*segment, int64, int64) {})
	})
	if err != nil || !found {
		return end, size, err
	}
	waitingBytes, err := l.BytesFrom(waiting.Offset)
	return waiting.Offset, size - waitingBytes, err
}

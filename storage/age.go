package storage

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/logfile"
)

// segmentAge knows how young the records of a segment may be, whatever the headers of their batches say. In a relaxed topic, the
// maximum timestamp of a header is only the producer's claim, and so no reason to delete anything. A segment is old if its last
// batch came long enough ago, which nearly always decides. Records have to be read only if they came late, as on a new replica, and
// only if the topic may have had relaxed validation within the retention time (LogConfig.StrictSinceMs).
//
// A copy of a segment shares the age of the original.
type segmentAge struct {
	// unconfirmed says that the greatest timestamp comes from the time index, and that none of the last batches has it. The index may
	// have lost its end, so the batches after its last entry are read before the segment is deleted.
	unconfirmed atomic.Bool

	mu       sync.Mutex
	appended int64 // ms, when the last batch came; 0: not since the start
	checked  bool  // all headers were compared with their records
	// All records in front of pos were found to be older than what was asked for; the batch at pos has one of youngest.
	pos, youngest int64
}

// came notes that a batch was appended.
func (a *segmentAge) came(now time.Time, checked bool) {
	a.mu.Lock()
	a.appended = max(a.appended, now.UnixMilli())
	a.checked = a.checked && checked
	a.mu.Unlock()
}

// ofGroup is for what compaction leaves of some segments.
func (a *segmentAge) ofGroup(group []*segment) {
	for _, s := range group {
		s.age.mu.Lock()
		a.appended = max(a.appended, s.age.appended)
		a.checked = a.checked && s.age.checked
		s.age.mu.Unlock()
	}
}

// truncate updates the age of a segment that was truncated to size.
func (a *segmentAge) truncate(size int64) {
	a.mu.Lock()
	a.pos, a.youngest = min(a.pos, size), -1
	a.mu.Unlock()
}

// lastAppend is when the last batch came, or when the file was written last.
func (s *segment) lastAppend() int64 {
	s.age.mu.Lock()
	defer s.age.mu.Unlock()
	return max(s.age.appended, s.created.UnixMilli())
}

// judgement of whether all records of a segment are older than some time.
type judgement int8

const (
	young judgement = iota
	old
	ageUnverified // its batch headers say that it is old, which has yet to be verified
)

// olderThan says whether all records of the segment are from before ms. Records without timestamps are from when they came.
func (s *segment) olderThan(ms int64, cfg *LogConfig) (judgement, error) {
	claimed, _, err := s.maxTimestamp()
	var corrupt *CorruptError
	if errors.As(err, &corrupt) {
		claimed, err = -1, nil // it has lost its time index and cannot be read
	}
	if err != nil {
		return young, err
	}
	came := s.lastAppend()
	s.age.mu.Lock()
	defer s.age.mu.Unlock()
	switch {
	case claimed >= ms || s.age.youngest >= ms:
		return young, nil
	case came < ms:
		return old, nil
	case claimed < 0:
		return young, nil
	case cfg.StrictBefore(ms) && !s.age.unconfirmed.Load(), s.age.checked, s.age.pos >= s.size.Load():
		return old, nil
	}
	return ageUnverified, nil
}

// examine looks into the batches of a doubtful segment until it finds a record of ms or later. It goes on where it ended
// the last time, so that each batch is unpacked about once before it is deleted. What cannot be read has the age that its
// header claims.
func (l *Log) examine(s *segment, ms int64) error {
	s.age.mu.Lock()
	pos := s.age.pos
	s.age.mu.Unlock()
	h, err := s.acquire()
	if err != nil {
		return err
	}
	defer h.Release()
	if _, offset, _ := s.maxTs.get(); pos == 0 && l.cfg.Load().StrictBefore(ms) {
		if pos, err = s.seek(h.File, offset, l.segmentLimit(s)); err != nil {
			return err
		}
	}
	errEnough := errors.New("enough")
	youngest := int64(-1)
	pos, err = logfile.ScanBatches(h.File, pos, l.segmentLimit(s), func(b protocol.Batch, _ int64) error {
		if l.stopped.Load() || l.removed.Load() {
			return errEnough
		}
		if youngest = b.MaxTimestamp(); youngest < ms && b.Codec() != protocol.None && !b.LogAppendTime() {
			if found, ok, err := l.firstRecord(b, func(_, ts int64) bool { return ts >= ms }); ok && err == nil {
				youngest = found.Timestamp
			}
		}
		if youngest >= ms {
			return errEnough
		}
		return nil
	})
	s.age.mu.Lock()
	defer s.age.mu.Unlock()
	s.age.pos = max(s.age.pos, pos)
	if errors.Is(err, errEnough) {
		s.age.youngest, err = youngest, nil
	}
	return err
}

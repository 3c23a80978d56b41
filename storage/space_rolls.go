package storage

import (
	"time"

	"github.com/gregor-broker/gregor/protocol"
)

// Retention and the cleaner free only whole segments, and a full directory still takes markers and the records of internal topics.
// So it rolls segments early:
//
//   - A marker does not go into a large segment. The marker would keep that segment from expiring, from lying wholly below the
//     offset of a DeleteRecords request, and, if a full follower does not copy the marker, from lying below the high watermark.
//   - The active segment of an internal topic is rolled, and the cleaner is woken, when the segment is most of its log.

// rollOverhead estimates the blocks of the small files that a roll adds.
const rollOverhead = 16 << 10

// sealBytes estimates what a roll of the active segment writes. Under mu.
func (s *segment) sealBytes() int64 {
	return int64(s.offsets.Unwritten()+s.times.Unwritten()) + rollOverhead
}

// rollsBeforeMarker says whether records begin with a marker that belongs in a new segment because the directory is full.
// Under mu.
func (l *Log) rollsBeforeMarker(records []byte, cfg *LogConfig) bool {
	if !l.dir.space.Measured().Full || cfg.Internal || l.tail.size < 8*rollOverhead {
		return false
	}
	first, _, err := protocol.NextBatch(records)
	return err == nil && first.IsControl() && l.active.sealBytes() <= l.dir.space.BytesForRolls()
}

// compactInternalLogs has the cleaner take back the space that the coordinators' writes take in a full directory.
func (m *Manager) compactInternalLogs(d *logDir, now time.Time) {
	found := false
	m.eachLog(d, func(l *Log) {
		if l.cfg.Load().Internal {
			found = true
			_ = l.rollIfMostlyActive(now) // an error has taken the directory offline, or the next round tries again
		}
	})
	if found {
		m.cleaner.WakeUp()
	}
}

// rollIfMostlyActive rolls an active segment that is more than half of its log, which makes the log due for the cleaner. If the
// cleaner frees nothing, each roll therefore takes twice as long to come.
func (l *Log) rollIfMostlyActive(now time.Time) error {
	s := l.dir.space.Measured()
	l.mu.Lock()
	size, cost := l.tail.size, l.active.sealBytes()
	l.mu.Unlock()
	if !s.Full || size < max(s.ReserveBytes/512, rollOverhead) || 2*size <= l.Size() || cost > s.AboveLastLevel() {
		return nil
	}
	l.housekeepingMu.Lock()
	defer l.housekeepingMu.Unlock()
	if err := l.inService(); err != nil {
		return err
	}
	if err := l.makeSpare(); err != nil {
		return err
	}
	l.mu.Lock() // unlike forceRoll, this must succeed under steady appends
	err := l.usable()
	if err == nil {
		err = l.prepareActive()
	}
	if err == nil && l.spare != nil && l.tail.size > 0 {
		l.roll(l.tail.end, now)
	}
	l.mu.Unlock()
	if err != nil {
		return err
	}
	return l.flush(false)
}

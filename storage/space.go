package storage

import (
	"fmt"
	"time"

	"github.com/gregor-broker/gregor/protocol"
)

// OnDirFull has fn told when a directory becomes full and when it has space again, on a goroutine of its own. Space has the
// present state. fn replaces the function of an earlier call.
func (m *Manager) OnDirFull(fn func(dir string)) {
	for _, d := range m.dirs {
		d.space.OnChange(fn)
	}
}

// SetSpaceLimits changes the limits. They apply from the next measurement on.
func (m *Manager) SetSpaceLimits(limits SpaceLimits) { m.spaceLimits.Store(&limits) }

// Space returns the last measurement of a log directory, which is normally at most a second old. It asks no disk.
func (m *Manager) Space(dir string) DirSpace {
	if d := m.dirAt(dir); d != nil && d.err() == nil {
		return *d.space.Measured()
	}
	return DirSpace{}
}

// SpaceWarning describes the first full directory, or else the first directory above SpaceLimits.HighPercent. It is empty if all
// directories have enough space.
func (m *Manager) SpaceWarning() (warning string) {
	for _, d := range m.dirs {
		switch s := m.Space(d.path); {
		case s.Full:
			return d.space.FullError().Error()
		case s.High && warning == "":
			warning = fmt.Sprintf("the volume of log directory %s is %d%% full", d.path, 100-s.FreeBytes*100/s.TotalBytes)
		}
	}
	return warning
}

// Full returns a *FullError while the log's directory is full. The log then rejects appends of clients.
func (l *Log) Full() error { return l.dir.space.Err() }

// NearlyFull says that little more is free than a full directory needs in order to accept records again.
func (l *Log) NearlyFull() bool { return l.dir.space.Measured().NearlyFull() }

// ReserveExhausted says that the rest of the directory's reserve is only for the broker's own writes.
func (l *Log) ReserveExhausted() bool { return l.dir.space.Exhausted() }

// RoomBeforeCleaning returns how many bytes a full directory can take, and still leave the cleaner half of its part of the reserve.
func (l *Log) RoomBeforeCleaning() int64 { return l.dir.space.Measured().RoomBeforeCleaning() }

// RefusesCopies returns a *FullError if the directory has no room for n more bytes from the log's leader, whatever the topic.
func (l *Log) RefusesCopies(n int) error { return l.dir.space.CheckAppend(false, n) }

func (l *Log) cleanerFreeBytes() int64 {
	return l.dir.space.Measured().CleanerFreeBytes(l.cfg.Load().Internal)
}

func (l *Log) cleanerHasSpace(n int) bool { return int64(n) <= l.cleanerFreeBytes() }

// watchSpace is the periodic task that measures a directory.
func (m *Manager) watchSpace(d *logDir, _ time.Time) {
	if d.err() == nil {
		d.space.Check()
	}
}

// freeSpace is the periodic task that deletes from a full directory all that may be deleted, without the usual delays.
func (m *Manager) freeSpace(d *logDir, now time.Time) {
	if d.err() != nil || d.space.Err() == nil {
		return
	}
	const never = 100 * 365 * 24 * time.Hour
	m.removeDue(d, now.Add(never)) // first, because retention writes indexes and snapshots
	m.eachLog(d, func(l *Log) {
		l.releasePreallocated()
		if n, _ := l.applyRetention(now); n > 0 { // an error has taken the directory offline, or the next round tries again
			m.removeDue(d, now.Add(never)) // the next log may need the space
		}
	})
	m.removeDue(d, now.Add(never))
	d.space.Check()
	m.compactInternalLogs(d, now)
}

// releasePreallocated cuts the unused blocks off the active segment, and off the file of the next segment.
func (l *Log) releasePreallocated() {
	l.housekeepingMu.Lock()
	defer l.housekeepingMu.Unlock()
	l.mu.Lock() // an append must not write beyond the cut meanwhile
	defer l.mu.Unlock()
	if l.usable() != nil {
		return
	}
	err := l.active.trim()
	if err == nil && l.spare != nil && l.spare.padded {
		err = l.spare.file.Truncate(0)
		l.spare.padded = err != nil
	}
	if err != nil {
		l.log.Warn().Err(err).Str("log", l.tp.String()).Msg("cannot release the preallocated space of a segment")
	}
}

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

package storage

import (
	"errors"
	"io/fs"
	"path"
	"slices"
	"time"

	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// A producer snapshot at an offset says that the records, index entries and leader epochs below that offset are durable. Recovery and
// truncation begin at the last snapshot. So that they read only the tail of a log, snapshots are also written inside the active
// segment: after thresholds.snapshotBytes, and at each Options.RecoveryCheckpointInterval.

// producersPerTail is the number of producers for which a tail of thresholds.leastTailBytes is worth a snapshot. A log with more
// producers needs a longer tail, so that its snapshots stay much smaller than its records.
const producersPerTail = 4096

// snapshotLogs takes the periodic snapshots of a log directory, one after the other.
func (m *Manager) snapshotLogs(d *logDir, _ time.Time) {
	m.eachLog(d, func(l *Log) {
		_ = l.snapshotActive() // an error has taken the directory offline, or the next round tries again
	})
	_ = m.checkpoint(d, format.RecoveryPointFile) // likewise
}

// snapshotAfterAppends is snapshotActive for a log that grows quickly. Recovery trusts the snapshots of a log only if the checkpoint
// knows the log, so a new log does not wait for the periodic checkpoint.
func (l *Log) snapshotAfterAppends() error {
	if err := l.snapshotActive(); err != nil {
		return err
	}
	l.dir.ckptMu.Lock()
	known := l.dir.written[format.RecoveryPointFile][l.tp] > 0
	l.dir.ckptMu.Unlock()
	if known || l.recoveryPoint.Load() == 0 {
		return nil
	}
	return l.checkpointRecovery()
}

func (l *Log) hasTailForSnapshot() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.tail.size-l.active.snapshotPos >= l.thresholds.leastTailBytes*int64(1+l.producers.Count()/producersPerTail)
}

// snapshotActive is snapshotTail for a tail that is worth a snapshot.
func (l *Log) snapshotActive() error {
	if !l.hasTailForSnapshot() {
		return nil
	}
	return l.snapshotTail()
}

// snapshotTail makes the log durable up to its present end, and writes a snapshot there. Its fsyncs run without
// housekeepingMu, so that neither a truncation nor a flush waits for them.
func (l *Log) snapshotTail() error {
	if l.Full() != nil || !l.snapshotting.CompareAndSwap(false, true) {
		return nil
	}
	defer l.snapshotting.Store(false)
	l.housekeepingMu.Lock()
	defer l.housekeepingMu.Unlock()
	base, err := l.writeBackRolled()
	if err != nil {
		return err
	}
	l.mu.Lock()
	s, size, end := l.active, l.tail.size, l.tail.end
	if s.base != base || size == 0 { // a roll or a truncation came between
		l.mu.Unlock()
		return nil
	}
	s.finishTimes()
	producers := l.producers.Snapshot()
	l.mu.Unlock()

	name, truncations := path.Join(l.path, format.FileName(end, format.SnapshotSuffix)), l.truncationCount()
	err = l.prepareSnapshot(s, name+format.TmpSuffix, producers)
	if gone := l.alive(); gone != nil {
		return gone
	}
	// A truncation has changed the records below end, and a roll writes a snapshot of its own.
	if segs := *l.segs.Load(); err != nil || l.truncationCount() != truncations || segs[len(segs)-1] != s {
		_ = l.fs.Remove(name + format.TmpSuffix) // otherwise the next start does
		return err
	}
	if err := l.flushBelow(base, false); err != nil { // leader epochs, the topic id and earlier segments; usually there is nothing to do
		return err
	}
	// The new name needs no fsync. If a power cut takes it, recovery only begins earlier.
	if err := l.fs.Rename(name+format.TmpSuffix, name); err != nil {
		return l.dir.failOpen(err)
	}
	l.mu.Lock()
	s.snapshotPos = size
	l.mu.Unlock()
	l.recoveryPoint.Store(max(l.recoveryPoint.Load(), end))
	l.noteFlushed(position{s, size, end})
	l.innerSnapshots = append(l.innerSnapshots, end)
	return l.pruneSnapshots()
}

// prepareSnapshot writes a snapshot under a temporary name, and syncs it with the files of the segment. Under
// housekeepingMu, which it releases for each fsync.
func (l *Log) prepareSnapshot(s *segment, tmp string, producers []byte) error {
	if err := s.writeIndexes(false); err != nil {
		return l.dir.failOpen(err)
	}
	f, err := l.files.Create(tmp)
	if err == nil {
		err = errors.Join(vfs.WriteFull(f, producers, 0), f.Close())
	}
	if err != nil {
		return l.dir.failOpen(err)
	}
	if err := l.writeBackUnlocked(s); err != nil {
		return err
	}
	for _, name := range []string{s.name(format.LogSuffix), s.offsets.Path, s.times.Path, s.txns.Path, tmp} {
		if err := l.syncUnlocked(name); err != nil {
			return err
		}
	}
	l.housekeepingMu.Unlock()
	defer l.housekeepingMu.Lock()
	// Index files may be new, and a missing transaction index would count as empty.
	if err := l.files.SyncDir(l.path); err != nil && !l.removed.Load() {
		return l.dir.failOpen(err)
	}
	return nil
}

func (l *Log) truncationCount() int64 {
	l.dir.ckptMu.Lock()
	defer l.dir.ckptMu.Unlock()
	return l.truncations
}

// pruneSnapshots removes the snapshots inside segments that a later snapshot at or below the high watermark has replaced. No ordinary
// truncation goes below the high watermark, so each one finds a recent snapshot. Under housekeepingMu.
func (l *Log) pruneSnapshots() error {
	if len(l.innerSnapshots) == 0 {
		return nil
	}
	segs, hw := *l.segs.Load(), l.hw.Load()
	baseOf := func(offset int64) int64 { return segs[max(floorSegment(segs, offset), 0)].base }
	keepFrom := baseOf(min(hw, l.recoveryPoint.Load()))
	if n, _ := slices.BinarySearch(l.innerSnapshots, hw+1); n > 0 {
		keepFrom = max(keepFrom, l.innerSnapshots[n-1])
	}
	for ; len(l.innerSnapshots) > 0 && l.innerSnapshots[0] < keepFrom; l.innerSnapshots = l.innerSnapshots[1:] {
		offset := l.innerSnapshots[0]
		if baseOf(offset) == offset {
			continue // the log has rolled just there
		}
		if err := l.fs.Remove(path.Join(l.path, format.FileName(offset, format.SnapshotSuffix))); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return l.dir.failOpen(err)
		}
	}
	return nil
}

// dropSnapshotsAbove comes before the records above an offset change. The removal is durable, because a snapshot that came back after
// a power cut would vouch for other records than it was written for. Under housekeepingMu.
func (l *Log) dropSnapshotsAbove(end int64) error {
	if err := l.removeSnapshots(func(offset int64) bool { return offset > end }); err != nil || !l.dirUnsynced {
		return err
	}
	return l.fs.SyncDir(l.path)
}

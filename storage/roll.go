package storage

import (
	"errors"
	"math"
	"math/rand/v2"
	"path"
	"time"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/logfile"
	"github.com/gregor-broker/gregor/storage/space"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// A roll must not make an append wait for the disk's journal, so it creates and renames nothing: the next segment's file
// exists already, under a provisional name (<n>.next), and roll only swaps pointers. Housekeeping then renames the file to
// its base offset, writes the old segment's indexes and the producer snapshot, and flushes the old segment. A crash in
// between leaves a .next file that holds batches; load gives it the name it should have.

// spare is an empty file that waits to become the next segment.
type spare struct {
	file   vfs.File
	name   string
	padded bool
}

// seal is the work that a roll left to do.
type seal struct {
	old, new *segment
	snapshot []byte // of the producers at new.base
}

// makeSpare makes the file for the next segment, if there is none. It must be called without mu.
func (l *Log) makeSpare() error {
	l.spareMu.Lock()
	defer l.spareMu.Unlock()
	l.mu.Lock()
	have := l.spare != nil || l.closed
	seq := l.spareSeq
	l.spareSeq++
	l.mu.Unlock()
	if have {
		return nil
	}
	name := path.Join(l.path, format.FileName(seq, format.NextSuffix))
	cfg := l.Config()
	f, padded, err := createLogFile(l.files, name, &cfg)
	if err != nil {
		return l.dir.failOpen(err)
	}
	// The name is durable before the file takes a batch, and so are those of the segments before it: a crash must not
	// leave records whose predecessors have lost their name.
	if err := l.files.SyncDir(l.path); err != nil {
		f.Close()
		if vfs.TooManyOpen(err) {
			_ = l.files.Remove(name) // else the next start does
		}
		return l.dir.failOpen(err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		f.Close()
		return nil
	}
	l.spare = &spare{f, name, padded}
	return nil
}

// removeSpare removes the spare file of a log that is closed.
func (l *Log) removeSpare() error {
	l.mu.Lock()
	sp := l.spare
	l.spare = nil
	l.mu.Unlock()
	if sp == nil {
		return nil
	}
	sp.file.Close()
	l.dirUnsynced = true
	return l.fs.Remove(sp.name)
}

// spareLead is how long before a roll by time the next file is made. The partitions of a topic often reach segment.ms together, and a request
// would otherwise wait for a sync of each one's directory.
const spareLead = time.Minute

// wantsSpare says whether the active segment is full enough or old enough for the next file to be made. Under mu.
func (l *Log) wantsSpare(cfg *LogConfig) bool {
	return l.spare == nil && (l.tail.size > cfg.SegmentBytes/4*3 || l.active.rollsSoon)
}

// noteAge is called with the greatest timestamp of an append. Under mu.
func (l *Log) noteAge(timestamp int64, cfg *LogConfig) {
	s, longest := l.active, cfg.MaxSegmentMs()-l.jitterMs
	s.rollsSoon = s.firstBatchTs >= 0 && timestamp-s.firstBatchTs > longest-min(longest/4, spareLead.Milliseconds())
}

// roll makes the spare the active segment, which begins at end. Under mu, with a spare.
func (l *Log) roll(end int64, now time.Time) {
	old := l.active
	old.finishTimes()

	s := newSegment(l, end)
	s.startEmpty(now)
	s.h = logfile.NewHandle(l.spare.file)
	s.pendingName, s.padded = l.spare.name, l.spare.padded
	l.spare = nil

	l.out.Release()
	s.h.Retain()
	l.out = s.h

	old.sealed.Store(true)
	old.unsynced = true               // at least its indexes are
	segs := append(*l.segs.Load(), s) // in place if there is room: readers of the old list do not look beyond its end
	l.segs.Store(&segs)
	l.active = s
	l.jitterMs = rollJitter(l.cfg.Load())
	l.setTail(s, 0, end)
	l.seals = append(l.seals, seal{old: old, new: s, snapshot: l.producers.Snapshot()})
}

// rollJitter spreads the rolls of segments that were begun at the same time.
func rollJitter(cfg *LogConfig) int64 {
	if limit := min(cfg.SegmentJitterMs, cfg.MaxSegmentMs()); limit > 0 {
		return rand.Int64N(limit)
	}
	return 0
}

// forceRoll seals the active segment, however full it is, if the log still ends at end: what somebody knows of the segment
// holds no longer when a record came since. Under housekeepingMu.
func (l *Log) forceRoll(end int64, now time.Time) (rolled bool, err error) {
	return l.rollTo(end, end, now)
}

// rollTo is forceRoll with a new segment that begins at next, which may be behind the log's end. Under housekeepingMu.
func (l *Log) rollTo(next, end int64, now time.Time) (rolled bool, err error) {
	for {
		if err := l.makeSpare(); err != nil {
			return false, err
		}
		l.mu.Lock()
		err := l.usable()
		if err == nil {
			err = l.prepareActive()
		}
		if err != nil || l.tail.end != end || (l.tail.size == 0 && next == l.active.base) {
			l.mu.Unlock()
			return false, err
		}
		if l.spare != nil {
			if next != end {
				l.requireFlushFrom(end) // the journal cannot describe a gap without a batch
			}
			l.roll(next, now)
			l.mu.Unlock()
			return true, l.finishRolls()
		}
		l.mu.Unlock() // an append took the spare: again
	}
}

// leap begins a segment at the first of some replicated batches if one that begins at the log's end could not hold them. An
// index takes offsets that are less than 2^31 apart, and the leader may have cleaned more than that away in a row. Recovery
// takes a gap in front of a segment for a loss if it is above the recovery point, so that is made durable first.
func (l *Log) leap(records []byte) error {
	first, end := protocol.Batch(records).BaseOffset(), l.LogEndOffset()
	if last, _ := span(records); first <= end || last-end <= math.MaxInt32 {
		return nil
	}
	l.housekeepingMu.Lock()
	defer l.housekeepingMu.Unlock()
	if err := l.inService(); err != nil {
		return err
	}
	if err := l.finishRolls(); err != nil {
		return err
	}
	if _, err := l.rollTo(first, end, l.now()); err != nil {
		return err
	}
	l.mu.Lock()
	l.producers.SeenFrom = first
	l.mu.Unlock()
	if err := l.flush(false); err != nil {
		return err
	}
	return l.checkpointRecovery()
}

// finishRolls gives rolled segments their names and writes what seals the old ones. Under housekeepingMu.
func (l *Log) finishRolls() error {
	l.mu.Lock()
	seals := l.seals
	l.seals = nil
	l.mu.Unlock()
	for _, s := range seals {
		if err := l.finishRoll(s); err != nil {
			return l.dir.fail(err)
		}
	}
	return nil
}

func (l *Log) finishRoll(s seal) error {
	if err := l.fs.Rename(s.new.pendingName, s.new.name(format.LogSuffix)); err != nil {
		return err
	}
	l.dirUnsynced = true
	l.mu.Lock()
	s.new.pendingName = ""
	l.mu.Unlock()
	l.snapshots = append(l.snapshots, pendingSnapshot{s.new.base, s.snapshot})
	if err := l.fs.Insist(s.old.trim); err != nil {
		return err
	}
	if err := s.old.writeIndexes(false); !space.Lacking(err) {
		return err
	}
	return nil // the indexes stay in memory, and the next flush writes them
}

// pendingSnapshot is a producer snapshot that is not written yet.
type pendingSnapshot struct {
	offset int64
	data   []byte
}

// writeSnapshots writes the producer snapshots of rolled segments up to limit, and syncs them. It happens after everything below was
// synced, indexes included, because a snapshot says just that to recovery. Under housekeepingMu.
func (l *Log) writeSnapshots(limit int64) error {
	if len(l.snapshots) > 0 && l.snapshots[0].offset <= limit {
		if err := l.fs.SyncDir(l.path); err != nil { // no snapshot may outlive the name of an index
			return err
		}
	}
	var later []pendingSnapshot
	for _, s := range l.snapshots {
		if s.offset > limit {
			later = append(later, s)
		} else if err := l.writeSnapshot(s.offset, s.data); err != nil {
			return err
		}
	}
	l.snapshots = later
	return nil
}

func (l *Log) writeSnapshot(offset int64, data []byte) error {
	f, err := l.fs.Create(path.Join(l.path, format.FileName(offset, format.SnapshotSuffix)))
	if err != nil {
		return err
	}
	err = vfs.WriteFull(f, data, 0)
	if err == nil {
		err = f.Sync()
	}
	if cerr := f.Close(); err == nil {
		err = cerr
	}
	l.dirUnsynced = true
	return err
}

// housekeep does what appends and FlushSoon left to do. The background loop calls it after a nudge.
func (l *Log) housekeep() error {
	l.mu.Lock()
	l.queued = false
	rolled := l.rolled || len(l.seals) > 0
	whole := l.flushDue && !l.closed && l.tail.end > l.recoveryPoint.Load()
	spill, snapshot := l.spillDue, l.snapshotDue
	l.rolled, l.flushDue, l.spillDue, l.snapshotDue = false, false, false, false
	wants := l.ready && !l.closed && l.wantsSpare(l.cfg.Load())
	l.mu.Unlock()
	var err error
	if wants {
		err = l.makeSpare()
	}
	if rolled || whole {
		err = errors.Join(err, l.flushInBackground(whole))
	}
	if spill {
		err = errors.Join(err, l.spillIndexes())
	}
	if snapshot {
		err = errors.Join(err, l.snapshotAfterAppends())
	}
	return err
}

// spillIndexes moves the index entries of the active segment to their files. It needs no fsync, because recovery trusts no entry
// above the last producer snapshot.
func (l *Log) spillIndexes() error {
	l.housekeepingMu.Lock()
	defer l.housekeepingMu.Unlock()
	l.mu.Lock()
	s, err := l.active, l.usable()
	l.mu.Unlock()
	if err != nil {
		return err
	}
	if err := s.writeIndexes(false); err != nil {
		return l.dir.failOpen(err)
	}
	return nil
}

// flushInBackground flushes the sealed segments and, if asked, the active one. A segment that is sealed meanwhile is left to the
// housekeep that its roll has asked for.
func (l *Log) flushInBackground(active bool) error {
	l.housekeepingMu.Lock()
	defer l.housekeepingMu.Unlock()
	end, err := l.writeBackRolled()
	if err != nil {
		return err
	}
	l.mu.Lock()
	rolled := l.rolled
	l.mu.Unlock()
	if active && !rolled {
		return l.flush(true)
	}
	return l.flushBelow(end, false)
}

// writeBackRolled syncs the records of the sealed segments, and returns where those segments end. That takes seconds for
// each segment, so it releases housekeepingMu meanwhile, which a follower needs for a roll or a new log start. It records
// nothing, because the log may be truncated in that time: the flush that follows syncs again, and finds little to write.
// Under housekeepingMu.
func (l *Log) writeBackRolled() (end int64, err error) {
	if err := l.inService(); err != nil {
		return 0, err
	}
	l.mu.Lock()
	segs := *l.segs.Load()
	var names []string
	rolled := segs[max(floorSegment(segs, l.recoveryPoint.Load()), 0) : len(segs)-1]
	for _, s := range rolled {
		names = append(names, s.name(format.LogSuffix))
	}
	l.mu.Unlock()
	if err := l.finishRolls(); err != nil {
		return 0, err
	}
	if err := l.writeBackUnlocked(rolled...); err != nil {
		return 0, err
	}
	for _, name := range names {
		if err := l.syncUnlocked(name); err != nil && !vfs.TooManyOpen(err) { // the flush may find a descriptor
			return 0, err
		}
	}
	return segs[len(segs)-1].base, nil
}

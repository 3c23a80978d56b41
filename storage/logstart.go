package storage

import (
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/logdir"
)

// SetLogStartOffset makes all records below off unreadable (DeleteRecords); segments that lie below it wholly are deleted
// by the next retention. An offset above the high watermark is kerr.OffsetOutOfRange; one that is not above the log start
// does nothing. The new log start survives the end of the process (logdir.StartNotes), and is durable after SyncStart or the next checkpoint.
// A call that ends with a storage error may still take effect after a restart.
func (l *Log) SetLogStartOffset(off int64) error {
	if cfg := l.cfg.Load(); cfg.Internal && !cfg.Compact && off > l.start.Load() {
		l.startNeeds.Store(l.LogEndOffset())
		l.FlushSoon()
	}
	l.housekeepingMu.Lock()
	defer l.housekeepingMu.Unlock()
	if err := l.inService(); err != nil {
		return err
	}
	if hw := l.hw.Load(); off > hw {
		return protocol.Errorf(kerr.OffsetOutOfRange, "log start %d above the high watermark %d", off, hw)
	}
	l.noteStart(max(off, l.start.Load()))
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.usable(); err != nil {
		return err
	}
	l.raiseStart(off)
	return nil
}

// NoteLeadersStart comes before a replica appends what it has fetched, because the replica raises its own log start only afterwards.
func (l *Log) NoteLeadersStart(off int64) { l.leadersStart.Store(off) }

// isPurged says whether all records of the log are deleted, here or at the leader. Under mu.
func (l *Log) isPurged() bool {
	return l.tail.end <= l.start.Load() || l.tail.end == l.leadersStart.Load() // a higher start is from before a truncation
}

// A work queue that purges each record as soon as it is processed must not get a segment for each, whereas a script that erases one
// person after the other needs its rolls at once.
const (
	purgeRollInterval = time.Minute
	purgeRollsInARow  = 100
)

// rollsAfterPurge says whether an append begins a new segment, so that the purged records can leave the disk. Under mu.
func (l *Log) rollsAfterPurge(now time.Time) bool {
	if !l.isPurged() {
		return false
	}
	latest := now.Add(purgeRollsInARow * purgeRollInterval).UnixMilli()
	l.purgeRollsPaidMs = min(l.purgeRollsPaidMs, latest) // the clock may have gone back
	return l.purgeRollsPaidMs+purgeRollInterval.Milliseconds() <= latest
}

// SyncStart makes the log start durable, unless the log has write.caching. One fsync serves all logs of the directory.
func (l *Log) SyncStart() error {
	start := l.start.Load()
	if start <= l.syncedStart.Load() || l.cfg.Load().WriteCaching || !l.needsNote(start) {
		return nil
	}
	l.dir.ckptMu.Lock()
	defer l.dir.ckptMu.Unlock()
	if err := errors.Join(l.dir.err(), l.dir.startNotes.Sync()); err != nil {
		return err
	}
	l.syncedStart.Store(min(start, l.start.Load())) // a truncation may have come between
	return nil
}

// needsNote says whether a log start belongs in the directory's startNotes. That of an internal topic has to wait for startMayLast.
func (l *Log) needsNote(start int64) bool {
	return l.hasFilesBelow(start) && l.ID() != (TopicID{}) && !l.cfg.Load().Internal
}

// noteStart lets a log start survive the end of the process. Under housekeepingMu.
func (l *Log) noteStart(start int64) {
	if l.needsNote(start) {
		l.dir.startNotes.Note(purgedLog{l}, format.StartNote{
			LogID: l.noteKey(), Epoch: l.EpochAt(start - 1), Start: start, Boot: l.dir.startNotes.Boot, SurvivesReboot: !l.cfg.Load().WriteCaching,
		})
	}
}

// noteStartAgain makes up for a note that found no space.
func (l *Log) noteStartAgain() {
	start := l.start.Load()
	if !l.needsNote(start) || l.dir.startNotes.Has(l.noteKey(), purgedLog{l}, start) || l.dir.hasCheckpointed(format.LogStartFile, l.tp, start) {
		return
	}
	l.housekeepingMu.Lock()
	defer l.housekeepingMu.Unlock()
	if l.inService() == nil {
		l.noteStart(l.start.Load())
	}
}

// purgedLog implements logdir.NotedLog.
type purgedLog struct{ *Log }

func (l purgedLog) HasFilesBelow(start int64) bool {
	return !l.removed.Load() && l.hasFilesBelow(start)
}

// resumeStartNotes gives the notes that a crash has left to the logs that were loaded.
func (d *logDir) resumeStartNotes(slots []format.StartNote, logs []*Log) {
	loaded := map[format.LogID]logdir.NotedLog{}
	for _, l := range logs {
		loaded[l.noteKey()] = purgedLog{l}
	}
	d.startNotes.Resume(slots, loaded, len(d.unmounted) > 0)
}

func (l *Log) noteKey() format.LogID { return format.LogID{Topic: l.ID(), Partition: l.tp.Partition} }

// raiseStart moves the log start up. Under mu.
func (l *Log) raiseStart(off int64) {
	if off <= l.start.Load() {
		return
	}
	l.start.Store(off)
	l.producers.ForgetBelow(off)
	l.publishTxns()
}

// startMayLast reports whether the log start may take effect on disk. A coordinator deletes only records that later ones replace, so
// those must be durable first, or a power cut would take both.
func (l *Log) startMayLast() bool {
	return l.recoveryPoint.Load() >= min(l.startNeeds.Load(), l.LogEndOffset())
}

// hasFilesBelow says whether a crash may leave a segment that begins below a log start. Otherwise there is nothing to remember.
func (l *Log) hasFilesBelow(start int64) bool {
	return start > (*l.segs.Load())[0].base || l.deletingOldest.Load() // in this order, which is the reverse of deleteOldest's
}

// CheckpointLogStarts makes the log start offsets of all logs durable.
func (m *Manager) CheckpointLogStarts() (err error) {
	for _, d := range m.dirs {
		err = errors.Join(err, m.checkpointStarts(d))
	}
	return err
}

func (m *Manager) checkpointStarts(d *logDir) error {
	d.startNotes.EraseObsolete()
	m.eachLog(d, (*Log).noteStartAgain)
	return m.checkpoint(d, format.LogStartFile)
}

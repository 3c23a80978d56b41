package storage

import "github.com/gregor-broker/gregor/storage/logfile"

// Records become durable in two ways. A flush (flush.go) syncs all files of a log, and moves its recovery point. A sync only makes the
// records survive a power cut, in the directory's journal or in their segment, and leaves the indexes and the leader epochs to recovery.
// Producers wait for syncs. This file is a log's part in them, tail.go says what they have to write, and syncer.go runs them.

// Durable is the offset below which the records survive a power cut. It is never below RecoveryPoint.
func (l *Log) Durable() int64 {
	l.tailMu.RLock()
	defer l.tailMu.RUnlock()
	return max(l.recoveryPoint.Load(), l.synced.end)
}

// AwaitsSync says whether flush.messages requires a sync before the records below end may be confirmed.
func (l *Log) AwaitsSync(end int64) bool {
	limit := max(l.cfg.Load().FlushMessages, 1)
	return end >= limit && end-l.Durable() >= limit // the first condition spares most logs the lock
}

// CommitsOnlyDurable says whether a leader whose log ends at end must keep its high watermark at or below Durable.
func (l *Log) CommitsOnlyDurable(end int64) bool {
	return !l.cfg.Load().WriteCaching || l.AwaitsSync(end)
}

// SyncListener gets the result of Log.RequestSync. Synced must not block, because the syncs of other logs wait for it.
type SyncListener interface {
	// Synced gets a round if other logs may have become durable with the same write, and otherwise nil.
	Synced(l *Log, err error, round *SyncRound)
}

// SyncRound lets the listeners of one write to the journal share work, such as waking a fetch once for all of its partitions.
type SyncRound struct {
	// Shared belongs to the listeners, and stays for the next round. It is flushed when all of them have been told.
	Shared interface{ Flush() }
}

// RequestSync has Durable moved to the present log end in the background, and the listener told. It does no I/O. The work may wait for
// StartSyncs, so that the partitions of one request share a write to the journal.
func (l *Log) RequestSync(listener SyncListener) { l.dir.syncer.request(l, listener) }

// StartSyncs begins the requested syncs of the log's directory.
func (l *Log) StartSyncs() { l.dir.syncer.start() }

// SyncWait is a requested sync for which a goroutine waits.
type SyncWait struct {
	log    *Log
	result chan error
}

// BeginSync is RequestSync for a caller that waits. To sync several logs together, begin all syncs before the first Wait.
func (l *Log) BeginSync() *SyncWait {
	w := &SyncWait{l, make(chan error, 1)}
	l.RequestSync(w)
	return w
}

// Synced implements SyncListener.
func (w *SyncWait) Synced(_ *Log, err error, _ *SyncRound) { w.result <- err }

// Wait returns when the records are durable that the log had at BeginSync, unless a truncation has removed them.
func (w *SyncWait) Wait() error {
	w.log.StartSyncs()
	return <-w.result
}

// syncInSegment makes a tail durable without the journal. Usually that is one fsync, and waits for no housekeeping.
func (l *Log) syncInSegment(t unsyncedTail) error {
	if t.needsFlush() || l.removed.Load() { // the flush then fails
		return l.flushInService()
	}
	var syncErr error
	if t.to.seg.use(func(h *logfile.Handle) error { syncErr = h.Sync(); return nil }) != nil {
		return l.flushInService() // the segment is gone, or cannot be opened
	}
	if syncErr != nil {
		return l.dir.fail(syncErr)
	}
	if err := l.dir.err(); err != nil {
		return err
	}
	l.noteSyncedInSegment(t)
	return nil
}

// catchUpRecoveryPoint writes the leader epochs, which is all that the records that were synced in their segment lack of a flush.
// Under housekeepingMu.
func (l *Log) catchUpRecoveryPoint() error {
	synced := l.unsyncedTail().inSegments
	if err := l.writeEpochs(); err != nil {
		return err
	}
	if synced.seg != nil && synced.end > l.recoveryPoint.Load() && l.dir.err() == nil {
		l.recoveryPoint.Store(synced.end)
	}
	return nil
}

// flushUnsynced flushes a log whose records no sync has asked for, which is usually a follower's. Otherwise each start after a kill would
// write them again (recover_rewrite.go), and the replica's first sync as a leader would need a flush. With write caching, it waits until the
// log has had no append for one period, so a busy log pays nothing. Under housekeepingMu.
func (l *Log) flushUnsynced() error {
	end, before := l.LogEndOffset(), l.endAtLastPeriod
	if l.endAtLastPeriod = end; end <= l.Durable() || end != before && l.cfg.Load().WriteCaching {
		return nil
	}
	if err := l.inService(); err != nil {
		return err
	}
	if err := l.writeBackUnlocked(l.unsyncedTail().to.seg); err != nil {
		return err
	}
	return l.flush(true)
}

package storage

// Records become durable in two ways. A flush (flush.go) syncs all files of a log, and moves its recovery point. A sync only makes the
// records survive a power cut, in the directory's journal or in their segment, and leaves the indexes and the leader epochs to recovery.
// Producers wait for syncs. This file is a log's part in them, and syncer.go runs them.

// position is the end of a batch.
type position struct {
	seg  *segment
	size int64 // of seg
	end  int64 // the offset after the batch
}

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

// unsyncedTail is the part of a log that a sync has to make durable.
type unsyncedTail struct {
	from, to position
	// truncations is Log.syncedTruncations.
	truncations int64
}

func (l *Log) unsyncedTail() unsyncedTail {
	l.tailMu.RLock()
	defer l.tailMu.RUnlock()
	return unsyncedTail{l.synced, position{l.tail.seg, l.tail.size, l.tail.end}, l.syncedTruncations}
}

// needsFlush says that the tail's bytes are not enough: a name, the topic id or an earlier segment may not be durable yet.
func (t unsyncedTail) needsFlush() bool { return t.from.seg != t.to.seg }

// bytes leaves out earlier segments.
func (t unsyncedTail) bytes() int64 {
	if t.needsFlush() {
		return t.to.size
	}
	return t.to.size - t.from.size
}

// noteSynced records that a tail is durable.
func (l *Log) noteSynced(t unsyncedTail) {
	l.tailMu.Lock()
	defer l.tailMu.Unlock()
	if t.truncations == l.syncedTruncations && t.to.end > l.synced.end {
		l.synced = t.to
	}
}

// noteFlushed records that the log is durable up to a position, with its names and its topic id. Under housekeepingMu.
func (l *Log) noteFlushed(to position) {
	l.tailMu.Lock()
	defer l.tailMu.Unlock()
	if to.end >= l.synced.end {
		l.synced = to
	}
}

// unsyncFrom comes before a truncation. The next sync is then a flush, which waits for housekeepingMu, so the journal gets none of the
// removed records after its entry about the truncation. Under housekeepingMu.
func (l *Log) unsyncFrom(offset int64) error {
	l.tailMu.Lock()
	l.synced = position{end: min(l.synced.end, offset)}
	l.syncedTruncations++
	l.tailMu.Unlock()
	return l.dir.syncer.truncate(l.noteKey(), offset)
}

// useFile calls use with the open file of a tail. A truncation does not take that call for a reader, which would make it copy the segment.
func (t unsyncedTail) useFile(use func(*handle) error) error {
	h, err := t.to.seg.acquire()
	if err != nil {
		return err
	}
	h.limitToSlice(0)
	defer t.to.seg.touch() // the segment may have been sealed and closed meanwhile
	defer h.releaseSlice(0)
	return use(h)
}

// syncInSegment makes a tail durable without the journal. Usually that is one fsync, and waits for no housekeeping.
func (l *Log) syncInSegment(t unsyncedTail) error {
	if t.needsFlush() || l.removed.Load() { // the flush then fails
		return l.flushInService()
	}
	var syncErr error
	if t.useFile(func(h *handle) error { syncErr = h.sync(); return nil }) != nil {
		return l.flushInService() // the segment is gone, or cannot be opened
	}
	if syncErr != nil {
		return l.dir.fail(syncErr)
	}
	if err := l.dir.err(); err != nil {
		return err
	}
	l.noteSynced(t)
	return nil
}

// syncNames flushes all but the active segment of a log that was never flushed, which is usually a follower's. If the replica becomes the
// leader, its first sync then needs no flush, and the partitions of a failed broker do not all wait for one.
// Under housekeepingMu.
func (l *Log) syncNames() {
	if l.parentUnsynced && !l.cfg.Load().WriteCaching && l.LogEndOffset() > 0 && l.inService() == nil {
		_ = l.flush(false) // an error has taken the directory offline, or the next round tries again
	}
}

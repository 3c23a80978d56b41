package storage

import (
	"slices"
	"time"
)

// A log can use the journal once its topic id and its names are durable, which takes a disk write for each log. Background tasks do that
// in advance, so that the first request to a new topic, or to the replicas of a failed broker, need not wait for all of them.

// syncNewLog makes only the topic id and the names of a new log durable, which is all that a replay needs to find the log. So its first
// records can go to the journal. If it returns false, the log needs a flush.
func (l *Log) syncNewLog() bool {
	l.housekeepingMu.Lock()
	defer l.housekeepingMu.Unlock()
	l.mu.Lock()
	begin, err := l.positionInActive(0), l.usable()
	l.mu.Unlock()
	isNew := begin.seg != nil && begin.size == 0 && l.Durable() == 0 && l.unsyncedTail().truncations == 0
	if err != nil || !isNew || l.removed.Load() {
		return false
	}
	if err = l.syncNewID(); err == nil {
		err = l.syncDirs()
	}
	if err != nil {
		_ = l.dir.failOpen(err)
		return false
	}
	l.noteFlushed(begin)
	return true
}

// syncNames flushes all but the active segment of a log that was never flushed, which is usually a follower's. If the replica becomes the
// leader, its first sync then needs no flush, and the partitions of a failed broker do not all wait for one.
// Under housekeepingMu.
func (l *Log) syncNames() {
	if l.parentUnsynced && !l.cfg.Load().WriteCaching && l.LogEndOffset() > 0 && l.inService() == nil {
		_ = l.flush(false) // an error has taken the directory offline, or the next round tries again
	}
}

// syncNewLogs is the periodic task that calls syncNewLog for the logs that this process has made. It waits until no log was made for one
// period, because its syncs would slow the creation of the others.
func (m *Manager) syncNewLogs(d *logDir, _ time.Time) {
	made, before := d.logsMade.Load(), d.logsSeen
	if d.logsSeen = made; made != before || made == d.logsPrepared {
		return
	}
	logs := slices.DeleteFunc(m.all(), func(l *Log) bool {
		return l.dir != d || l.madeAs <= d.logsPrepared || l.cfg.Load().WriteCaching || l.unsyncedTail().canBeJournaled()
	})
	d.logsPrepared = made
	_ = parallel(releaseSyncsAtOnce, logs, func(l *Log) error { // the first sync of a log makes up for what is left
		if l.stopped.Load() {
			return errClosed
		}
		l.syncNewLog()
		return nil
	})
}

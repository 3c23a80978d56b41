package storage

import (
	"errors"
	"io/fs"
	"path"
	"slices"
	"time"

	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/logdir"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// A log can use the journal once its topic id and its names are durable, which takes a disk write for each log. Background tasks do that
// in advance, so that the first request to a new topic, or to the replicas of a failed broker, need not wait for all of them.

// syncNewLog makes only the topic id and the names of a new log durable, which is all that a replay needs to find the log. So its first
// records can go to the journal. If it returns false, the log needs a flush.
func (l *Log) syncNewLog() bool {
	l.housekeepingMu.Lock()
	defer l.housekeepingMu.Unlock()
	l.mu.Lock()
	begin, isNew := l.beginOfNewLog()
	l.mu.Unlock()
	if !isNew {
		return false
	}
	var err error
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

// beginOfNewLog returns false if the log was ever rolled, truncated or synced, or is out of service. Under mu.
func (l *Log) beginOfNewLog() (begin position, isNew bool) {
	begin = l.positionInActive(0)
	return begin, l.usable() == nil && !l.removed.Load() && begin.seg != nil && begin.size == 0 && l.Durable() == 0 && l.unsyncedTail().truncations == 0
}

// syncNewLogInBackground is syncNewLog for a log that this process has made with a topic id. It holds no lock while it waits for the disk,
// and waits for no lock, so a disk that hangs blocks nothing more because of it. The log's first sync does what it leaves undone.
func (l *Log) syncNewLogInBackground() {
	err := vfs.SyncPath(l.files, path.Join(l.path, format.PartitionMetaFile))
	if err == nil {
		err = l.files.SyncDir(l.path)
	}
	if err == nil {
		err = l.syncOwnName()
	}
	if err != nil {
		if !errors.Is(err, fs.ErrNotExist) { // the log has been deleted
			_ = l.dir.failOpen(err)
		}
		return
	}
	if !l.housekeepingMu.TryLock() {
		return
	}
	defer l.housekeepingMu.Unlock()
	if !l.mu.TryLock() {
		return
	}
	begin, isNew := l.beginOfNewLog()
	l.mu.Unlock()
	if isNew {
		l.idUnsynced = false
		l.noteFlushed(begin)
	}
}

// newLogSyncsAtOnce lets the fsyncs share the commits of the file system. A round of the journal queues behind at most that many writes.
const newLogSyncsAtOnce = 8

// syncNewLogs is the periodic task that calls syncNewLogInBackground for the logs that this process has made. It waits until no log
// was made for one period, because its syncs would slow the creation of the others. It does nothing on Windows, where its open files would
// keep a log from being deleted.
func (m *Manager) syncNewLogs(d *logDir, _ time.Time) {
	made, before := d.logsMade.Load(), d.logsSeen
	if d.logsSeen = made; made != before || made == d.logsPrepared || m.opts.openFilesBlockRenames {
		return
	}
	logs := slices.DeleteFunc(m.all(), func(l *Log) bool {
		return l.dir != d || l.ID() == (TopicID{}) || l.madeAs <= d.logsPrepared || l.cfg.Load().WriteCaching || l.unsyncedTail().canBeJournaled()
	})
	d.logsPrepared = made
	_ = parallel(newLogSyncsAtOnce, logs, func(l *Log) error {
		if l.stopped.Load() {
			return logdir.ErrClosed
		}
		l.syncNewLogInBackground()
		return nil
	})
}

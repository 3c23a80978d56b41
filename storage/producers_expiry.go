package storage

import (
	"path"
	"time"
)

// expiredForSnapshot is the fewest expired producers that are worth a snapshot. Fewer take less memory than their partition does.
const expiredForSnapshot = 64

// SetProducerIDExpiration changes after how many milliseconds without a write a log forgets a producer.
// A lower value does not wait for the next periodic check, because operators lower it to free memory.
func (m *Manager) SetProducerIDExpiration(ms int64) {
	if before := m.producerExpirationMs.Swap(ms); ms < before {
		for _, d := range m.background.producerExpiry {
			d.early.Store(true)
		}
	}
}

// expireProducers first frees the memory of all logs, and then writes a snapshot of each log that has lost most of its producers.
// Otherwise the next start or truncation would bring these producers back, from an older snapshot or from their batches.
func (m *Manager) expireProducers(d *logDir, now time.Time) {
	shrunk := map[*Log]bool{}
	m.eachLog(d, func(l *Log) {
		if expired, kept := l.expireProducers(now, m.producerExpirationMs.Load()); expired >= max(kept, expiredForSnapshot) {
			shrunk[l] = true
		}
	})
	if len(shrunk) == 0 {
		return
	}
	m.eachLog(d, func(l *Log) {
		if shrunk[l] {
			_ = l.snapshotAfterExpiry() // an error has taken the directory offline, or the older snapshot stays valid
		}
	})
	_ = m.checkpoint(d, recoveryPointFile) // likewise
}

// expireProducers forgets producers that were silent for too long.
func (l *Log) expireProducers(now time.Time, expirationMs int64) (expired, kept int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.closed {
		expired = l.producers.expire(now, expirationMs)
		l.publishProducers()
	}
	return expired, l.producers.count()
}

func (l *Log) snapshotAfterExpiry() error {
	if hasTail, err := l.replaceSnapshotAtEnd(); !hasTail {
		return err
	}
	return l.snapshotTail()
}

// replaceSnapshotAtEnd writes the last snapshot again, unless records have been appended since.
func (l *Log) replaceSnapshotAtEnd() (hasTail bool, err error) {
	l.housekeepingMu.Lock()
	defer l.housekeepingMu.Unlock()
	if err := l.alive(); err != nil {
		return false, err
	}
	l.mu.Lock()
	end, hasTail := l.tail.end, l.tail.size > l.active.snapshotPos
	if hasTail || l.recoveryPoint.Load() < end { // a snapshot says that the records below it are durable
		l.mu.Unlock()
		return hasTail, nil
	}
	producers := l.producers.snapshot()
	l.mu.Unlock()
	name := path.Join(l.path, fileName(end, snapshotSuffix))
	if _, err := l.files.Stat(name); err != nil { // a roll has yet to write its snapshot
		return false, err
	}
	if err := writeFileAtomic(l.files, name, producers); err != nil {
		return false, l.dir.failOpen(err)
	}
	return false, nil
}

package storage

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"path"
	"sync"
	"time"

	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// flushesAtOnce is how many logs of one directory Close flushes side by side. Who flushes waits for the disk and not for a
// processor, and a file system makes durable at once what waits for it together: with two at a time a disk that takes
// 20 ms for an fsync takes a minute for a few hundred logs.
const flushesAtOnce = 32

// longestJournalErasure is for all directories at a shutdown, which must not run into the time limit of a service manager.
const longestJournalErasure = 2 * time.Second

// Close ends the background loop, flushes every log, and writes checkpoints and the clean-shutdown marker. When ctx ends
// first, what is left is not flushed and the marker is not written: the next start recovers. A log that is just being
// made or deleted is waited for beyond that, on a disk that hangs for as long as it does.
func (m *Manager) Close(ctx context.Context) error {
	if !m.stopLogChanges() {
		return nil
	}
	m.cleaner.Stop()
	m.background.stop()
	m.stamper.stop()
	defer m.unlock()

	logs := m.Logs()
	err := closeLogs(ctx, logs)
	unfinished := err != nil
	marker := format.CleanShutdown{BrokerEpoch: m.brokerEpoch.Load(), Digest: digestOf(logs)}
	for _, d := range m.dirs {
		if d.err() != nil {
			// What was in it may be gone for good, and it need not be among the
			// directories next time: the others prove nothing of the whole.
			marker.BrokerEpoch = -1
		}
		marker.Directories = append(marker.Directories, d.id.String())
	}
	erasing, cancel := context.WithTimeout(ctx, longestJournalErasure)
	defer cancel()
	for _, d := range m.dirs {
		if d.err() != nil {
			err = errors.Join(err, d.err())
		} else if !unfinished {
			err = errors.Join(err, m.markClean(erasing, d, marker))
		}
	}
	for _, l := range logs {
		l.shut()
	}
	return err
}

// stopLogChanges rejects all further creations and deletions of logs, and waits for those in progress. It reports whether
// this was the first call.
func (m *Manager) stopLogChanges() (first bool) {
	m.mu.Lock()
	first = !m.closed
	m.closed = true
	m.mu.Unlock()
	for _, d := range m.dirs {
		d.changeMu.Lock()
		d.changeMu.Unlock() //nolint:staticcheck // who has it since before m.closed was set is done
	}
	m.takingOut.Wait()
	return first
}

// closeLogs closes the logs, of all directories side by side: a slow one holds up its own only.
func closeLogs(ctx context.Context, logs []*Log) error {
	in := map[*logDir][]*Log{}
	for _, l := range logs {
		in[l.dir] = append(in[l.dir], l)
	}
	var mu sync.Mutex
	var errs []error
	var wg sync.WaitGroup
	for dir, logs := range in {
		if dir.err() != nil {
			continue // the caller tells
		}
		wg.Go(func() {
			err := parallel(flushesAtOnce, logs, func(l *Log) error {
				if err := ctx.Err(); err != nil {
					return err
				}
				err := l.close()
				l.shut() // what it holds open the next one may need
				return err
			})
			mu.Lock()
			defer mu.Unlock()
			errs = append(errs, err)
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}

func (m *Manager) markClean(erasing context.Context, d *logDir, marker format.CleanShutdown) error {
	if err := d.journal.Retire(erasing); err != nil {
		return err
	}
	for _, file := range []string{format.RecoveryPointFile, format.LogStartFile, format.HighWatermarkFile} {
		if err := m.checkpoint(d, file); err != nil {
			return err
		}
	}
	if logs := m.awaitsRecovery(d); len(logs) > 0 {
		m.opts.Log.Warn().Str("dir", d.path).Strs("logs", logs).Msg("each shutdown counts as unclean until the linked disks of these logs are mounted, or their links are removed")
		return nil
	}
	if err := d.startNotes.Remove(); err != nil {
		return err
	}
	return vfs.WriteFileAtomic(d.fs, path.Join(d.path, format.CleanShutdownFile), format.EncodeCleanShutdown(marker))
}

// neverUsed says that the log was made since the start and that nothing of it is durable or has to be: it holds no
// record. Thousands of these must not hold up the end. Under housekeepingMu and mu.
func (l *Log) neverUsed() bool {
	return !l.touched && !l.active.padded && l.parentUnsynced && l.tail.end == 0 && l.tail.size == 0 && len(*l.segs.Load()) == 1 && l.spare == nil
}

// close flushes a log and leaves on disk all that a clean start needs. Appends fail from here on.
func (l *Log) close() error {
	l.housekeepingMu.Lock()
	defer l.housekeepingMu.Unlock()
	l.mu.Lock()
	l.closed = true
	if l.neverUsed() && !l.besideStray.Load() {
		l.mu.Unlock()
		return l.dir.err()
	}
	touched, end := l.touched, l.tail.end
	var snapshot []byte
	if touched {
		if err := l.fs.Insist(func() error { return l.loadForAppend(l.active) }); err != nil {
			l.mu.Unlock()
			return l.dir.fail(err)
		}
		l.active.finishTimes()
		snapshot = l.producers.Snapshot()
	}
	l.mu.Unlock()
	if err := l.finishRolls(); err != nil {
		return err
	}
	if err := l.removeSpare(); err != nil {
		return l.dir.fail(err)
	}
	if err := l.trimActive(); err != nil {
		return l.dir.fail(err)
	}
	if touched || l.active.rebuilt.Load() { // else the files are as they should be
		if err := l.active.writeIndexes(true); err != nil {
			return l.dir.fail(err)
		}
	}
	if touched {
		l.snapshots = append(l.snapshots, pendingSnapshot{end, snapshot})
		l.innerSnapshots = append(l.innerSnapshots, end)
	}
	if err := l.flush(true); err != nil {
		return err
	}
	return l.saveOffsets()
}

// trimActive cuts the active segment's file to what was appended, durably: a clean start takes its length for that. Under
// housekeepingMu, of a log that is closed.
func (l *Log) trimActive() error {
	if !l.active.padded {
		return nil
	}
	if err := l.fs.Insist(l.active.trim); err != nil {
		return err
	}
	return vfs.SyncPath(l.fs, l.active.name(format.LogSuffix))
}

func digestOf(sorted []*Log) format.Digest {
	hash, ends := sha256.New(), int64(0)
	for _, l := range sorted {
		if end := l.LogEndOffset(); end > 0 {
			hash.Write(fmt.Appendln(nil, l.tp, l.ID(), end))
			ends += end
		}
	}
	return format.Digest{Hash: hex.EncodeToString(hash.Sum(nil)[:16]), Ends: ends}
}

// compareDigest withdraws the proof of a clean shutdown if the logs are not those that it left. That counts as a loss
// unless they have grown. Markers of Kafka and of earlier releases have no digest.
func (m *Manager) compareDigest() {
	left := m.dirs[0].digest
	if m.PreviousBrokerEpoch() < 0 || left.Hash == "" {
		return
	}
	if found := digestOf(m.Logs()); found != left {
		m.opts.Log.Warn().Msg("the logs are not those that the broker had when it stopped: its replicas do not count as complete")
		m.dirs[0].epoch = -1
		m.shortened.Store(found.Ends <= left.Ends)
	}
}

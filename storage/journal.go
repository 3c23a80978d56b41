package storage

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/storage/vfs"
)

const (
	// mostJournalFileBytes is the limit for truncations, which a file also takes when it is too full for tails.
	mostJournalFileBytes = 32 << 20
	// The rounds share the disk with a release, and would queue behind its writes. So a release flushes one log at a time, until the current
	// file is a third full or unhurriedRelease has passed.
	unhurriedRelease     = 2 * time.Second
	journalFlushesAtOnce = 8
	journalEraseInterval = time.Minute
)

var errJournalFull = clientErrorf(kerr.KafkaStorageError, "the journal of the log directory is full, because its logs are still being flushed")

// journal makes the short tails of many logs durable with one disk write. Appends and reads do not know of it, and only recovery reads it
// (journal_replay.go). It has two files. When the current file is full, the other takes its place, and the full file is released in the
// background: its logs are flushed, so that it is no longer needed. Until then, the tails that do not fit are synced in their segments.
//
// The files are created by the first round, and removed by a clean shutdown or after a replay.
type journal struct {
	dir *logDir
	// fs does not wait for a free descriptor, because a sync in the segment needs none.
	fs        vfs.FS
	fileBytes int64
	// checkpoint writes the recovery points, with journalMark while marked is set.
	checkpoint func() error
	marked     atomic.Bool
	// outdated says that the start has found a checkpoint without that mark.
	outdated bool
	// fillsUp says that a third of the current file is used.
	fillsUp atomic.Bool
	// stopped says that the Manager is being closed.
	stopped *atomic.Bool

	// writing is held during a round, and guards the fields down to mu. The release of a file owns that file.
	writing        sync.Mutex
	current, other *journalFile
	generation     uint64
	// round is the next write. The round itself begins at roundStart, after the file's first page if that is due too.
	round      []byte
	roundStart int
	releases   sync.WaitGroup

	// mu guards journalFile.logs and journalFile.releasing. It is taken before Log.tailMu, and never held during I/O.
	mu    sync.Mutex
	files [2]journalFile
}

// journaledLog says that a file may have records of a log below end.
type journaledLog struct {
	log *Log
	end int64
}

func (m *Manager) newJournal(d *logDir) *journal {
	j := &journal{dir: d, fs: m.files, fileBytes: m.opts.thresholds.journalFileBytes, stopped: &m.background.stopped}
	j.checkpoint = func() error { return m.checkpoint(d, recoveryPointFile) }
	for i, name := range journalPaths(d.path) {
		j.files[i] = journalFile{name: name, logs: map[noteKey]journaledLog{}}
	}
	j.current, j.other = &j.files[0], &j.files[1]
	return j
}

// beginRound must be followed by endRound. It reports whether the round can take tails.
func (j *journal) beginRound() (takesTails bool) {
	j.writing.Lock()
	if j.current.end >= j.fileBytes && !j.stopped.Load() {
		j.leaveFullFile()
	}
	j.fillsUp.Store(j.current.end >= j.fileBytes/3)
	j.round = j.round[:0]
	if f := j.current; f.end == 0 {
		f.header = journalHeader{j.generation, rand.Uint64()}
		j.round = f.header.appendPage(j.round)
	}
	j.roundStart = len(j.round)
	j.round = append(j.round, zeroPage[:journalRoundHeader]...)
	// The journal must not use up the reserve of a full directory.
	return j.current.end < j.fileBytes && !j.stopped.Load() && j.dir.space.err() == nil && j.dir.err() == nil
}

// addTail copies a log's tail into the round, unless it has more than limit bytes or needs more than its bytes to be durable.
func (j *journal) addTail(l *Log, limit int64) (tail unsyncedTail, ok bool) {
	key := l.noteKey()
	j.mu.Lock()
	// Whoever truncates or replaces the log has either changed it before this, or finds it in logs afterwards.
	tail = l.unsyncedTail()
	ok = !tail.needsFlush() && tail.bytes() <= limit && key.topic != (TopicID{}) && !l.linked && !l.removed.Load()
	if ok && tail.bytes() > 0 {
		j.current.logs[key] = journaledLog{l, max(tail.to.end, j.current.logs[key].end)}
	}
	j.mu.Unlock()
	if !ok || tail.bytes() == 0 {
		return tail, ok
	}
	round := appendEntryHeader(j.round, key, tail.from.end, tail.bytes())
	at, size := len(round), int(tail.bytes())
	round = slices.Grow(round, size)[:at+size]
	if tail.useFile(func(h *handle) error { return readFull(h.file, round[at:], tail.from.size) }) != nil {
		return tail, false
	}
	j.round = round
	return tail, true
}

// endRound adds the truncations, and makes the round durable. After a lack of space or of descriptors, the directory stays online.
func (j *journal) endRound(truncations []journalTruncation) error {
	defer j.writing.Unlock()
	for _, t := range truncations {
		j.round = appendEntryHeader(j.round, t.key, t.offset, 0)
	}
	if err := j.dir.err(); err != nil || len(j.round) == j.roundStart+journalRoundHeader {
		return err
	}
	f := j.current
	sealRound(j.round[j.roundStart:], f.header.salt)
	j.round = padToPage(j.round)
	switch {
	case j.stopped.Load():
		return errClosed
	case f.end+int64(len(j.round)) > mostJournalFileBytes:
		return errJournalFull
	}
	if err := j.create(f); err != nil {
		return j.dir.failOpen(err)
	}
	if err := f.append(j.round); err != nil {
		return j.dir.failOpen(err)
	}
	j.noteTruncations(truncations)
	return j.dir.err()
}

// create makes a file, if it does not exist yet, and the mark that lets a start replay it.
func (j *journal) create(f *journalFile) error {
	if f.file != nil {
		return nil
	}
	j.marked.Store(true)
	if err := j.checkpoint(); err != nil {
		return err
	}
	return f.create(j.fs)
}

func (j *journal) hasRecordsFrom(key noteKey, offset int64) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.files[0].logs[key].end > offset || j.files[1].logs[key].end > offset
}

func (j *journal) noteTruncations(truncations []journalTruncation) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, t := range truncations {
		for i := range j.files {
			if in, has := j.files[i].logs[t.key]; has {
				j.files[i].logs[t.key] = journaledLog{in.log, min(in.end, t.offset)}
			}
		}
	}
}

// leaveFullFile goes on with the other file, if that has been released. Under writing.
func (j *journal) leaveFullFile() {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.other.releasing || j.other.end > 0 {
		return
	}
	full := j.current
	j.switchFiles()
	full.releasing = true
	j.releases.Go(func() { j.release(full, full.end) })
}

func (j *journal) switchFiles() {
	j.current, j.other = j.other, j.current
	j.generation++
	j.fillsUp.Store(false)
}

// release flushes the logs of a file, takes the file out of use, and erases it from a position on. If that finds no space or no
// descriptor, the next call of erase tries again.
func (j *journal) release(f *journalFile, eraseFrom int64) {
	j.mu.Lock()
	logs := slices.Collect(maps.Values(f.logs))
	j.mu.Unlock()
	err := j.flush(logs)
	if err == nil {
		if err = f.invalidate(eraseFrom); err != nil {
			_ = j.dir.failOpen(err)
		}
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	if f.releasing = false; err == nil {
		f.end = 0
		clear(f.logs)
	}
}

func (j *journal) flush(journaled []journaledLog) error {
	var logs []*Log
	for _, in := range journaled {
		if in.end > in.log.RecoveryPoint() {
			logs = append(logs, in.log)
		}
	}
	flush := func(l *Log) error {
		if j.stopped.Load() {
			return errClosed
		}
		if err := l.flushInService(); err != nil && !l.removed.Load() {
			return err
		}
		return nil
	}
	for began := time.Now(); len(logs) > 0 && !j.fillsUp.Load() && time.Since(began) < unhurriedRelease; logs = logs[1:] {
		if err := flush(logs[0]); err != nil {
			return err
		}
	}
	return parallel(journalFlushesAtOnce, logs, flush)
}

// erase is the periodic task that releases one file, and overwrites all of it with zeros. So the journal keeps no record for longer than
// three periods, whatever has deleted that record in its log.
func (j *journal) erase() {
	if j.dir.err() != nil {
		return
	}
	if f := j.fileToErase(); f != nil {
		j.release(f, 0)
	}
}

// fileToErase returns nil if a release is running, or if both files have only zeros.
func (j *journal) fileToErase() *journalFile {
	j.writing.Lock()
	defer j.writing.Unlock()
	j.mu.Lock()
	defer j.mu.Unlock()
	switch {
	case j.other.releasing, j.other.used == 0 && j.current.used == 0:
		return nil
	case j.other.end == 0: // otherwise its last release has failed
		j.switchFiles()
	}
	j.other.releasing = true
	return j.other
}

// close waits for the last round and the last release. The files stay.
func (j *journal) close() {
	j.writing.Lock()
	defer j.writing.Unlock()
	j.releases.Wait()
	for i := range j.files {
		j.files[i].close()
	}
}

// remove deletes the files of a closed or replayed journal, whose logs have been flushed. The older file goes first, because the newer
// one may have a truncation of its records.
func (j *journal) remove() error {
	for _, f := range []*journalFile{j.other, j.current} {
		if _, err := j.dir.fs.Stat(f.name); errors.Is(err, errNotExist) {
			continue
		}
		if err := removeDurably(j.dir.fs, f.name); err != nil {
			return fmt.Errorf("remove the journal: %w", err)
		}
	}
	j.marked.Store(false)
	return nil
}

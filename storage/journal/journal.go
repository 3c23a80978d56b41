package journal

import (
	"math/rand/v2"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/logdir"
	"github.com/gregor-broker/gregor/storage/space"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// fullRoundBytes ends a round, and the other tails make the next one. A round may exceed it by one tail, which is no longer than that.
const fullRoundBytes = 4 << 20

var errFull = protocol.Errorf(kerr.KafkaStorageError, "the journal of the log directory is full, because its logs are still being synced")

// Options connect a journal with its log directory.
type Options struct {
	Dir logdir.Dir
	// Files does not wait for a free descriptor, because a sync in the segment needs none.
	Files vfs.FS
	Space *space.Dir
	// A file takes FileBytes of tails, or less on a small volume. A tail above LongestTail is better synced in its segment.
	FileBytes, LongestTail int64
	// Checkpoint writes the recovery points, after it has passed them to AddMark.
	Checkpoint func() error
	// Stopped says that a shutdown has begun.
	Stopped *atomic.Bool
}

// Log is what the release of a file needs of a log that has records in it.
type Log interface {
	// DurableInSegments is the offset below which the log needs no journal.
	DurableInSegments() int64
	// SyncSegments moves DurableInSegments to the log end. It spares the disk until hurry returns true. A deleted log returns nil.
	SyncSegments(hurry func() bool) error
}

// Tail is the part of a log that a sync has to make durable.
type Tail interface {
	// Take fixes the tail, and returns false if it cannot be journaled. Whoever truncates or replaces the log has either changed it before
	// this call, or finds it with HasRecordsFrom afterwards.
	Take() (Extent, bool)
	// CopyTo fills a buffer of Extent.Bytes with the batches.
	CopyTo(buffer []byte) error
}

// Extent describes a Tail.
type Extent struct {
	From, To int64 // offsets
	Bytes    int64
	// AfterRoll says that the tail's own sync would wait for the flush of an earlier segment.
	AfterRoll bool
}

// Truncation keeps a replay from appending a log's records from an offset on.
type Truncation struct {
	Key    format.LogID
	Offset int64
}

// Journal makes the short tails of many logs durable with one disk write. It has two files. When the current file is full, the other
// takes its place, and the full file is released in the background (release.go).
// Until then, the tails that do not fit are synced in their segments.
type Journal struct {
	opts Options
	// marked says that the checkpoint has to have mark.
	marked atomic.Bool
	// cleanShutdown says that the last process has shut the directory down.
	cleanShutdown bool
	// outdated says that the start has found a checkpoint without that mark.
	outdated bool
	// fillsUp says that half of the current file is used.
	fillsUp atomic.Bool

	// writing is held during a round, and guards the fields down to mu. The release of a file owns that file.
	writing        sync.Mutex
	current, other *journalFile
	generation     uint64
	// erasedGeneration is the generation after the last call of Erase.
	erasedGeneration uint64
	// announced says that the checkpoint has the mark, and that the previous release would not start.
	announced bool
	// round is the next write. The round itself begins at roundStart, after the file's first page if that is due too.
	round      []byte
	roundStart int
	// limits are those of the running round.
	limits   fileLimits
	releases sync.WaitGroup

	// mu guards journalFile.logs and journalFile.releasing. It is held during Tail.Take, and never during I/O.
	mu    sync.Mutex
	files [2]journalFile
}

// journaledLog says that a file may have records of a log below end.
type journaledLog struct {
	log Log
	end int64
}

// New touches no file.
func New(opts Options) *Journal {
	j := &Journal{opts: opts}
	for i, name := range filePaths(opts.Dir.Path) {
		j.files[i] = journalFile{name: name, logs: map[format.LogID]journaledLog{}}
	}
	j.current, j.other = &j.files[0], &j.files[1]
	return j
}

// BeginRound must be followed by EndRound.
func (j *Journal) BeginRound() {
	j.writing.Lock()
	if j.limits = j.limitsOf(j.current); j.limits.isFull(j.current.end) && !j.opts.Stopped.Load() {
		j.leaveFullFile()
		j.limits = j.limitsOf(j.current)
	}
	if j.opts.Stopped.Load() || j.opts.Dir.Err() != nil {
		j.limits.tails = 0
	}
	j.fillsUp.Store(j.current.end >= j.limits.tails/2)
	j.round = j.round[:0]
	j.growRound(page + roundHeaderSize)
	if f := j.current; f.end == 0 {
		f.header = fileHeader{j.generation, rand.Uint64()}
		j.round = f.header.appendPage(j.round)
	}
	j.roundStart = len(j.round)
	j.round = append(j.round, zeroPage[:roundHeaderSize]...)
}

// growRound makes room for n more bytes, and for the zeros that fill the last page.
func (j *Journal) growRound(n int) {
	if need := len(j.round) + n + page; need > cap(j.round) {
		j.round = append(vfs.Pages(need+need/2), j.round...)
	}
}

// RoundIsFull says that further tails belong in the next round.
func (j *Journal) RoundIsFull() bool { return len(j.round) >= fullRoundBytes }

// AddTail copies a log's tail into the round, unless the tail is better synced in its segment, or the journal cannot take it.
func (j *Journal) AddTail(key format.LogID, l Log, tail Tail) bool {
	j.mu.Lock()
	extent, ok := tail.Take()
	if ok = ok && key.Topic != (format.TopicID{}) && j.takes(extent); ok && extent.Bytes > 0 {
		j.current.logs[key] = journaledLog{l, max(extent.To, j.current.logs[key].end)}
	}
	j.mu.Unlock()
	if !ok || extent.Bytes == 0 {
		return ok
	}
	j.growRound(entryHeaderSize + int(extent.Bytes))
	round := appendEntryHeader(j.round, key, extent.From, extent.Bytes)
	end := len(round) + int(extent.Bytes)
	if tail.CopyTo(round[len(round):end]) != nil {
		return false
	}
	j.round = round[:end]
	return true
}

// takes says whether a tail belongs in the running round.
func (j *Journal) takes(tail Extent) bool {
	fits := j.current.end+int64(len(j.round))+entryHeaderSize+tail.Bytes <= j.limits.tails
	return fits && (tail.Bytes <= j.opts.LongestTail || tail.AfterRoll && tail.Bytes <= fullRoundBytes)
}

// EndRound adds the truncations, and makes the round durable. After a lack of space or of descriptors, the directory stays online.
func (j *Journal) EndRound(truncations []Truncation) error {
	defer j.writing.Unlock()
	j.growRound(len(truncations) * entryHeaderSize)
	for _, t := range truncations {
		j.round = appendEntryHeader(j.round, t.Key, t.Offset, 0)
	}
	if err := j.opts.Dir.Err(); err != nil || len(j.round) == j.roundStart+roundHeaderSize {
		return err
	}
	f := j.current
	sealRound(j.round[j.roundStart:], f.header.salt)
	j.round = padToPage(j.round)
	size := len(j.round)
	switch {
	case j.opts.Stopped.Load():
		return logdir.ErrClosed
	case f.end+int64(size) > j.limits.truncations:
		return errFull
	}
	if err := j.open(f); err != nil {
		return j.opts.Dir.Fail(err)
	}
	ahead := f.zerosAhead(size, j.limits.tails)
	j.growRound(ahead)
	clear(j.round[size : size+ahead])
	if err := f.append(j.round[:size+ahead], size); err != nil {
		return j.opts.Dir.Fail(err)
	}
	j.noteTruncations(truncations)
	return j.opts.Dir.Err()
}

// open prepares a file for its first round, and makes the mark that lets a start replay it.
func (j *Journal) open(f *journalFile) error {
	if !j.announced {
		j.marked.Store(true)
		if err := j.opts.Checkpoint(); err != nil {
			return err
		}
		if err := KeepPreviousReleaseOut(j.opts.Files, j.opts.Dir.Path); err != nil {
			return err
		}
		j.announced = true
	}
	return f.open(j.opts.Files)
}

// HasRecordsFrom says whether the truncation of a log to an offset needs an entry.
func (j *Journal) HasRecordsFrom(key format.LogID, offset int64) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.files[0].logs[key].end > offset || j.files[1].logs[key].end > offset
}

func (j *Journal) noteTruncations(truncations []Truncation) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, t := range truncations {
		for i := range j.files {
			if in, has := j.files[i].logs[t.Key]; has {
				j.files[i].logs[t.Key] = journaledLog{in.log, min(in.end, t.Offset)}
			}
		}
	}
}

// AwaitIdle returns when no round and no release is running.
func (j *Journal) AwaitIdle() {
	j.writing.Lock()
	defer j.writing.Unlock()
	j.releases.Wait()
}

// Switches counts how often one file has taken the place of the other.
func (j *Journal) Switches() uint64 {
	j.writing.Lock()
	defer j.writing.Unlock()
	return j.generation
}

// Close waits for the last round and the last release. The files stay.
func (j *Journal) Close() {
	j.writing.Lock()
	defer j.writing.Unlock()
	j.releases.Wait()
	for i := range j.files {
		j.files[i].close()
	}
}

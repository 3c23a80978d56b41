package storage

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// Move takes a log from one log directory to another while the log is written and read. Its owner calls
//
//	BeginMove   creates the copy's directory, <topic>-<partition>.<unique>-future
//	Copy        copies until little is left, and makes the copy durable. No append or read waits for it
//	Switch      with no append, read or truncation under way: copies the rest, and the log is in its new place. ErrBehind:
//	            too much was appended meanwhile, or what was copied is no longer what the log has; Copy again
//	Finish      removes the old log's directory
//
// or, before Switch succeeded, Abandon, which removes the copy, or Leave, after which the next start finds the copy.
//
// Copy is in movecopy.go, Switch and Finish are in moveswitch.go.
//
// # Why exactly one log is found after a crash
//
// A rename cannot take a directory from one disk to another, so for a moment both disks have a log of that name. Before
// that moment, a file in the old log's directory (moved-to) durably names the new directory, and a file in the new log's
// directory (moved-from) names the old directory.
//
//  1. the copy is complete and durable, under the name -future         a start finds the old log; the copy is removed
//  2. rename -future to the log's name, SyncDir                        from here on the new log counts: the old log says so
//  3. remove moved-from, SyncDir                                       a start finds the new log without the old directory
//  4. rename the old log's directory to -delete, SyncDir               there is only one log
//
// If step 2 fails, the broker cannot know which name the disk has. The old log then continues, but only after its moved-to
// is durably removed. So the new log loses at the next start, which knows from moved-from that the new log is only a copy.
// If step 4 fails, the old directory is offline, and its log loses whenever the directory comes back. A log whose moved-to
// or moved-from names a directory that cannot be read is left alone, because the log may be out of date (resolveMoves).
//
// Before recovery recovers the new log, it must know below which offset gaps are the cleaner's work. That offset is in
// the checkpoints of the new directory before step 2.
//
// # What may happen to the log meanwhile
//
// Sealed segments do not change. A segment that compaction or truncation replaced is another segment, and is copied again.
// A segment that retention deleted is removed from the copy. Truncation also shortens a segment in place: Log.lowestTruncation
// tells how far down, and what was copied from there on is copied again. As in Kafka, the log is not cleaned while it is
// moved: cleaning rewrites the whole log from its start, and a throttled copy would never finish.
//
// An error in the new directory takes the new directory offline, and an error in the old directory the old one. A full new
// directory is not such an error: the move ends, and removing what it has copied frees the space again.
type Move struct {
	m    *Manager
	log  *Log // the old one
	to   *logDir
	made *Log // the new one, in service after Switch
	// automatic says that BeginAutomaticMove has begun the move.
	automatic bool

	// The rest is the owner's, who calls one method at a time.
	copied    []*copiedSegment // ascending
	snapshots map[int64]bool   // those that the copy has
	epochs    []EpochStart     // as written to the copy
	marked    bool             // what does not change is written: topic id, moved-from, moved-to
	marking   bool             // moved-to may be there
	announced bool             // the checkpoints of the new directory are right for the copy
	buf       []byte
	leaves    int64                                  // what Copy may leave to Switch
	limit     int64                                  // how much Switch may copy; grows with each call that was in vain
	pace      func(ctx context.Context, n int) error // asked before each piece of Copy
	old       string                                 // where the old log's directory went

	size, end atomic.Int64 // what Moves tells
}

// moveMark is the contents of moved-to and moved-from.
type moveMark struct {
	// Directory is the id of the other directory.
	Directory string `json:"directory"`
}

// automaticPrefix begins the unique part of the name of an automatic move's copy. Unlike a file, the name cannot be lost in a crash.
const automaticPrefix = ".0000000000000000"

// BeginMove makes room for a copy of a log in another directory. There is one move of a log at a time.
func (m *Manager) BeginMove(l *Log, dir string) (*Move, error) { return m.beginMove(l, dir, false) }

// BeginAutomaticMove is BeginMove for a move that no operator has asked for. The next start removes its copy, and does not list it
// among the Leftovers: the reasons for the move may be gone by then.
func (m *Manager) BeginAutomaticMove(l *Log, dir string) (*Move, error) {
	return m.beginMove(l, dir, true)
}

// PlacedByOperator says that BeginMove has brought the log to its directory since the start.
func (l *Log) PlacedByOperator() bool { return l.placed }

func (m *Manager) beginMove(l *Log, dir string, automatic bool) (*Move, error) {
	d := m.dirAt(dir)
	if d == nil {
		return nil, protocol.Errorf(kerr.LogDirNotFound, "%s is not among the log directories", dir)
	}
	if err := d.err(); err != nil {
		return nil, err
	}
	if err := d.vacate(path.Join(d.path, l.tp.String())); err != nil {
		return nil, err
	}
	mv := &Move{m: m, log: l, to: d, snapshots: map[int64]bool{}, leaves: copyLeaves, limit: switchCopies, pace: m.movePace.Wait}
	mv.made = m.newLog(d, l.tp, l.Config())
	mv.automatic, mv.made.placed = automatic, !automatic
	unique, err := m.enterMove(mv)
	if err != nil {
		return nil, err
	}
	mv.made.path = path.Join(d.path, l.tp.String()+unique)
	err = d.fs.MkdirAll(mv.made.path)
	if err == nil {
		err = d.fs.SyncDir(d.path)
	}
	if err != nil {
		mv.leave()
		if vfs.NoSpace(err) {
			return nil, protocol.Errorf(kerr.KafkaStorageError, "%v", err)
		}
		return nil, d.failOpen(err)
	}
	m.dropLeftovers(l.tp) // its successor is there
	return mv, nil
}

// MovableName says whether the copy of a log can have a name: that must not be longer than a file name.
func MovableName(tp TopicPartition) bool {
	return len(tp.String())+len(".")+32+len(format.FutureDirSuffix) <= 255
}

// enterMove makes the move known, and returns the end of its directory's name.
func (m *Manager) enterMove(mv *Move) (unique string, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	tp := mv.log.tp
	if m.closed || m.logs[tp] != mv.log || m.moves[tp] != nil || mv.log.dir == mv.to {
		return "", protocol.Errorf(kerr.KafkaStorageError, "log %s cannot be moved to %s now", tp, mv.to.path)
	}
	m.moves[tp] = mv
	delete(m.preferred, tp) // it is heeded
	mv.log.moving.Store(true)
	var id [16]byte
	_, _ = rand.Read(id[:]) // does not fail
	if mv.automatic {
		return automaticPrefix + hex.EncodeToString(id[:8]) + format.FutureDirSuffix, nil
	}
	return "." + hex.EncodeToString(id[:]) + format.FutureDirSuffix, nil // no leftover has that name
}

// leave makes the move unknown.
func (mv *Move) leave() {
	mv.m.mu.Lock()
	defer mv.m.mu.Unlock()
	if mv.m.moves[mv.log.tp] == mv {
		delete(mv.m.moves, mv.log.tp)
	}
	mv.log.moving.Store(false)
}

// Log is the log that is moved.
func (mv *Move) Log() *Log { return mv.log }

// failed judges an error of the new directory; those of the old one were judged where they happened.
func (mv *Move) failed(err error) error {
	var target *targetError
	switch {
	case err == nil || !errors.As(err, &target):
		return err
	case vfs.NoSpace(err), errors.Is(err, errDiskTooFull):
		return fmt.Errorf("no room in %s: %w", mv.to.path, target.error)
	}
	return mv.to.failOpen(target.error)
}

// targetError is an error of the directory that a log is moved to.
type targetError struct{ error }

func (e *targetError) Unwrap() error { return e.error }

func target(err error) error {
	if err == nil {
		return nil
	}
	return &targetError{err}
}

func writeMark(files vfs.FS, name string, id TopicID) error {
	data, err := json.Marshal(moveMark{id.String()})
	if err != nil {
		return err
	}
	return vfs.WriteFileAtomic(files, name, append(data, '\n'))
}

// unmark has the old log claim no more that the new one counts, durably. Under housekeepingMu.
func (mv *Move) unmark() error {
	l := mv.log
	if gone := l.removed.Load() || l.dir.err() != nil; gone || !mv.marking {
		return nil
	}
	if err := vfs.RemoveDurably(l.fs, path.Join(l.path, format.MovedToFile)); err != nil {
		return l.dir.fail(err)
	}
	mv.marked, mv.marking = false, false
	return nil
}

// dismiss has the checkpoints of the new directory speak of the copy no more, if it is not in service.
func (mv *Move) dismiss() {
	mv.to.ckptMu.Lock()
	defer mv.to.ckptMu.Unlock()
	if mv.to.incoming[mv.log.tp] == mv.made {
		delete(mv.to.incoming, mv.log.tp)
	}
}

// Abandon ends a move that was not switched and removes the copy.
func (mv *Move) Abandon() error {
	mv.close()
	mv.log.housekeepingMu.Lock()
	err := mv.unmark()
	mv.log.housekeepingMu.Unlock()
	mv.dismiss()
	defer mv.leave()
	if err != nil {
		return err
	}
	if mv.to.err() != nil {
		return nil // nothing may be changed there; the next start removes it
	}
	if err := mv.to.fs.RemoveAll(mv.made.path); err != nil {
		return mv.to.fail(err)
	}
	return nil
}

// Leave ends a move that was not switched because the broker ends. Its directory stays, so that the next start knows of it.
// The old log says no more that the new one may count: the next start uses it whatever became of the new directory.
func (mv *Move) Leave() {
	mv.close()
	if mv.marking { // else nobody need wait for housekeepingMu
		mv.log.housekeepingMu.Lock()
		_ = mv.unmark() // an error has taken the directory offline
		mv.log.housekeepingMu.Unlock()
	}
	mv.dismiss()
	mv.leave()
}

func (mv *Move) close() {
	for _, c := range mv.copied {
		if c.file != nil {
			c.file.Close()
			c.file = nil
		}
		c.made.retire()
	}
	mv.copied = nil
}

// SetMoveRate limits the bytes per second that all moves together copy, including moves under way. A rate of 0 stalls them.
func (m *Manager) SetMoveRate(bytesPerSecond int64) { m.movePace.SetRate(float64(bytesPerSecond)) }

// MovedBytes is how much all moves copied so far.
func (m *Manager) MovedBytes() int64 { return m.movedBytes.Load() }

// MoveInfo describes a move under way.
type MoveInfo struct {
	TopicPartition
	Dir  string // where to
	Size int64  // bytes copied
	End  int64  // about the offset up to which records were copied
	// Automatic says that BeginAutomaticMove has begun the move.
	Automatic bool
}

// Moves lists the moves under way.
func (m *Manager) Moves() []MoveInfo {
	m.mu.RLock()
	defer m.mu.RUnlock()
	var out []MoveInfo
	for _, mv := range m.moves {
		out = append(out, MoveInfo{mv.log.tp, mv.to.path, mv.size.Load(), mv.end.Load(), mv.automatic})
	}
	return out
}

// mostPreferred bounds what Prefer remembers: anybody may ask for directories of partitions that never come.
const mostPreferred = 100_000

// Prefer has a log that is not there be made in a directory, should it be made while the process lives.
func (m *Manager) Prefer(tp TopicPartition, dir string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for other := range m.preferred {
		if len(m.preferred) < mostPreferred {
			break
		}
		delete(m.preferred, other)
	}
	m.preferred[tp] = dir
}

// Preferred is what Prefer said last of a log, "" if nothing.
func (m *Manager) Preferred(tp TopicPartition) string {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.preferred[tp]
}

// Leftovers lists the moves that the process before did not end: for each log the directory that it was to go to.
func (m *Manager) Leftovers() map[TopicPartition]string {
	m.mu.RLock()
	defer m.mu.RUnlock()
	out := map[TopicPartition]string{}
	for tp, names := range m.leftovers {
		if d := m.dirOf(names[0]); d != nil {
			out[tp] = d.path // as it is configured: with a slash at its end, say
		}
	}
	return out
}

// DropLeftovers removes what is left of moves that were not started again.
func (m *Manager) DropLeftovers() {
	for tp := range m.Leftovers() {
		m.dropLeftovers(tp)
	}
}

func (m *Manager) dropLeftovers(tp TopicPartition) {
	m.mu.Lock()
	names := m.leftovers[tp]
	delete(m.leftovers, tp)
	m.mu.Unlock()
	for _, name := range names {
		m.removeLater(m.dirOf(name), name, m.opts.Now())
	}
}

// dirOf is the log directory in which a log's directory lies.
func (m *Manager) dirOf(name string) *logDir {
	for _, d := range m.dirs {
		if path.Clean(d.path) == path.Dir(name) {
			return d
		}
	}
	return nil
}

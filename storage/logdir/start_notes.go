package logdir

import (
	"errors"
	"io/fs"
	"path"
	"sync"

	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// A log start that lies within the log's files is noted in a file of the log directory, with one write. So the log start survives the
// end of the process, as an appended batch does. Sync makes the notes durable before a purge is acknowledged.
//
// With write.caching, nobody waits for that, and a note hides none of a log's records after the machine has restarted. Kafka Streams
// deletes its input once it has committed its output, and a note that reached the disk before that output would let a power cut take both.
//
// A note has the leader epoch of the last deleted record, which serves two purposes:
//   - After a crash, a note counts only if the log has that record in that epoch. So an outdated note hides no other records.
//   - A power cut can take the records below a checkpointed log start. The log is then left empty with the note's start and epoch,
//     and an election compares it like a log whose records have expired. So the notes are synced before the checkpoint is written.

// StartNotes is the file of one log directory. A note that finds no space is written before the next periodic checkpoint.
type StartNotes struct {
	dir  Dir
	fs   vfs.FS // does not wait for a free descriptor, because requests write notes
	Boot uint32

	mu       sync.Mutex // never held over an fsync
	file     vfs.File   // nil while there is no space to create it
	closed   bool
	slots    int // how many the file has
	free     []int
	used     map[format.LogID]usedSlot
	unsynced bool

	nameSynced bool // belongs to the caller of sync
}

// NotedLog is a log with a note. Values are compared, so that a new log of the same name does not count on the note of an old log.
type NotedLog interface {
	LogStartOffset() int64
	// HasFilesBelow says whether a crash may leave records below a log start. It is false once the log is deleted.
	HasFilesBelow(start int64) bool
}

// NewStartNotes touches no file. files must not wait for a free descriptor.
func NewStartNotes(dir Dir, files vfs.FS) *StartNotes {
	return &StartNotes{dir: dir, fs: files, Boot: machineBoot(), used: map[format.LogID]usedSlot{}}
}

type usedSlot struct {
	index int
	log   NotedLog // nil if the note may be that of an unmounted log
	start int64
}

func (s *StartNotes) name() string { return path.Join(s.dir.Path, format.StartNotesFile) }

// Open returns the slots that a crash has left, and keeps the file open so that no request needs a descriptor. It starts afresh if
// the file cannot be read, or has outlasted an older release's clean shutdown.
func (s *StartNotes) Open(cleanShutdown bool) (slots []format.StartNote, err error) {
	data, err := format.ReadFile(s.dir.FS, s.name(), format.SmallFileLimit)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		err = nil
	case err != nil || cleanShutdown:
		data, err = nil, errors.Join(err, vfs.RemoveDurably(s.dir.FS, s.name()))
	}
	if file, err := s.fs.OpenOrCreate(s.name()); err == nil { // otherwise the first note tries again
		s.file = file
	}
	return format.ParseStartNotes(data), err
}

// Resume takes over the slots that Open has returned. A note that its log did not accept is erased durably, because the log
// may grow to match it. unmounted says that the directory has logs whose topic ids cannot be read.
func (s *StartNotes) Resume(slots []format.StartNote, loaded map[format.LogID]NotedLog, unmounted bool) {
	s.mu.Lock()
	s.slots, s.unsynced = len(slots), len(slots) > 0
	erased := false
	for i, n := range slots {
		l := loaded[n.LogID]
		_, repeated := s.used[n.LogID]
		accepted := l != nil && n.Start == l.LogStartOffset()
		mayBeUnmounted := l == nil && unmounted
		switch {
		case n.Start == 0:
			s.free = append(s.free, i)
		case !repeated && (accepted || mayBeUnmounted):
			s.used[n.LogID] = usedSlot{i, l, n.Start}
		default:
			erased = s.clearSlot(i) == nil || erased
		}
	}
	s.mu.Unlock()
	if erased {
		_ = s.Sync() // an error has taken the directory offline
	}
}

// Note records a log start, before the log takes it. The calls for one log must not overlap.
func (s *StartNotes) Note(l NotedLog, n format.StartNote) {
	s.mu.Lock()
	defer s.mu.Unlock()
	slot, has := s.used[n.LogID]
	switch {
	case has && slot.log == l && slot.start == n.Start:
		return
	case has:
	case len(s.free) > 0:
		slot.index, s.free = s.free[len(s.free)-1], s.free[:len(s.free)-1]
	default:
		slot.index = s.slots
		s.slots++
	}
	if s.writeSlot(slot.index, n.Encode()) == nil {
		s.used[n.LogID] = usedSlot{slot.index, l, n.Start}
	} else if !has {
		s.free = append(s.free, slot.index)
	}
}

// Counts says whether a note from before the start still hides records.
func (s *StartNotes) Counts(n format.StartNote) bool { return n.SurvivesReboot || n.Boot == s.Boot }

// Has says whether a log has a note of that start or a later one.
func (s *StartNotes) Has(key format.LogID, l NotedLog, start int64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	slot := s.used[key]
	return slot.log == l && slot.start >= start
}

// Lower durably erases the note of a log if that is above off. It counts as a call of Sync.
func (s *StartNotes) Lower(key format.LogID, off int64) (err error) {
	s.mu.Lock()
	above := s.used[key].start > off
	if above {
		err = s.erase(key)
	}
	s.mu.Unlock()
	if err != nil || !above {
		return err
	}
	s.EraseObsolete() // so that one fsync serves all partitions of a topic that is restored
	return s.Sync()
}

// EraseObsolete erases the notes that no file needs any more. They would hide segments that an operator puts back.
func (s *StartNotes) EraseObsolete() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for key, slot := range s.used {
		if slot.log != nil && !slot.log.HasFilesBelow(slot.start) {
			_ = s.erase(key) // the next call tries again
		}
	}
}

// erase is called under mu.
func (s *StartNotes) erase(key format.LogID) error {
	err := s.clearSlot(s.used[key].index)
	if err == nil {
		delete(s.used, key)
	}
	return err
}

// clearSlot is called under mu.
func (s *StartNotes) clearSlot(index int) error {
	err := s.writeSlot(index, make([]byte, format.StartSlotSize))
	if err == nil {
		s.free = append(s.free, index)
	}
	return err
}

// writeSlot is called under mu. A fault of the disk takes the directory offline.
func (s *StartNotes) writeSlot(index int, slot []byte) error {
	if err := s.dir.Err(); err != nil {
		return err
	}
	if s.closed {
		return ErrClosed
	}
	if s.file == nil {
		file, err := s.fs.OpenOrCreate(s.name())
		if err != nil {
			return s.dir.Fail(err)
		}
		s.file = file
	}
	s.unsynced = true
	if err := vfs.WriteFull(s.file, slot, int64(index)*format.StartSlotSize); err != nil {
		return s.dir.Fail(err)
	}
	return nil
}

// Sync makes the notes durable. Its calls must not overlap.
func (s *StartNotes) Sync() error {
	s.mu.Lock()
	file, needed := s.file, s.unsynced && s.file != nil
	s.unsynced = false
	s.mu.Unlock()
	if !needed {
		return nil
	}
	err := file.Sync()
	if err == nil && !s.nameSynced {
		err = s.dir.FS.SyncDir(s.dir.Path)
		s.nameSynced = err == nil
	}
	if err == nil {
		return nil
	}
	s.mu.Lock()
	s.unsynced = true
	s.mu.Unlock()
	return s.dir.Fail(err)
}

func (s *StartNotes) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.file != nil && !s.closed {
		s.file.Close()
	}
	s.closed = true
}

// Remove ends the notes at a clean shutdown, when the checkpoint has all log starts. Otherwise they would apply to an older copy of
// the directory that an operator unpacks here. The caller syncs the directory.
func (s *StartNotes) Remove() error {
	s.Close()
	if err := s.dir.FS.Remove(s.name()); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

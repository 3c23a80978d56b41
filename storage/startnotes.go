package storage

import (
	"encoding/binary"
	"errors"
	"io/fs"
	"os"
	"path"
	"sync"

	"github.com/gregor-broker/gregor/storage/vfs"
)

// startNotesFile has the log starts of a log directory that its checkpoint may lack.
const startNotesFile = "gregor.log-starts"

const (
	// The file is an array of slots, which are overwritten in place and lie within one sector each. A slot has the topic id, the
	// partition (int32), the leader epoch (int32), the log start (int64), a hash of the boot id (uint32) and a CRC-32C of these.
	// The next byte is 1 if the note also counts after a reboot. Zeros follow.
	startSlotSize    = 64
	startNoteLength  = 36
	survivesRebootAt = startNoteLength + 4
)

// noteKey names a log in the files that all logs of a directory share.
type noteKey struct {
	topic     TopicID
	partition int32
}

// startNote says that the records below start were deleted, the last of them in epoch. A start of 0 says nothing.
type startNote struct {
	noteKey
	epoch          int32
	start          int64
	boot           uint32
	survivesReboot bool
}

// machineBoot is a hash of Linux's id for this boot of the machine. Other systems get the same value after each boot.
func machineBoot() uint32 {
	id, _ := os.ReadFile("/proc/sys/kernel/random/boot_id")
	return checksum(id)
}

// encode returns the slot of a note.
func (n startNote) encode() []byte {
	slot := make([]byte, startSlotSize)
	copy(slot, n.topic[:])
	binary.BigEndian.PutUint32(slot[16:], uint32(n.partition))
	binary.BigEndian.PutUint32(slot[20:], uint32(n.epoch))
	binary.BigEndian.PutUint64(slot[24:], uint64(n.start))
	binary.BigEndian.PutUint32(slot[32:], n.boot)
	binary.BigEndian.PutUint32(slot[startNoteLength:], checksum(slot[:startNoteLength]))
	if n.survivesReboot {
		slot[survivesRebootAt] = 1
	}
	return slot
}

// parseStartNotes returns a note for each slot. That of a free or damaged slot is zero.
func parseStartNotes(data []byte) []startNote {
	notes := make([]startNote, len(data)/startSlotSize)
	for i := range notes {
		slot := data[i*startSlotSize:]
		start := int64(binary.BigEndian.Uint64(slot[24:]))
		if start > 0 && binary.BigEndian.Uint32(slot[startNoteLength:]) == checksum(slot[:startNoteLength]) {
			key := noteKey{topic: TopicID(slot[:16]), partition: int32(binary.BigEndian.Uint32(slot[16:]))}
			notes[i] = startNote{key, int32(binary.BigEndian.Uint32(slot[20:])), start, binary.BigEndian.Uint32(slot[32:]), slot[survivesRebootAt] == 1}
		}
	}
	return notes
}

// A log start that lies within the log's files is noted in a file of the log directory, with one write. So the log start survives the
// end of the process, as an appended batch does. Log.SyncStart makes the notes durable before a purge is acknowledged.
//
// With write.caching, nobody waits for that, and a note hides none of a log's records after the machine has restarted. Kafka Streams
// deletes its input once it has committed its output, and a note that reached the disk before that output would let a power cut take both.
//
// A note has the leader epoch of the last deleted record, which serves two purposes:
//   - After a crash, a note counts only if the log has that record in that epoch. So an outdated note hides no other records.
//   - A power cut can take the records below a checkpointed log start. The log is then left empty with the note's start and epoch,
//     and an election compares it like a log whose records have expired. So the notes are synced before the checkpoint is written.

// startNotes is the file of one log directory. A note that finds no space is written before the next periodic checkpoint.
type startNotes struct {
	dir  openedDir
	fs   vfs.FS // does not wait for a free descriptor, because requests write notes
	boot uint32

	mu       sync.Mutex // never held over an fsync
	file     vfs.File   // nil while there is no space to create it
	closed   bool
	slots    int // how many the file has
	free     []int
	used     map[noteKey]usedSlot
	unsynced bool

	nameSynced bool // belongs to the caller of sync
}

// notedLog is a log with a note. Values are compared, so that a new log of the same name does not count on the note of an old log.
type notedLog interface {
	LogStartOffset() int64
	// HasFilesBelow says whether a crash may leave records below a log start. It is false once the log is deleted.
	HasFilesBelow(start int64) bool
}

// newStartNotes touches no file. files must not wait for a free descriptor.
func newStartNotes(dir openedDir, files vfs.FS) *startNotes {
	return &startNotes{dir: dir, fs: files, boot: machineBoot(), used: map[noteKey]usedSlot{}}
}

type usedSlot struct {
	index int
	log   notedLog // nil if the note may be that of an unmounted log
	start int64
}

func (s *startNotes) name() string { return path.Join(s.dir.path, startNotesFile) }

// open returns the slots that a crash has left, and keeps the file open so that no request needs a descriptor. It starts afresh if
// the file cannot be read, or has outlasted an older release's clean shutdown.
func (s *startNotes) open(cleanShutdown bool) (slots []startNote, err error) {
	data, err := readFile(s.dir.fs, s.name(), smallFileLimit)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		err = nil
	case err != nil || cleanShutdown:
		data, err = nil, errors.Join(err, removeDurably(s.dir.fs, s.name()))
	}
	if file, err := s.fs.OpenOrCreate(s.name()); err == nil { // otherwise the first note tries again
		s.file = file
	}
	return parseStartNotes(data), err
}

// resume takes over the slots that open has returned. A note that its log did not accept is erased durably, because the log
// may grow to match it. unmounted says that the directory has logs whose topic ids cannot be read.
func (s *startNotes) resume(slots []startNote, loaded map[noteKey]notedLog, unmounted bool) {
	s.mu.Lock()
	s.slots, s.unsynced = len(slots), len(slots) > 0
	erased := false
	for i, n := range slots {
		l := loaded[n.noteKey]
		_, repeated := s.used[n.noteKey]
		accepted := l != nil && n.start == l.LogStartOffset()
		mayBeUnmounted := l == nil && unmounted
		switch {
		case n.start == 0:
			s.free = append(s.free, i)
		case !repeated && (accepted || mayBeUnmounted):
			s.used[n.noteKey] = usedSlot{i, l, n.start}
		default:
			erased = s.clearSlot(i) == nil || erased
		}
	}
	s.mu.Unlock()
	if erased {
		_ = s.sync() // an error has taken the directory offline
	}
}

// note records a log start, before the log takes it. The calls for one log must not overlap.
func (s *startNotes) note(l notedLog, n startNote) {
	s.mu.Lock()
	defer s.mu.Unlock()
	slot, has := s.used[n.noteKey]
	switch {
	case has && slot.log == l && slot.start == n.start:
		return
	case has:
	case len(s.free) > 0:
		slot.index, s.free = s.free[len(s.free)-1], s.free[:len(s.free)-1]
	default:
		slot.index = s.slots
		s.slots++
	}
	if s.writeSlot(slot.index, n.encode()) == nil {
		s.used[n.noteKey] = usedSlot{slot.index, l, n.start}
	} else if !has {
		s.free = append(s.free, slot.index)
	}
}

// counts says whether a note from before the start still hides records.
func (s *startNotes) counts(n startNote) bool { return n.survivesReboot || n.boot == s.boot }

// has says whether a log has a note of that start or a later one.
func (s *startNotes) has(key noteKey, l notedLog, start int64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	slot := s.used[key]
	return slot.log == l && slot.start >= start
}

// lower durably erases the note of a log if that is above off. It counts as a call of sync.
func (s *startNotes) lower(key noteKey, off int64) (err error) {
	s.mu.Lock()
	above := s.used[key].start > off
	if above {
		err = s.erase(key)
	}
	s.mu.Unlock()
	if err != nil || !above {
		return err
	}
	s.eraseObsolete() // so that one fsync serves all partitions of a topic that is restored
	return s.sync()
}

// eraseObsolete erases the notes that no file needs any more. They would hide segments that an operator puts back.
func (s *startNotes) eraseObsolete() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for key, slot := range s.used {
		if slot.log != nil && !slot.log.HasFilesBelow(slot.start) {
			_ = s.erase(key) // the next call tries again
		}
	}
}

// erase is called under mu.
func (s *startNotes) erase(key noteKey) error {
	err := s.clearSlot(s.used[key].index)
	if err == nil {
		delete(s.used, key)
	}
	return err
}

// clearSlot is called under mu.
func (s *startNotes) clearSlot(index int) error {
	err := s.writeSlot(index, make([]byte, startSlotSize))
	if err == nil {
		s.free = append(s.free, index)
	}
	return err
}

// writeSlot is called under mu. A fault of the disk takes the directory offline.
func (s *startNotes) writeSlot(index int, slot []byte) error {
	if err := s.dir.err(); err != nil {
		return err
	}
	if s.closed {
		return errClosed
	}
	if s.file == nil {
		file, err := s.fs.OpenOrCreate(s.name())
		if err != nil {
			return s.dir.fail(err)
		}
		s.file = file
	}
	s.unsynced = true
	if err := writeFull(s.file, slot, int64(index)*startSlotSize); err != nil {
		return s.dir.fail(err)
	}
	return nil
}

// sync makes the notes durable. Its calls must not overlap.
func (s *startNotes) sync() error {
	s.mu.Lock()
	file, needed := s.file, s.unsynced && s.file != nil
	s.unsynced = false
	s.mu.Unlock()
	if !needed {
		return nil
	}
	err := file.Sync()
	if err == nil && !s.nameSynced {
		err = s.dir.fs.SyncDir(s.dir.path)
		s.nameSynced = err == nil
	}
	if err == nil {
		return nil
	}
	s.mu.Lock()
	s.unsynced = true
	s.mu.Unlock()
	return s.dir.fail(err)
}

func (s *startNotes) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.file != nil && !s.closed {
		s.file.Close()
	}
	s.closed = true
}

// remove ends the notes at a clean shutdown, when the checkpoint has all log starts. Otherwise they would apply to an older copy of
// the directory that an operator unpacks here. The caller syncs the directory.
func (s *startNotes) remove() error {
	s.close()
	if err := s.dir.fs.Remove(s.name()); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

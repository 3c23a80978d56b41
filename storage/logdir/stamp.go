package logdir

import (
	"errors"
	"io/fs"
	"path"
	"sync"

	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// StampFile is the stamp of one log directory. Its stamp is zero until it is read.
type StampFile struct {
	dir Dir
	// writing is held during a write. mu is never held during I/O, so that a stalled disk does not block readers.
	writing sync.Mutex
	mu      sync.Mutex
	slot    format.StampSlot
}

// Get returns the stamp that the disk has.
func (s *StampFile) Get() format.Stamp { return s.current().Stamp }

func (s *StampFile) current() format.StampSlot {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.slot
}

func (s *StampFile) set(slot format.StampSlot) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.slot = slot
}

// Read loads the stamp. A damaged file counts as a missing one.
func (s *StampFile) Read() error {
	data, err := format.ReadFile(s.dir.FS, s.name(), format.SmallFileLimit)
	if err != nil && !errors.Is(err, fs.ErrNotExist) && !format.IsCorrupt(err) {
		return err
	}
	s.set(format.ParseStamp(data))
	return nil
}

func (s *StampFile) name() string { return path.Join(s.dir.Path, format.StampFile) }

// Write changes the stamp durably.
func (s *StampFile) Write(change func(*format.Stamp)) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	if err := s.dir.Err(); err != nil {
		return err
	}
	old := s.current()
	next := format.StampSlot{Sequence: old.Sequence + 1, Stamp: old.Stamp}
	if change(&next.Stamp); next.Stamp == old.Stamp {
		return nil
	}
	var err error
	if old.Sequence == 0 {
		err = vfs.WriteFileAtomic(s.dir.FS, s.name(), next.EncodeFile())
	} else {
		err = s.overwrite(next)
	}
	if err != nil {
		return s.dir.Fail(err)
	}
	s.set(next)
	return nil
}

func (s *StampFile) overwrite(slot format.StampSlot) error {
	f, err := s.dir.FS.OpenOrCreate(s.name())
	if err != nil {
		return err
	}
	if err = vfs.WriteFull(f, slot.Encode(), slot.Position()); err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

func NewStampFile(dir Dir) *StampFile { return &StampFile{dir: dir} }

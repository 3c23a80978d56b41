package space

import (
	"errors"
	"path"
	"strings"
	"syscall"

	"github.com/gregor-broker/gregor/storage/vfs"
)

// spaceFS is the one place where a lack of space is noticed. An operation that finds no space makes its log directory full, and is
// repeated if the reserve file has made room. Otherwise its error is a *noSpaceError. Syncs are left alone: after a failed sync
// nobody knows what the disk holds, whatever the cause.
type spaceFS struct {
	vfs.FS
	dirs []*Dir
}

// WatchFS returns a file system that tells the directories of their writes.
func WatchFS(files vfs.FS, dirs []*Dir) vfs.FS { return &spaceFS{FS: files, dirs: dirs} }

// noSpaceError is the error of an operation that found no space, and that can be repeated later.
type noSpaceError struct{ error }

func (e *noSpaceError) Unwrap() error { return e.error }

// Lacking says that an operation has found no space, and can be repeated later.
func Lacking(err error) bool { return Cause(err) != nil }

// Cause returns the file system's own error if Lacking is true, and otherwise nil.
func Cause(err error) error {
	if e, ok := errors.AsType[*noSpaceError](err); ok {
		return e.error
	}
	return nil
}

// AsLacking returns an error for which Lacking is true.
func AsLacking(cause error) error { return &noSpaceError{cause} }

// of returns the innermost log directory that has a name, or nil.
func (f *spaceFS) of(name string) (in *Dir) {
	longest := 0
	for _, s := range f.dirs {
		dir := path.Clean(s.full.Dir)
		if rest, ok := strings.CutPrefix(name, dir); ok && (rest == "" || rest[0] == '/') && len(dir) > longest {
			in, longest = s, len(dir)
		}
	}
	if in == nil && len(f.dirs) == 1 {
		return f.dirs[0] // as with "." or "/"
	}
	return in
}

// try runs an operation that needs space. s may be nil.
func (s *Dir) try(op func() error) error {
	err := op()
	for s != nil && err != nil && vfs.NoSpace(err) {
		if !s.noteFailedWrite() {
			return &noSpaceError{err}
		}
		err = op()
	}
	return err
}

func (f *spaceFS) open(open func(string) (vfs.File, error), name string) (vfs.File, error) {
	file := &spaceFile{space: f.of(name)}
	err := file.space.try(func() (err error) {
		file.File, err = open(name)
		return err
	})
	if err != nil || file.space == nil {
		return file.File, err
	}
	return file, nil
}

func (f *spaceFS) Create(name string) (vfs.File, error) { return f.open(f.FS.Create, name) }

func (f *spaceFS) Open(name string) (vfs.File, error) { return f.open(f.FS.Open, name) }

func (f *spaceFS) OpenOrCreate(name string) (vfs.File, error) {
	return f.open(f.FS.OpenOrCreate, name)
}

func (f *spaceFS) MkdirAll(name string) error {
	return f.of(name).try(func() error { return f.FS.MkdirAll(name) })
}

func (f *spaceFS) MakeLogDir(name string) error {
	return f.of(name).try(func() error { return vfs.MakeLogDir(f.FS, name) })
}

func (f *spaceFS) Rename(oldName, newName string) error {
	return f.of(newName).try(func() error { return f.FS.Rename(oldName, newName) })
}

type spaceFile struct {
	vfs.File
	space *Dir
}

func (f *spaceFile) WriteDurably(p []byte, off int64) error {
	defer f.space.wrote(len(p))
	return f.space.try(func() error { return vfs.WriteDurably(f.File, p, off) })
}

func (f *spaceFile) WriteBack(off, n int64) error { return vfs.WriteBack(f.File, off, n) }

func (f *spaceFile) WriteAt(p []byte, off int64) (n int, err error) {
	err = f.space.try(func() (err error) {
		n, err = f.File.WriteAt(p, off)
		return err
	})
	f.space.wrote(n)
	return n, err
}

func (f *spaceFile) ReadUncachedAt(p []byte, off int64) (int, error) {
	return vfs.ReadUncachedAt(f.File, p, off)
}

// Preallocated blocks hold no records, so retention cannot free them. They therefore never make a directory full, and a directory
// that is full for another reason takes them back.

// Preallocate fails if it would leave less free space than a full directory needs in order to accept records again.
func (f *spaceFile) Preallocate(size int64) error {
	if s := f.space.last.Load(); s.Full || s.ReserveBytes > 0 && (s.FreeBytes-size)/2 < s.ReserveBytes {
		return syscall.ENOSPC
	}
	defer f.space.wrote(int(size))
	return f.File.Preallocate(size)
}

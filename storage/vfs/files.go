package vfs

import (
	"errors"
	"io"
	"io/fs"
	"path"
)

// TmpSuffix marks a file that will be renamed when it is complete.
const TmpSuffix = ".tmp"

// WriteFileAtomic replaces a small file so that a crash leaves the old or the new contents, never a mixture: temporary
// file, fsync, rename, fsync of the directory.
func WriteFileAtomic(fsys FS, name string, data []byte) error {
	tmp := name + TmpSuffix
	f, err := fsys.Create(tmp)
	if err != nil {
		return err
	}
	if err := WriteFull(f, data, 0); err != nil {
		f.Close()
		return err
	}
	if err := f.Sync(); err != nil {
		f.Close()
		return err
	}
	if err := f.Close(); err != nil {
		return err
	}
	return RenameDurably(fsys, tmp, name)
}

// RenameDurably renames a file or a directory within its directory. After an error nobody knows which name the disk has.
func RenameDurably(fsys FS, from, to string) error {
	if err := fsys.Rename(from, to); err != nil {
		return err
	}
	return fsys.SyncDir(path.Dir(to))
}

// RemoveDurably removes a file, which may be gone already.
func RemoveDurably(fsys FS, name string) error {
	if err := fsys.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return fsys.SyncDir(path.Dir(name))
}

// WriteFull writes all of p at off. A write that is short without an error is io.ErrShortWrite.
func WriteFull(f io.WriterAt, p []byte, off int64) error {
	n, err := f.WriteAt(p, off)
	if err == nil && n < len(p) {
		err = io.ErrShortWrite
	}
	return err
}

// ReadFull reads len(p) bytes at off; fewer is io.ErrUnexpectedEOF.
func ReadFull(f io.ReaderAt, p []byte, off int64) error {
	n, err := f.ReadAt(p, off)
	if n == len(p) {
		return nil
	}
	if err == nil || err == io.EOF {
		return io.ErrUnexpectedEOF
	}
	return err
}

func SyncPath(fsys FS, name string) error {
	f, err := fsys.Open(name)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

package storage

import (
	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// A log file may have a second name in a directory that is not ours: that of the Apache Kafka from which it was imported, or
// a backup of hard links. Its bytes must stay what they are there. Files are only ever removed, which takes one name away,
// and appended to, cut or overwritten with other bytes after unshare.

// shared says whether a segment's log file has more than one name.
func (l *Log) shared(s *segment) (bool, error) {
	in, err := l.fs.Stat(s.name(format.LogSuffix))
	return in.Links > 1, err
}

// unshare replaces a segment's log file, if that has another name, by a copy of its first size bytes. It tells whether it did.
// Whoever reads the old file goes on with it.
func (l *Log) unshare(s *segment, size int64) (bool, error) {
	if isShared, err := l.shared(s); err != nil || !isShared {
		return false, err
	}
	err := l.renewFile(s, size)
	return err == nil, err
}

// renewFile durably replaces a segment's log file by a copy of its first size bytes.
func (l *Log) renewFile(s *segment, size int64) error {
	if err := l.checkSpaceForCopy(size); err != nil {
		return err
	}
	from, err := s.borrow()
	if err != nil {
		return err
	}
	defer from.Release()
	tmp := s.name(format.LogSuffix) + format.TmpSuffix
	f, err := l.files.Create(tmp)
	if err != nil {
		return err
	}
	err = l.copyFile(f, from.File, size)
	if err == nil {
		err = f.Sync()
	}
	if cerr := f.Close(); err == nil {
		err = cerr
	}
	if err != nil {
		_ = l.fs.Remove(tmp) // it may hold the last free bytes; otherwise the next start removes it
		return err
	}
	if err := vfs.RenameDurably(l.fs, tmp, s.name(format.LogSuffix)); err != nil {
		return err
	}
	s.closeFile()
	return nil
}

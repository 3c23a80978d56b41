package storage

import (
	"path"

	"github.com/gregor-broker/gregor/storage/vfs"
)

// A file grows by doubling, within these steps. So a quiet directory has a small journal, and no round waits for many zeros.
const (
	leastJournalGrowth = 64 << 10
	mostJournalGrowth  = 1 << 20
)

// JournalFiles are the names of the journal's files in a log directory.
var JournalFiles = [2]string{"gregor.journal.0", "gregor.journal.1"}

func journalPaths(dir string) [2]string {
	return [2]string{path.Join(dir, JournalFiles[0]), path.Join(dir, JournalFiles[1])}
}

// journalFile is one of the two files of a journal. It is filled with zeros ahead of the rounds, and used again and again: the fsync of
// blocks that exist already is one disk write, whereas a file that grows, or is only preallocated, also needs the file system's journal.
type journalFile struct {
	name   string
	file   vfs.File // nil until the first round
	header journalHeader
	// end is where the next round begins, or 0 if the file is not in use. Only zeros lie between used and size.
	end, used, size int64

	logs      map[noteKey]journaledLog
	releasing bool
}

func (f *journalFile) create(files vfs.FS) error {
	file, err := files.Create(f.name)
	if err != nil {
		return err
	}
	if err := files.SyncDir(path.Dir(f.name)); err != nil {
		file.Close()
		return err
	}
	f.file = file
	return nil
}

// append writes whole pages durably.
func (f *journalFile) append(pages []byte) error {
	end := f.end + int64(len(pages))
	if end > f.size {
		size := min(end+min(max(f.size, leastJournalGrowth), mostJournalGrowth), mostJournalFileBytes)
		if err := f.writeZeros(f.size, size); err != nil {
			return err
		}
		f.size = size
	}
	f.used = max(f.used, end)
	if err := writeFull(f.file, pages, f.end); err != nil {
		return err
	}
	if err := f.file.Sync(); err != nil {
		return err
	}
	f.end = end
	return nil
}

// writeZeros writes page by page. A larger write gets a larger unit of the page cache, and each round would write back all of that unit.
func (f *journalFile) writeZeros(from, to int64) error {
	for pos := from; pos < to; pos += journalPage {
		if err := writeFull(f.file, zeroPage[:], pos); err != nil {
			return err
		}
	}
	return nil
}

// invalidate takes the file out of use, and erases it from a position on. The first page goes first and by itself, because a replay of
// only some rounds could miss a truncation.
func (f *journalFile) invalidate(eraseFrom int64) error {
	if err := f.erase(0, min(journalPage, f.used)); err != nil {
		return err
	}
	if err := f.erase(max(eraseFrom, journalPage), f.used); err != nil {
		return err
	}
	f.used = min(f.used, eraseFrom)
	return nil
}

func (f *journalFile) erase(from, to int64) error {
	if from >= to {
		return nil
	}
	if err := f.writeZeros(from, to); err != nil {
		return err
	}
	return f.file.Sync()
}

func (f *journalFile) close() {
	if f.file != nil {
		f.file.Close()
		f.file = nil
	}
}

package journal

import (
	"errors"
	"io/fs"
	"path"
	"sync"

	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/space"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// A file grows by doubling, within these steps. So a quiet directory has a small journal, and no round waits for many zeros.
const (
	leastGrowth = 64 << 10
	mostGrowth  = 1 << 20
)

// Files are the names of the journal's files in a log directory.
var Files = [2]string{"gregor.journal.a", "gregor.journal.b"}

func filePaths(dir string) [2]string {
	return [2]string{path.Join(dir, Files[0]), path.Join(dir, Files[1])}
}

// erasePiece is small, because the next round waits in the disk's queue behind it.
const erasePiece = 512 << 10

var zeros = sync.OnceValue(func() []byte { return vfs.Pages(erasePiece)[:erasePiece] })

// journalFile is one of the two files of a journal. It is filled with zeros ahead of the rounds, and used again and again: a durable write
// to blocks that exist already is one disk write, whereas a file that grows, or is only preallocated, also needs the file system's journal.
type journalFile struct {
	name   string
	file   vfs.File // nil until it is written
	header fileHeader
	// end is where the next round begins, or 0 if the file is not in use. Only zeros lie between used and size.
	end, used, size int64
	// reusable says that the start has found the file with whole pages, and that no copy of the directory shares it through a link.
	reusable bool

	logs      map[format.LogID]journaledLog
	releasing bool
}

// find notes the file that an earlier process has left.
func (f *journalFile) find(files vfs.FS, erased bool) error {
	info, err := files.Stat(f.name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if f.size = info.Size; !erased {
		f.used = f.size
	}
	f.reusable = info.Links <= 1 && !info.Link && f.size%page == 0
	return err
}

// invalidateFound is invalidate for a file that has been replayed.
func (f *journalFile) invalidateFound(files vfs.FS) error {
	if f.reusable {
		if err := f.invalidate(files); !space.Lacking(err) {
			return err
		}
	}
	return f.remove(files)
}

func (f *journalFile) open(files vfs.FS) error {
	if f.file != nil {
		return nil
	}
	file, err := files.OpenOrCreate(f.name)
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

// zerosAhead returns how many zeros have to follow the next round, so that the file grows by a whole step, but not beyond a limit. A long
// round is a step by itself. So a disk that is short of bandwidth, where rounds become long, gets no zeros.
func (f *journalFile) zerosAhead(round int, limit int64) int {
	end := f.end + int64(round)
	if end <= f.size {
		return 0
	}
	return int(max(min(f.size+min(max(f.size, leastGrowth), mostGrowth), limit)-end, 0))
}

// append durably writes a round of some size, and the zeros that follow it.
func (f *journalFile) append(pages []byte, round int) error {
	end := f.end + int64(round)
	f.used = max(f.used, end) // a write that fails may leave a part
	if err := vfs.WriteDurably(f.file, pages, f.end); err != nil {
		return err
	}
	f.end, f.size = end, max(f.size, f.end+int64(len(pages)))
	return nil
}

// invalidate takes the file out of use. The first page is erased first and by itself, because a replay of only some rounds could miss a
// truncation.
func (f *journalFile) invalidate(files vfs.FS) error {
	if f.used == 0 {
		return nil
	}
	return f.writeZeros(files, 0, page)
}

// erase overwrites an invalidated file with zeros, from its end down to a position, until stop returns true.
func (f *journalFile) erase(files vfs.FS, downTo int64, stop func() bool) error {
	for f.used > downTo && !stop() {
		from := max(f.used-erasePiece, downTo)
		if err := f.writeZeros(files, from, f.used); err != nil {
			return err
		}
		f.used = from
	}
	return nil
}

func (f *journalFile) writeZeros(files vfs.FS, from, to int64) error {
	if err := f.open(files); err != nil {
		return err
	}
	return vfs.WriteDurably(f.file, zeros()[:to-from], from)
}

// remove needs no space, which an overwrite does on file systems that copy on write.
func (f *journalFile) remove(files vfs.FS) error {
	f.close()
	if _, err := files.Stat(f.name); !errors.Is(err, fs.ErrNotExist) || errors.Is(err, vfs.ErrBrokenLink) || f.size+f.used > 0 {
		if err := vfs.RemoveDurably(files, f.name); err != nil {
			return err
		}
	}
	f.used, f.size = 0, 0
	return nil
}

func (f *journalFile) close() {
	if f.file != nil {
		f.file.Close()
		f.file = nil
	}
}

package vfs

import (
	"path"
	"slices"
	"strings"
	"sync/atomic"
)

// Each call into a file system takes a thread until it returns, and a process that has no threads left ends. When a disk
// stands still, as network volumes do for seconds, all who read and write are in such a call. So only so many are at a time:
// the others wait without a thread.
const (
	// mostReads leaves room for what is in memory beside what a slow disk has to find.
	mostReads = 256
	// mostWrites is for writes to files, which hardly ever wait for the disk, and again for all other changes, which do.
	mostWrites = 64
)

// Bounded wraps inner, and limits the number of concurrent calls in each of the directories. The limits are
// separate, so a slow disk does not delay the calls to another disk.
func Bounded(inner FS, dirs []string) FS {
	b := &bounded{FS: inner}
	for _, dir := range dirs {
		b.disks = append(b.disks, newDisk(path.Clean(dir)))
	}
	// The innermost comes first, and last what is in none of them.
	slices.SortFunc(b.disks, func(x, y *disk) int { return len(y.dir) - len(x.dir) })
	b.disks = append(b.disks, newDisk(""))
	return b
}

// disk is what a directory is taken to be on.
type disk struct {
	dir                    string
	reads, writes, changes *Gate
}

func newDisk(dir string) *disk {
	return &disk{dir: dir, reads: newGate(mostReads), writes: newGate(mostWrites), changes: newGate(mostWrites)}
}

// Gate admits a limited number of callers at a time, and admits waiting callers in order of arrival. A nil Gate admits
// every caller.
type Gate struct {
	most int64
	// n counts those who are in and those who wait.
	n atomic.Int64
	// places has one for each caller that left while others waited.
	places chan struct{}
}

func newGate(most int64) *Gate { return &Gate{most: most, places: make(chan struct{}, most)} }

// Enter waits until the Gate admits the caller. An admitted caller must not wait for callers that are still
// waiting.
func (g *Gate) Enter() {
	if g != nil && g.n.Add(1) > g.most {
		<-g.places
	}
}

// Leave lets the Gate admit the next caller.
func (g *Gate) Leave() {
	if g != nil && g.n.Add(-1) >= g.most {
		g.places <- struct{}{}
	}
}

// Reads returns the Gate that limits the reads from a file, for callers that read through its descriptor. It
// returns nil if the reads are not limited.
func Reads(f File) *Gate {
	if b, ok := f.(*boundedFile); ok {
		return b.disk.reads
	}
	return nil
}

type bounded struct {
	FS    // Lock and Usage are rare
	disks []*disk
}

// of returns the disk of a file or directory.
func (b *bounded) of(name string) *disk {
	for _, d := range b.disks {
		if rest, ok := strings.CutPrefix(name, d.dir); ok && (rest == "" || rest[0] == '/' || d.dir == "") {
			return d
		}
	}
	return nil // the last has everything
}

func (d *disk) open(g *Gate, open func(string) (File, error), name string) (File, error) {
	g.Enter()
	defer g.Leave()
	f, err := open(name)
	if err != nil {
		return nil, err
	}
	return &boundedFile{f, d}, nil
}

func (b *bounded) Create(name string) (File, error) {
	d := b.of(name)
	return d.open(d.changes, b.FS.Create, name)
}

func (b *bounded) Open(name string) (File, error) {
	d := b.of(name)
	return d.open(d.reads, b.FS.Open, name)
}

func (b *bounded) OpenOrCreate(name string) (File, error) {
	d := b.of(name)
	return d.open(d.changes, b.FS.OpenOrCreate, name)
}

// within calls f with an argument while the caller is in.
func within[A any](g *Gate, f func(A) error, a A) error {
	g.Enter()
	defer g.Leave()
	return f(a)
}

func (b *bounded) Remove(name string) error { return within(b.of(name).changes, b.FS.Remove, name) }
func (b *bounded) RemoveAll(name string) error {
	return within(b.of(name).changes, b.FS.RemoveAll, name)
}

func (b *bounded) MkdirAll(name string) error { return within(b.of(name).changes, b.FS.MkdirAll, name) }

func (b *bounded) MakeLogDir(name string) error {
	return within(b.of(name).changes, func(name string) error { return MakeLogDir(b.FS, name) }, name)
}

func (b *bounded) SyncDir(dir string) error { return within(b.of(dir).changes, b.FS.SyncDir, dir) }

func (b *bounded) Rename(oldName, newName string) error {
	return within(b.of(newName).changes, func(name string) error { return b.FS.Rename(oldName, name) }, newName)
}

func (b *bounded) List(dir string) ([]Info, error) {
	g := b.of(dir).reads
	g.Enter()
	defer g.Leave()
	return b.FS.List(dir)
}

func (b *bounded) Stat(name string) (Info, error) {
	g := b.of(name).reads
	g.Enter()
	defer g.Leave()
	return b.FS.Stat(name)
}

type boundedFile struct {
	File
	disk *disk
}

func (f *boundedFile) ReadAt(p []byte, off int64) (int, error) {
	f.disk.reads.Enter()
	defer f.disk.reads.Leave()
	return f.File.ReadAt(p, off)
}

func (f *boundedFile) WriteAt(p []byte, off int64) (int, error) {
	f.disk.writes.Enter()
	defer f.disk.writes.Leave()
	return f.File.WriteAt(p, off)
}

func (f *boundedFile) Size() (int64, error) {
	f.disk.reads.Enter()
	defer f.disk.reads.Leave()
	return f.File.Size()
}

func (f *boundedFile) Truncate(size int64) error {
	return within(f.disk.changes, f.File.Truncate, size)
}

func (f *boundedFile) Preallocate(size int64) error {
	return within(f.disk.changes, f.File.Preallocate, size)
}

func (f *boundedFile) Sync() error {
	f.disk.changes.Enter()
	defer f.disk.changes.Leave()
	return f.File.Sync()
}

func (f *boundedFile) Close() error {
	f.disk.changes.Enter()
	defer f.disk.changes.Leave()
	return f.File.Close()
}

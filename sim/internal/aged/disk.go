package main

import (
	"io"
	"sync/atomic"

	"github.com/gregor-broker/gregor/storage/vfs"
)

// countingDisk is the real file system without syncs, which only cost time here, and without locks, so that a broker can be
// abandoned as if it was killed.
type countingDisk struct {
	vfs.OS
	bytes atomic.Int64
}

func (d *countingDisk) counted(f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return countedFile{f, &d.bytes}, nil
}

func (d *countingDisk) Create(name string) (vfs.File, error) { return d.counted(d.OS.Create(name)) }

func (d *countingDisk) Open(name string) (vfs.File, error) { return d.counted(d.OS.Open(name)) }

func (d *countingDisk) OpenOrCreate(name string) (vfs.File, error) {
	return d.counted(d.OS.OpenOrCreate(name))
}

func (*countingDisk) SyncDir(string) error { return nil }

func (*countingDisk) Lock(string) (io.Closer, error) { return io.NopCloser(nil), nil }

type countedFile struct {
	vfs.File
	bytes *atomic.Int64
}

func (f countedFile) ReadAt(p []byte, off int64) (int, error) {
	f.bytes.Add(int64(len(p)))
	return f.File.ReadAt(p, off)
}

func (f countedFile) WriteAt(p []byte, off int64) (int, error) {
	f.bytes.Add(int64(len(p)))
	return f.File.WriteAt(p, off)
}

func (countedFile) Sync() error { return nil }

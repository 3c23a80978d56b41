package vfs

// ReadUncachedAt is File.ReadAt past the page cache: it returns what the disk holds, after the writes that are still due. After a failed
// write-back, Linux marks the unwritten pages as clean. ReadAt still sees them, also in the next process, and the next Sync succeeds without
// writing them. They cannot be evicted either, while a socket has them from sendfile.
//
// The read may come from the page cache all the same, and does not say so: on other operating systems, in a file system without direct I/O,
// and for a small file in btrfs.
//
// Nobody else may use the File during the call. A File that wraps another File must pass the call on, in a method of this name.
func ReadUncachedAt(f File, p []byte, off int64) (int, error) {
	if direct, ok := f.(interface {
		ReadUncachedAt(p []byte, off int64) (int, error)
	}); ok {
		return direct.ReadUncachedAt(p, off)
	}
	return f.ReadAt(p, off)
}

func (f *boundedFile) ReadUncachedAt(p []byte, off int64) (int, error) {
	f.disk.reads.Enter()
	defer f.disk.reads.Leave()
	return ReadUncachedAt(f.File, p, off)
}

func (f *faultyFile) ReadUncachedAt(p []byte, off int64) (int, error) {
	if err := f.fs.err(OpRead, f.Name()); err != nil {
		return 0, err
	}
	return ReadUncachedAt(f.File, p, off)
}

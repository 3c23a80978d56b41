package storage

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"path"
	"syscall"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/space"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// After a failed write-back, the page cache has data that the disk lacks, and that no fsync will write. Recovery must not take that data for
// durable, and needs two means, because each fails in one file system:
//
//   - It reads past the page cache, and cuts the log where the disk's data ends. btrfs serves that read of a small file from the page cache.
//   - It writes again what it has read. In ext4, that write never reaches blocks whose first write has failed, unless a cut has freed them.

// diskReader is a file whose reads bypass the page cache. In some versions of Linux, ext4 fails such a read of blocks whose write has
// failed, until the next mount. A cut there could lose records for a passing error. So the page cache serves that read, if it still can, and
// the caller must replace the file.
type diskReader struct {
	vfs.File
	failed bool
}

func (r *diskReader) ReadAt(p []byte, off int64) (int, error) {
	n, err := vfs.ReadUncachedAt(r.File, p, off)
	if errors.Is(err, syscall.EIO) {
		r.failed = true
		return r.File.ReadAt(p, off)
	}
	return n, err
}

// rewriteChunk is how much a tailRewriter writes at once.
const rewriteChunk = 256 << 10

// tailRewriter writes consecutive batches of a segment again, in their place, and leaves the fsync to the log's next flush. It writes the
// bytes that recovery has checked, because a page may be evicted at any time. So no byte changes, also for a hard link or in a torn write.
type tailRewriter struct {
	log  *Log
	file vfs.File
	size int64 // of file
	pos  int64 // of the next write
	out  *bufio.Writer
}

func (r *tailRewriter) add(b protocol.Batch, pos int64) {
	if r.out == nil {
		r.pos, r.out = pos, bufio.NewWriterSize(r, int(min(rewriteChunk, r.size-pos)))
	}
	_, _ = r.out.Write(b) // finish returns the error
}

// Write serves out. In a file system that copies on write, it must not take the space that the rest of the start needs.
func (r *tailRewriter) Write(p []byte) (int, error) {
	if err := r.log.checkSpaceForCopy(int64(len(p))); err != nil {
		return 0, err
	}
	if err := vfs.WriteFull(r.file, p, r.pos); err != nil {
		return 0, err
	}
	r.pos += int64(len(p))
	return len(p), nil
}

// finish writes the last batches. A full disk does not end the start, because only a running broker can delete records.
func (r *tailRewriter) finish() error {
	if r.out == nil {
		return nil
	}
	err := r.out.Flush()
	if space.Lacking(err) {
		r.log.log.Warn().Err(err).Stringer("log", r.log.tp).
			Msg("recovery has no space to write the log's tail again; after a failed fsync, the disk may lack the newest records")
		return nil
	}
	return err
}

// restoreLostID replaces the file of the topic id if only the page cache has the id. syncID writes in place, which is not enough for ext4.
func (l *Log) restoreLostID() error {
	name, text := path.Join(l.path, format.PartitionMetaFile), format.EncodePartitionMeta(l.ID())
	f, err := l.fs.Open(name)
	if err != nil {
		return err
	}
	onDisk, cached := make([]byte, len(text)), make([]byte, len(text))
	disk := diskReader{File: f}
	_, diskErr := disk.ReadAt(onDisk, 0)
	_, cacheErr := f.ReadAt(cached, 0)
	for _, err := range []error{f.Close(), diskErr, cacheErr} {
		if err != nil && !errors.Is(err, io.EOF) { // an operator may have written a shorter file
			return err
		}
	}
	if !disk.failed && bytes.Equal(onDisk, cached) {
		return nil
	}
	return vfs.WriteFileAtomic(l.fs, name, text)
}

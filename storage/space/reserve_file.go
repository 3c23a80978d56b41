package space

import (
	"path"
	"sync/atomic"

	"github.com/gregor-broker/gregor/storage/vfs"
)

const (
	reserveFileName = ".reserve"
	mostReserveFile = 32 << 20
	// farFromFull is the free space above which a directory needs no reserve file yet.
	farFromFull = 512 << 30
)

// reserveFile holds a part of a directory's reserve as allocated blocks, which other programs on the volume cannot take. The
// running broker releases the first half when the volume is nearly exhausted. The second half is kept for the next start. Errors
// are ignored: without the file the directory is only less well protected.
type reserveFile struct {
	fs      vfs.FS
	dir     string
	bytes   int64
	half    int64        // of the size that the file should have
	running *atomic.Bool // the broker has started
}

func halfReserveFile(reserve int64) int64 { return min(reserve/4*3, mostReserveFile) / 2 }

// ReleaseReserves deletes the reserve file of each log directory whose volume is nearly exhausted, so that the broker can start.
// The caller holds the directories' locks, and calls it before anything else is written to the volumes.
func ReleaseReserves(files vfs.FS, dirs []string) {
	for _, dir := range dirs {
		if _, usable, err := files.Usage(dir); err == nil && usable < mostReserveFile/2 {
			_ = files.Remove(path.Join(dir, reserveFileName)) // there may be none
		}
	}
}

// find notes the file that an earlier process left.
func (r *reserveFile) find() {
	r.bytes = 0
	if info, err := r.fs.Stat(path.Join(r.dir, reserveFileName)); err == nil {
		r.bytes = info.Size
	}
}

// release gives blocks back to the volume, and reports whether there were any to give.
func (r *reserveFile) release() bool {
	before := r.bytes
	if r.running.Load() {
		r.resize(min(r.bytes, r.half))
	} else {
		r.resize(0)
	}
	return r.bytes < before
}

// adapt gives the file the size that leaves at least half of its full size free on the volume. The embedded etcd needs that
// space, and cannot ask for it.
func (r *reserveFile) adapt(space *Usage) {
	r.half = halfReserveFile(space.ReserveBytes)
	switch {
	case space.FreeBytes > farFromFull:
		r.resize(min(r.bytes, 2*r.half))
	case !space.Full && space.FreeBytes >= 3*r.half:
		r.resize(2 * r.half)
	case space.FreeBytes >= 3*r.half && r.bytes > r.half:
		r.resize(min(r.bytes, 2*r.half))
	case r.running.Load() && space.FreeBytes >= 2*r.half:
		r.resize(r.half)
	default:
		r.resize(min(r.bytes, r.half))
	}
}

func (r *reserveFile) resize(size int64) {
	if size == r.bytes {
		return
	}
	defer r.find()
	name := path.Join(r.dir, reserveFileName)
	if size == 0 {
		_ = r.fs.Remove(name)
		return
	}
	f, err := r.fs.OpenOrCreate(name)
	if err != nil {
		return
	}
	defer f.Close()
	if size < r.bytes || f.Preallocate(size) != nil {
		_ = f.Truncate(min(size, r.bytes)) // a failed allocation may have taken some blocks
	}
}

package logfile

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/gregor-broker/gregor/storage/vfs"
)

// ErrGone says that a segment was deleted or replaced between finding it and opening it: look again.
var ErrGone = errors.New("storage: segment is gone")

// Handle is an open log file shared by a segment and the slices read from it. The last one to let go closes it, so a file
// is never closed under a sendfile in flight, and a file that was removed keeps its blocks until then.
type Handle struct {
	File vfs.File
	refs atomic.Int32

	mu sync.Mutex // innermost
	// sliceEnds has the end position of each user that is a Slice. Other users may read anywhere.
	sliceEnds []int64

	syncing sync.Mutex
	syncErr error
}

// Retain counts one more user, who must call Release.
func (h *Handle) Retain() { h.refs.Add(1) }

// Release lets go once. Closing reports no error worth having: what had to be durable was synced before.
func (h *Handle) Release() {
	if h.refs.Add(-1) == 0 {
		h.File.Close()
	}
}

// Sync fails for good once it has failed. Linux reports a failed write-back to one fsync of a descriptor, and another fsync that ran at
// the same time would succeed.
func (h *Handle) Sync() error { return h.unlessFailed(vfs.File.Sync) }

// WriteBack is vfs.WriteBack, whose error is that of a sync.
func (h *Handle) WriteBack(off, n int64) error {
	return h.unlessFailed(func(f vfs.File) error { return vfs.WriteBack(f, off, n) })
}

func (h *Handle) unlessFailed(write func(vfs.File) error) error {
	h.syncing.Lock()
	defer h.syncing.Unlock()
	if h.syncErr == nil {
		h.syncErr = write(h.File)
	}
	return h.syncErr
}

// LimitToSlice says that the caller reads only below a position, until it calls ReleaseSlice.
func (h *Handle) LimitToSlice(end int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.sliceEnds = append(h.sliceEnds, end)
}

func (h *Handle) ReleaseSlice(end int64) {
	h.mu.Lock()
	if i, last := slices.Index(h.sliceEnds, end), len(h.sliceEnds)-1; i >= 0 {
		h.sliceEnds[i] = h.sliceEnds[last]
		h.sliceEnds = h.sliceEnds[:last]
	}
	unused := h.refs.Add(-1) == 0 // under mu, so that UsersBeyond sees both changes or none
	h.mu.Unlock()
	if unused {
		h.File.Close()
	}
}

// UsersBeyond counts the users that may read at a position or later. The segment is one of them.
func (h *Handle) UsersBeyond(pos int64) int32 {
	h.mu.Lock()
	defer h.mu.Unlock()
	users := h.refs.Load()
	for _, end := range h.sliceEnds {
		if end <= pos {
			users--
		}
	}
	return users
}

func NewHandle(f vfs.File) *Handle {
	h := &Handle{File: f}
	h.refs.Store(1)
	return h
}

package storage

import (
	"container/list"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/gregor-broker/gregor/storage/vfs"
)

// handle is an open log file shared by a segment and the slices read from it. The last one to let go closes it, so a file
// is never closed under a sendfile in flight, and a file that was removed keeps its blocks until then.
type handle struct {
	file vfs.File
	refs atomic.Int32

	mu sync.Mutex // innermost
	// sliceEnds has the end position of each user that is a Slice. Other users may read anywhere.
	sliceEnds []int64

	syncing sync.Mutex
	syncErr error
}

func newHandle(f vfs.File) *handle {
	h := &handle{file: f}
	h.refs.Store(1)
	return h
}

// retain counts one more user, who must call release.
func (h *handle) retain() { h.refs.Add(1) }

// release lets go once. Closing reports no error worth having: what had to be durable was synced before.
func (h *handle) release() {
	if h.refs.Add(-1) == 0 {
		h.file.Close()
	}
}

// sync fails for good once it has failed. Linux reports a failed write-back to one fsync of a descriptor, and another fsync that ran at
// the same time would succeed.
func (h *handle) sync() error { return h.unlessFailed(vfs.File.Sync) }

// writeBack is vfs.WriteBack, whose error is that of a sync.
func (h *handle) writeBack(off, n int64) error {
	return h.unlessFailed(func(f vfs.File) error { return vfs.WriteBack(f, off, n) })
}

func (h *handle) unlessFailed(write func(vfs.File) error) error {
	h.syncing.Lock()
	defer h.syncing.Unlock()
	if h.syncErr == nil {
		h.syncErr = write(h.file)
	}
	return h.syncErr
}

// limitToSlice says that the caller reads only below a position, until it calls releaseSlice.
func (h *handle) limitToSlice(end int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.sliceEnds = append(h.sliceEnds, end)
}

func (h *handle) releaseSlice(end int64) {
	h.mu.Lock()
	if i, last := slices.Index(h.sliceEnds, end), len(h.sliceEnds)-1; i >= 0 {
		h.sliceEnds[i] = h.sliceEnds[last]
		h.sliceEnds = h.sliceEnds[:last]
	}
	unused := h.refs.Add(-1) == 0 // under mu, so that usersBeyond sees both changes or none
	h.mu.Unlock()
	if unused {
		h.file.Close()
	}
}

// usersBeyond counts the users that may read at a position or later. The segment is one of them.
func (h *handle) usersBeyond(pos int64) int32 {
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

// segmentCache bounds the descriptors that segments hold: the log file of a sealed segment, and the offset index of any segment. It
// closes those that were used longest ago. It closes no log file that is not yet flushed: a descriptor that is closed between write and
// fsync can lose the error of the write-back.
//
// Lock order: segmentCache.mu is taken with no other lock held; closing victims happens after it is released.
type segmentCache struct {
	maxOpen int

	mu    sync.Mutex
	order list.List // of *segment; front: used last
}

const defaultOpenSegments = 1024

// openSegments is how many sealed segments may be open where the process may have limit descriptors (0: not known). Most of
// them belong to connections, and each log that is written to needs one.
func openSegments(limit uint64) int {
	if limit == 0 {
		return defaultOpenSegments
	}
	return int(min(max(limit/16, 16), defaultOpenSegments))
}

// use notes that a segment was used and closes those that are too many.
func (c *segmentCache) use(s *segment) {
	c.mu.Lock()
	if s.cacheElem != nil {
		c.order.MoveToFront(s.cacheElem)
	} else {
		s.cacheElem = c.order.PushFront(s)
	}
	var victims []*segment
	for c.order.Len() > c.maxOpen {
		v := c.order.Back().Value.(*segment)
		c.removeLocked(v)
		victims = append(victims, v)
	}
	c.mu.Unlock()
	for _, v := range victims {
		v.evict()
	}
}

// forget takes a segment out without closing it.
func (c *segmentCache) forget(s *segment) {
	c.mu.Lock()
	if s.cacheElem != nil {
		c.removeLocked(s)
	}
	c.mu.Unlock()
}

func (c *segmentCache) removeLocked(s *segment) {
	c.order.Remove(s.cacheElem)
	s.cacheElem = nil
}

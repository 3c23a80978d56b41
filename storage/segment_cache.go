package storage

import (
	"container/list"
	"sync"
)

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

package broker

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
)

// errMemory closes the connection of a request that there will never be enough
// memory for.
var errMemory = errors.New("request needs more memory than all requests together may take; see queued.max.request.bytes")

// memory is the budget of bytes that requests and their answers may take at a time, and
// the pool of the buffers that they are read into and
// written from.
type memory struct {
	bufferPool
	caches []bufferCache // one for each stripe

	// budget guards the queues and the overdrafts of the shares. A claim that fits while no request
	// waits does not need it.
	budget sync.Mutex
	// clients is what requests of clients take from. nodes is for the other nodes of
	// the cluster: what clients wait for must not wait for clients. parked is for
	// requests that wait for other clients, as members of a group do for the last of
	// them: it is never waited for. strangers is for those who have still to prove who
	// they are, who must not hold up anybody else.
	clients, nodes, parked, strangers share
	// polls adds no memory. It counts the claims of long polls a second time, so that they hold
	// only a part of clients: the records that they wait for need the rest. It is never waited for.
	polls share
	// deferred is for the requests in pipelines. It is never waited for: without room, a request is not deferred.
	deferred share
}

// share is a part of the budget.
type share struct {
	limit int64
	used  atomic.Int64
	// queued is len(waiting). A request joins the queue before it reads used, and memory is given
	// back before queued is read. So either the request sees the memory, or the request is woken.
	queued atomic.Int64
	// most is the largest claim, limit or more. One that is larger than the share overdraws it.
	most int64
	// overdrawn is set while one claim exceeds the share. Requests that hold a part of
	// what they need and wait for more would wait for each other; the one that may
	// overdraw finishes and makes room.
	overdrawn bool
	waiting   []chan struct{} // first in, first served
}

// claim is what one request holds of a share. The zero value holds nothing.
type claim struct {
	share     *share
	n         int64
	overdraft bool
}

// strangerMemory is the least that strangers share: a few of the largest frames that
// they may send.
const strangerMemory = 4 << 20

// newMemory returns a budget with limit for clients, a sixth of that for nodes, a third for
// what is parked, an eighth for deferred requests, and little for strangers. One request of a node may have half as much as
// all clients: a follower names all partitions in one, and would ask for the same again.
func newMemory(limit int64) *memory {
	strangers := max(limit/64, strangerMemory)
	keep, caches := min(keepBytes, limit/4), int64(stripes())
	perCache := min(cacheBytes, keep/4/caches)
	m := &memory{
		bufferPool: newBufferPool(keep - caches*perCache), caches: make([]bufferCache, caches),
		clients: share{limit: limit, most: limit}, nodes: share{limit: limit / 6, most: limit / 2},
		parked: share{limit: limit / 3, most: limit / 3}, strangers: share{limit: strangers, most: strangers},
		polls: share{limit: limit / 2}, deferred: share{limit: limit / 8},
	}
	for i := range m.caches {
		m.caches[i].pool, m.caches[i].keep = &m.bufferPool, perCache
	}
	return m
}

// grow adds n bytes to a claim, which takes from share if it holds nothing yet. It waits
// while the share is spent, and fails at once if the claim became larger than it may.
func (m *memory) grow(ctx context.Context, c *claim, from *share, n int64) error {
	if c.n == 0 {
		c.share = from
	}
	s := c.share
	if c.n+n > s.most {
		return errMemory
	}
	if s.queued.Load() == 0 && s.reserve(n) {
		c.n += n
		return nil
	}
	m.budget.Lock()
	defer m.budget.Unlock()
	if (c.n > 0 || len(s.waiting) == 0) && s.grant(c, n) {
		return nil
	}
	turn := make(chan struct{}, 1)
	if c.n > 0 { // finish what has begun before admitting more
		s.waiting = append([]chan struct{}{turn}, s.waiting...)
	} else {
		s.waiting = append(s.waiting, turn)
	}
	s.queued.Add(1)
	defer s.leave(turn)
	s.wake()
	for {
		m.budget.Unlock()
		var err error
		select {
		case <-turn:
		case <-ctx.Done():
			err = ctx.Err()
		}
		m.budget.Lock()
		if err != nil {
			return err
		}
		if s.grant(c, n) {
			return nil
		}
	}
}

// reserve counts n more bytes as used if they are within the limit.
func (s *share) reserve(n int64) bool {
	for used := s.used.Load(); used+n <= s.limit; used = s.used.Load() {
		if s.used.CompareAndSwap(used, used+n) {
			return true
		}
	}
	return false
}

// grant adds n bytes to a claim if the share allows it. The caller holds budget.
func (s *share) grant(c *claim, n int64) bool {
	switch {
	case s.reserve(n):
	case (c.n > 0 || n > s.limit) && (!s.overdrawn || c.overdraft):
		s.overdrawn, c.overdraft = true, true
		s.used.Add(n)
	default:
		return false
	}
	c.n += n
	return true
}

// shrink gives back n bytes of a claim.
func (m *memory) shrink(c *claim, n int64) {
	if n == 0 {
		return
	}
	s := c.share
	s.used.Add(-n)
	c.n -= n
	if !c.overdraft && s.queued.Load() == 0 {
		return
	}
	m.budget.Lock()
	defer m.budget.Unlock()
	if c.overdraft && (c.n == 0 || s.used.Load() <= s.limit) {
		s.overdrawn, c.overdraft = false, false
	}
	s.wake()
}

// park moves a claim to the share of those who wait for other clients. It fails where
// that is spent.
func (m *memory) park(c *claim) error {
	if c.n == 0 {
		return nil
	}
	n := c.n
	if !m.parked.reserve(n) {
		return errMemory
	}
	m.shrink(c, n)
	c.share, c.n = &m.parked, n
	return nil
}

// awaited tells whether somebody waits for what a claim holds.
func (m *memory) awaited(c *claim) bool {
	m.budget.Lock()
	defer m.budget.Unlock()
	return c.n > 0 && len(c.share.waiting) > 0
}

// wake lets the first in the queue try.
func (s *share) wake() {
	if len(s.waiting) > 0 {
		select {
		case s.waiting[0] <- struct{}{}:
		default:
		}
	}
}

// leave takes a waiter out of the queue and passes its turn on.
func (s *share) leave(turn chan struct{}) {
	for i, w := range s.waiting {
		if w == turn {
			s.waiting = append(s.waiting[:i], s.waiting[i+1:]...)
			s.queued.Add(-1)
			break
		}
	}
	s.wake()
}

// claimed is the number of bytes that requests hold, how many they may, and how many
// requests wait.
func (m *memory) claimed() (used, limit int64, waiting int) {
	m.budget.Lock()
	defer m.budget.Unlock()
	for _, s := range []*share{&m.clients, &m.nodes, &m.parked, &m.strangers, &m.deferred} {
		used += s.used.Load()
		limit += s.limit
		waiting += len(s.waiting)
	}
	return used, limit, waiting
}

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
	// clients is the share for the requests of clients. nodes is the share for the other nodes of the cluster, because work
	// that clients wait for must not wait for clients. parked is for requests that wait for other clients, as the members of
	// a group wait for the last member. No request ever waits for this share. unauthenticated is for clients that have not
	// authenticated yet, which must not delay any other client.
	clients, nodes, parked, unauthenticated share
	// writes and routine are reserves, which requests of an ordinary size use when clients has no room; see sharesFor.
	writes, routine share
	// sending is for the buffers through which records go to consumers. It is never waited for: without room, the buffers are small.
	sending share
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
	// polls adds no memory. It counts the claims of long polls a second time, so that they hold only a part of the share: the records
	// that they wait for need the rest. It is never waited for, and nil if long polls have no limit.
	polls *share
}

// claim is what one request holds of a share. The zero value holds nothing.
type claim struct {
	share     *share
	n         int64
	overdraft bool
}

// unauthenticatedMemory is the least memory that unauthenticated clients share: a few of the largest frames that they may
// send.
const unauthenticatedMemory = 4 << 20

// newMemory returns a budget with limit for clients, of which each reserve has an eighth. It adds a sixth of limit for
// nodes, a third for what is parked, a quarter for sending, an eighth for deferred requests, and a little for
// unauthenticated clients. One request of a node may have half as much as all clients: a follower names all partitions in
// one, and would ask for the same again.
func newMemory(limit int64) *memory {
	unauthenticated := max(limit/64, unauthenticatedMemory)
	keep, caches := min(keepBytes, limit/4), int64(stripes())
	perCache := min(cacheBytes, keep/4/caches)
	reserve := limit / 8
	m := &memory{
		bufferPool: newBufferPool(keep - caches*perCache), caches: make([]bufferCache, caches),
		clients:         share{limit: limit - 2*reserve, most: limit, polls: &share{limit: limit / 2}},
		writes:          share{limit: reserve, most: limit},
		routine:         share{limit: reserve, most: limit, polls: &share{limit: reserve / 2}},
		nodes:           share{limit: limit / 6, most: limit / 2},
		parked:          share{limit: limit / 3, most: limit / 3},
		unauthenticated: share{limit: unauthenticated, most: unauthenticated},
		sending:         share{limit: limit / 4},
		deferred:        share{limit: limit / 8},
	}
	for i := range m.caches {
		m.caches[i].pool, m.caches[i].keep = &m.bufferPool, perCache
	}
	return m
}

// tryGrow adds n bytes to a claim, if the share has room at once and no request waits for it. What the claim holds of another
// share moves too.
func (m *memory) tryGrow(c *claim, s *share, n int64) bool {
	if s.queued.Load() > 0 || !s.reserve(n+c.outside(s)) {
		return false
	}
	if c.share == s {
		c.n += n
	} else {
		m.replace(c, claim{share: s, n: c.n + n})
	}
	return true
}

// outside is what a claim holds of another share than s.
func (c *claim) outside(s *share) int64 {
	if c.share == s {
		return 0
	}
	return c.n
}

func (m *memory) replace(c *claim, with claim) {
	m.shrink(c, c.n)
	*c = with
}

// grow is tryGrow that waits while the share is spent. It fails at once if the claim became larger than it may.
func (m *memory) grow(ctx context.Context, c *claim, s *share, n int64) error {
	switch {
	case c.n+n > s.most:
		return errMemory
	case m.tryGrow(c, s, n):
		return nil
	case c.share == s:
		return m.await(ctx, c, n, c.n > 0)
	}
	moved := claim{share: s}
	if err := m.await(ctx, &moved, c.n+n, c.n > 0); err != nil {
		return err
	}
	m.replace(c, moved)
	return nil
}

// await adds n bytes of its share to a claim. begun says that the request holds memory already, of any share.
func (m *memory) await(ctx context.Context, c *claim, n int64, begun bool) error {
	s := c.share
	m.budget.Lock()
	defer m.budget.Unlock()
	if (begun || len(s.waiting) == 0) && s.grant(c, n, begun) {
		return nil
	}
	turn := make(chan struct{}, 1)
	if begun { // finish what has begun before admitting more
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
		if s.grant(c, n, begun) {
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
func (s *share) grant(c *claim, n int64, begun bool) bool {
	switch {
	case s.reserve(n):
	case (begun || n > s.limit) && (!s.overdrawn || c.overdraft):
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
	if c.n > 0 && !m.tryGrow(c, &m.parked, 0) {
		return errMemory
	}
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
	for _, s := range []*share{&m.clients, &m.writes, &m.routine, &m.sending, &m.nodes, &m.parked, &m.unauthenticated, &m.deferred} {
		used += s.used.Load()
		limit += s.limit
		waiting += len(s.waiting)
	}
	return used, limit, waiting
}

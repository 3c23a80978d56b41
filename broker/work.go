package broker

import (
	"encoding/binary"
	"time"

	"github.com/gregor-broker/gregor/internal/background"
	"github.com/gregor-broker/gregor/internal/turns"
)

// This file decides what a request waits for: which share of the memory, and which turns at computing.

const (
	// freeWork is the memory that a request may use without reserving it. Most need no more.
	freeWork = 64 << 10
	// workUnit is how much memory is reserved at a time.
	workUnit = 64 << 10

	// ordinaryWrite covers the largest Produce request of default clients: a buffer of 2 MiB, and the work on 2,000 partitions.
	ordinaryWrite = 3 << 20
	// A Produce request up to smallWrite may use both reserves, so that it does not wait for full batches on slow links.
	smallWrite = 256 << 10
	// ordinaryRoutine covers a commit of 1,000 partitions, a full fetch of 2,000, and the metadata of 4,000.
	ordinaryRoutine = 1 << 20
	// decodedFactor is about how many times its frame a request without records needs.
	decodedFactor = 16
)

// shares are those that a request may use. It takes the first that has room, or else waits for its own.
type shares struct {
	others [2]*share
	own    *share
}

// sharesFor returns the shares for a client's request that needs size bytes in total.
//
// No wait for these shares is circular. A request that holds memory may overdraw its own share if no other request does. The request
// that does can only wait for the share of larger requests.
func (s *Server) sharesFor(key int16, size int64) shares {
	m := s.mem
	switch {
	case key == keyProduce && size <= smallWrite:
		return shares{[2]*share{&m.clients, &m.writes}, &m.routine}
	case key == keyProduce && size <= ordinaryWrite:
		return shares{[2]*share{&m.clients}, &m.writes}
	case size <= ordinaryRoutine && s.isRoutine(key):
		return shares{[2]*share{&m.clients}, &m.routine}
	}
	return shares{own: &m.clients}
}

func (s *Server) isRoutine(key int16) bool {
	api := s.o.Handler.API(key)
	return api != nil && api.Routine
}

// sharesOfFrame returns the shares that pay for a frame of total bytes that begins with head.
func (c *conn) sharesOfFrame(head []byte, total int) shares {
	if c.isUnauthenticated() {
		return shares{own: &c.s.mem.unauthenticated} // whatever it calls itself
	}
	if c.s.o.Handler.FromNode(&c.info, clientIDOf(head)) {
		return shares{own: &c.s.mem.nodes}
	}
	key := int16(binary.BigEndian.Uint16(head))
	c.expected = decodedFactor * int64(total)
	if key == keyProduce {
		c.expected = int64(sizeOf(total))
	}
	return c.s.sharesFor(key, c.expected)
}

// sharesOfWork returns the shares that pay for n more bytes of the request in process.
func (c *conn) sharesOfWork(n int64) shares {
	if c.s.o.Handler.FromNode(&c.info, c.clientID) {
		return shares{own: &c.s.mem.nodes}
	}
	c.expected = max(c.expected, c.claim.n+n)
	return c.s.sharesFor(c.request.Header.Key, c.expected)
}

// claimMore adds n bytes to the connection's claim.
func (c *conn) claimMore(from shares, n int64) error {
	for _, s := range [...]*share{from.others[0], from.others[1], from.own} {
		if s != nil && c.s.mem.tryGrow(&c.claim, s, n) {
			return nil
		}
	}
	if !c.claim.overdraft { // the request will probably wait
		c.endTurn()
	}
	return c.s.mem.grow(c.s.ctx, &c.claim, from.own, n)
}

// Take implements handler.Memory.
func (c *conn) Take(n int) error {
	c.work += int64(n)
	if c.work <= freeWork+c.claimed {
		return nil
	}
	more := (c.work - freeWork - c.claimed + workUnit - 1) / workUnit * workUnit
	c.awaitTurn() // first, so that the requests in the queue hold no memory
	if err := c.claimMore(c.sharesOfWork(more), more); err != nil {
		return err
	}
	c.s.mem.garbage.admit(more)
	c.awaitTurn()
	if c.claimed == 0 {
		background.Handover() // a request with that many elements takes long
	}
	c.claimed += more
	return nil
}

// awaitTurn returns when a request beyond freeWork may go on computing. Metadata and admin requests take turns, because a few bytes
// of such a request can ask for milliseconds of work.
func (c *conn) awaitTurn() {
	var queue *turns.Queue
	switch key := c.request.Header.Key; {
	case c.ofNode.Load() || c.turn.Running():
		return
	case key == keyMetadata:
		queue = &c.s.metadataTurns
	case !c.s.isRoutine(key):
		queue = &c.s.adminTurns
	default:
		return
	}
	c.turn, _ = queue.Await(c.ownCtx, c.addr) // on a server that closes, the request ends without a turn
}

func (c *conn) endTurn() {
	c.turn.End()
	c.turn = nil
}

// MayWait implements fetching.Polls. Requests within freeWork and requests of nodes always may.
func (c *conn) MayWait(delay time.Duration) bool {
	if c.claim.n == 0 || c.claim.share.polls == nil {
		return true
	}
	if !c.s.mem.tryGrow(&c.polled, c.claim.share.polls, c.claim.n) {
		c.delay = delay
		return false
	}
	return true
}

// releaseWorkMemory releases the memory that the request has claimed in addition to its frame.
func (c *conn) releaseWorkMemory() {
	c.endTurn()
	c.s.mem.shrink(&c.polled, c.polled.n)
	c.s.mem.shrink(&c.claim, c.claimed)
	c.work, c.claimed, c.expected = 0, 0, 0
}

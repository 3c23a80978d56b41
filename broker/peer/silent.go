package peer

import (
	"cmp"
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/gregor-broker/gregor/internal/background"
)

// owed tracks since when a leader has owed a fetcher the next byte. The debt outlasts failed attempts and new
// connections, and a large response on a slow link renews it with each read.
type owed struct {
	// since is a reading of Peers.clock, or 0 while nothing is owed.
	since atomic.Int64
	// failedAt is a reading of Peers.clock if the last attempt has failed and no other has begun, and otherwise 0.
	failedAt atomic.Int64
	// listed says that the connection is in Peers.fetching.
	listed bool
}

// debtLapse is how long a debt outlasts the last attempt. A connection that nobody uses any more says nothing about its link.
const debtLapse = 10 * time.Second

func (o *owed) lapsed(now time.Duration) bool {
	failedAt := o.failedAt.Load()
	return failedAt != 0 && now-time.Duration(failedAt) > debtLapse
}

// isAtLeast says whether the leader has been silent for d. The time after the last failed attempt does not count, because nobody is
// asking: a connection that is needed only now and then would turn one reset into a broken link.
func (o *owed) isAtLeast(d, now time.Duration) bool {
	since, until := o.since.Load(), cmp.Or(o.failedAt.Load(), int64(now))
	return since != 0 && since <= until-int64(d) && !o.lapsed(now)
}

func (p *Peers) clock() time.Duration { return time.Since(p.created) + 1 }

// SilentLeaders lists the brokers that have owed a fetcher the next byte for at least d, beyond the wait that the
// fetch allowed.
func (p *Peers) SilentLeaders(d time.Duration) (ids []int32) {
	now := p.clock()
	p.mu.Lock()
	defer p.mu.Unlock()
	for c := range p.fetching {
		if c.owed.isAtLeast(d, now) {
			ids = append(ids, c.id)
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// expect notes that the leader has to respond within wait.
func (c *Conn) expect(wait time.Duration) {
	now := c.peers.clock()
	if c.owed.lapsed(now) {
		c.owed.since.Store(0)
	}
	c.owed.failedAt.Store(0)
	c.owed.since.CompareAndSwap(0, int64(now+wait))
	if !c.owed.listed {
		c.owed.listed = true
		c.peers.mu.Lock()
		defer c.peers.mu.Unlock()
		c.peers.fetching[c] = true
	}
}

// noteOutcome records that no response is outstanding if the leader has responded, or if the fetcher no longer waits.
// Otherwise it records the time of the failure.
func (c *Conn) noteOutcome(ctx context.Context, err error) {
	if err == nil || ctx.Err() != nil {
		c.owed.since.Store(0)
	} else {
		c.owed.failedAt.Store(int64(c.peers.clock()))
	}
}

func (c *Conn) expectNothing() {
	c.owed.since.Store(0)
	c.owed.listed = false
	c.peers.mu.Lock()
	defer c.peers.mu.Unlock()
	delete(c.peers.fetching, c)
}

// progressReader reads from the connection, and renews the debt with each byte.
type progressReader Conn

func (c *progressReader) Read(b []byte) (int, error) {
	if len(b) > background.BulkBytes {
		c.work.YieldBriefly()
		b = b[:background.BulkBytes]
	}
	n, err := c.net.Read(b)
	if n > 0 && c.owed.since.Load() != 0 {
		c.owed.since.Store(int64(c.peers.clock()))
	}
	return n, err
}

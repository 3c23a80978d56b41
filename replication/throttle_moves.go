package replication

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gregor-broker/gregor/internal/pace"
	"github.com/gregor-broker/gregor/metadata"
)

// The balancer's moves have throttles of their own, because kafka-reassign-partitions --verify and Cruise Control remove
// Kafka's. Only the backlog of a new replica counts against them. What producers write to the partition meanwhile is a
// credit that the new replica copies on top of the limit, so a move ends however much they write. Kafka's throttles do not
// hold such a copy back: one that somebody forgot to remove would stop it for good. Nor does the copy count against them, or it would
// leave nothing for a follower that has to catch up.

// moveThrottle limits what a broker sends, or fetches, for the balancer's moves. It is checked before a response and
// charged afterwards, and the next response waits until that debt is paid off.
type moveThrottle struct {
	pacer *pace.Pacer
	// limit is in bytes per second, and total counts the bytes that were charged.
	limit, total atomic.Int64
	// healing is nil if the broker cannot tell whether its producers slow down.
	healing *healingRate
}

const (
	// maxMoveAllowance is how long an unused limit is saved up. A leader looks at a waiting follower again only when the
	// follower's fetch times out, and that time must not be lost.
	maxMoveAllowance = time.Second
	// maxMoveDebt bounds the pauses under a tiny limit.
	maxMoveDebt = time.Minute
)

func newMoveThrottle(elapsed func() time.Duration) *moveThrottle {
	return &moveThrottle{pacer: pace.New(pace.Options{Allowance: maxMoveAllowance, MaxPause: maxMoveDebt, Elapsed: elapsed})}
}

func (t *moveThrottle) setLimit(bytesPerSecond int64) {
	t.limit.Store(bytesPerSecond)
	t.pacer.SetRate(float64(max(bytesPerSecond, 1)))
}

// letHealingExceed sets whether healing may copy faster than the limit.
func (t *moveThrottle) letHealingExceed(may bool) {
	switch {
	case t.healing == nil:
	case may:
		t.healing.allow(t.limit.Load())
	default:
		t.healing.allow(0)
	}
}

// charge counts bytes, and returns how long nothing more may be copied.
func (t *moveThrottle) charge(bytes int64) (pause time.Duration) {
	t.total.Add(bytes)
	return t.pacer.Charge(bytes)
}

func (t *moveThrottle) pause() time.Duration { return t.charge(0) }

// MoveThrottles tells of the throttles on what this broker sends and fetches for the balancer. The bytes leave out what
// producers wrote during the moves.
func (m *Manager) MoveThrottles() (asLeader, asFollower ThrottleStats) {
	out, in := m.env.movesOut, m.env.movesIn
	return ThrottleStats{out.limit.Load(), out.total.Load()}, ThrottleStats{in.limit.Load(), in.total.Load()}
}

// movingCopy is the copy of a partition to one new replica, at the leader or at that replica. Its units are bytes at the
// leader. The follower does not know how many bytes producers write, and counts offsets.
type movingCopy struct {
	replica, leaderEpoch int32
	throttle             *moveThrottle
	// heals says that the copy replaces a lost replica.
	heals bool

	mu sync.Mutex
	// written is how far producers had written at the last look, or Unknown. credit is what of that has not been copied.
	written, credit int64
	// lastUnits is the size of the last response with records.
	lastUnits int64
}

// noteWritten adds to the credit what producers have written since the last call.
func (c *movingCopy) noteWritten(written int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.written != Unknown {
		c.credit += max(0, written-c.written)
	}
	c.written = max(c.written, written)
}

// pause is how long a response of some units has to wait. 0 units stand for a response like the last one.
func (c *movingCopy) pause(units int64) time.Duration {
	c.mu.Lock()
	if units == 0 {
		units = max(c.lastUnits, 1)
	}
	covered := c.credit >= units
	c.mu.Unlock()
	if covered {
		return 0
	}
	pause := c.throttle.pause()
	if c.mayExceed() {
		return c.throttle.healing.shorten(pause)
	}
	return pause
}

func (c *movingCopy) mayExceed() bool { return c.heals && c.throttle.healing != nil }

// copied charges the part of a response that the credit does not cover.
func (c *movingCopy) copied(units, bytes int64) {
	if units <= 0 {
		return
	}
	c.mu.Lock()
	covered := min(c.credit, units)
	c.credit, c.lastUnits = c.credit-covered, units
	c.mu.Unlock()
	backlog := int64(float64(bytes) * float64(units-covered) / float64(units))
	if c.mayExceed() && c.throttle.pause() > 0 && c.throttle.healing.charge(backlog) {
		c.throttle.total.Add(backlog)
		return
	}
	c.throttle.charge(backlog)
}

// followMove notes which copies of the partition this broker throttles: as leader those to all new replicas that are not
// in sync yet, and otherwise its own. Only the replica's worker calls it.
func (p *Partition) followMove(part *metadata.Partition) {
	var copies []*movingCopy
	for _, id := range part.Adding {
		throttle := p.env.movesIn
		if part.Leader == p.env.nodeID {
			throttle = p.env.movesOut
		} else if id != p.env.nodeID {
			continue
		}
		if part.MoveReason == "" || slices.Contains(part.ISR, id) {
			continue
		}
		c := p.copyTo(id)
		if c == nil || c.leaderEpoch != part.LeaderEpoch {
			heals := part.MoveReason == healingReason
			c = &movingCopy{replica: id, leaderEpoch: part.LeaderEpoch, throttle: throttle, heals: heals, written: Unknown}
		}
		copies = append(copies, c)
	}
	if copies == nil {
		p.movingCopies.Store(nil)
	} else {
		p.movingCopies.Store(new(copies))
	}
}

// copyTo returns the throttled copy to a replica, or nil.
func (p *Partition) copyTo(replica int32) *movingCopy {
	if copies := p.movingCopies.Load(); copies != nil {
		for _, c := range *copies {
			if c.replica == replica {
				return c
			}
		}
	}
	return nil
}

// moveMustWait is mustWait for the balancer's moves. The caller holds role.
func (l *leadership) moveMustWait(follower int32, res *ReadResult) bool {
	if res.move = l.copyTo(follower); res.move == nil {
		return false
	}
	l.mu.Lock()
	written, inSync := l.progress.appended, l.countedISR().InMaximal(follower)
	l.mu.Unlock()
	res.move.noteWritten(written)
	return !inSync && res.move.pause(int64(res.Slice.Len)) > 0
}

// CountReplicated counts a result that is sent to a follower, against the one throttle that can hold the result back.
func (p *Partition) CountReplicated(r *ReadResult) {
	if r.move == nil {
		p.SentToFollower(r.Slice.Len)
		return
	}
	p.volume.ReplicatedOut.Add(int64(r.Slice.Len))
	r.CountMoved()
}

// CountMoved charges the result if it belongs to a move of the balancer.
func (r *ReadResult) CountMoved() {
	if r.move != nil {
		r.move.copied(int64(r.Slice.Len), int64(r.Slice.Len))
	}
}

// countFetched counts a response that a follower takes, against the one throttle that can hold the follower back.
func (f *following) countFetched(highWatermark, offsets, bytes int64) {
	if c := f.copyTo(f.env.nodeID); c != nil {
		c.noteWritten(highWatermark)
		c.copied(offsets, bytes)
	} else if bytes > 0 && f.throttledAsFollower.Load() {
		f.env.followerThrottle.record(int(bytes))
	}
}

// movePause is how long a partition whose log ends at end is not to be fetched because of the balancer's throttle. The
// caller holds mu.
func (f *fetcher) movePause(n *followed, end int64) time.Duration {
	c := n.p.copyTo(n.p.env.nodeID)
	if c == nil || !f.mayWait(n, end) {
		return 0
	}
	if pause := c.pause(0); pause > 0 {
		return min(max(pause, firstBackoff), f.cfg.backoff) // the limit may be raised meanwhile
	}
	return 0
}

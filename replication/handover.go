package replication

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/gregor-broker/gregor/storage"
)

// handover is how a leader gives up its partition without losing records that it acknowledged with
// acks=1: when a reassignment removes it, when it is degraded, or when the preferred leader is to lead
// again (rules 20 and 21 of docs/guarantees.md).
//
//  1. From now on the leader acknowledges only committed records (NeedsConfirmation).
//  2. It waits until the replicas that stay in the ISR have everything that it wrote before.
//  3. It asks the controller to be replaced (ISRChange.Drained).
//
// A stalled follower must not block acks=1 writers, so the leader abandons step 2 after a second,
// and tries again later with twice the time.
//
// The fields change under role, held exclusively.
type handover struct {
	// active is step 1. It stays set when the leadership ends, because a producer may ask after that.
	active atomic.Bool
	// end is the log end at step 1.
	end int64
	// untilMs is when an active attempt is abandoned, and otherwise when the next may begin.
	untilMs int64
	// failures counts the abandoned attempts.
	failures int
}

const (
	firstHandoverTime = time.Second
	// handoverPauses is how many times longer than an abandoned attempt the leader waits for the next.
	handoverPauses = 4
)

func (h *handover) reset() {
	h.active.Store(false)
	h.end, h.untilMs, h.failures = 0, 0, 0
}

// awaitsHandover says whether this leader is to be replaced. The caller holds role and leads.
func (p *Partition) awaitsHandover() bool {
	return p.state.moving != nil && p.state.moving.AwaitsHandover(int(p.state.minISR)) || p.hasSuccessor()
}

// handoverIsDue says whether advanceHandover has a step to take. The caller holds role and mu, and leads.
func (p *Partition) handoverIsDue() bool {
	h := &p.handover
	if !p.awaitsHandover() {
		return h.active.Load()
	}
	return p.env.clockMs() >= h.untilMs || h.active.Load() && p.isDrained()
}

// advanceHandover takes the steps that are possible now, and reports whether the leader may ask to be
// removed. The caller holds role exclusively and mu, leads, and has no ISR change in flight.
func (p *Partition) advanceHandover(log *storage.Log) (drained bool) {
	h, now := &p.handover, p.env.clockMs()
	if !p.awaitsHandover() {
		h.reset()
		return false
	}
	switch {
	case h.active.Load() && p.isDrained(), now < h.untilMs:
	case h.active.Load():
		p.abandonHandover()
	default:
		h.active.Store(true)
		h.end = log.LogEndOffset()
		p.continueHandoverIn(p.handoverTime())
	}
	return h.active.Load() && p.isDrained()
}

// handoverTime is how long the present attempt may take.
func (p *Partition) handoverTime() time.Duration {
	longest := max(firstHandoverTime, time.Duration(p.env.maxLagMs)*time.Millisecond)
	return min(firstHandoverTime<<min(p.handover.failures, 16), longest)
}

// abandonHandover lets acks=1 writers continue. The caller holds role exclusively.
func (p *Partition) abandonHandover() {
	p.handover.active.Store(false)
	p.continueHandoverIn(handoverPauses * p.handoverTime())
	p.handover.failures++
}

func (p *Partition) continueHandoverIn(d time.Duration) {
	p.handover.untilMs = p.env.clockMs() + d.Milliseconds()
	if p.env.mayGrow != nil {
		time.AfterFunc(d+time.Millisecond, func() { p.env.mayGrow(p) })
	}
}

// isDrained says whether the ISR members that stay have all records from before the handover.
func (p *Partition) isDrained() bool {
	s := &p.state
	return !slices.ContainsFunc(p.followers, func(r Replica) bool {
		return r.LogEnd < p.handover.end && slices.Contains(s.isr.Committed, r.ID) && !slices.Contains(s.removing(), r.ID)
	})
}

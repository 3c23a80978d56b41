package replication

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/storage"
)

// handover is how a leader gives up its partition without losing records that it acknowledged with
// acks=1: when a reassignment removes it, when it is degraded, or when the preferred leader is to lead
// again (rules 20 and 21 of docs/guarantees.md).
//
//  1. From now on the leader acknowledges only committed records (NeedsConfirmation).
//  2. It waits until its possible successors (metadata.Partition.HandoverWaitsFor) have everything that it wrote before.
//  3. It asks the controller to be replaced (ISRChange.Drained).
//
// A stalled follower must not block acks=1 writers, so the leader abandons step 2 after a second,
// and tries again later with twice the time.
//
// The fields change under role, held exclusively.
type handover struct {
	// active is step 1. It stays set when the leadership ends; see Partition.lastHandover.
	active atomic.Bool
	// end is the log end at step 1.
	end int64
	// untilMs is when an active attempt is abandoned, and otherwise when the next may begin.
	untilMs int64
	// failures counts the abandoned attempts.
	failures int
	// leftBucket says that leaveBucket has prepared the present attempt.
	leftBucket bool
}

func (h *handover) hasBegun() bool { return h.active.Load() || h.leftBucket }

const (
	firstHandoverTime = time.Second
	// handoverPauses is how many times longer than an abandoned attempt the leader waits for the next.
	handoverPauses = 4
)

// newHandover gives the leadership a handover that has not begun. The caller holds role exclusively.
func (l *leadership) newHandover() {
	l.handover = new(handover)
	l.lastHandover.Store(l.handover)
}

// awaitsHandover says whether this leader is to be replaced. The caller holds role.
func (l *leadership) awaitsHandover() bool {
	return l.state.moving != nil && l.state.moving.AwaitsHandover(int(l.state.minISR)) || l.hasSuccessor()
}

// handoverIsDue says whether advanceHandover has a step to take. The caller holds role and mu.
func (l *leadership) handoverIsDue() bool {
	h := l.handover
	if !l.awaitsHandover() {
		return h.hasBegun()
	}
	return l.env.clockMs() >= h.untilMs || h.active.Load() && l.isDrained()
}

// advanceHandover takes the steps that are possible now, and reports whether the leader may ask to be
// removed. The caller holds role exclusively and mu, and has no ISR change in flight.
func (l *leadership) advanceHandover(log *storage.Log) (drained bool) {
	h, now := l.handover, l.env.clockMs()
	if !l.awaitsHandover() {
		l.newHandover()
		return false
	}
	switch {
	case h.active.Load() && l.isDrained(), now < h.untilMs:
	case h.active.Load():
		l.abandonHandover()
	case l.BucketDelay() > 0 && !h.leftBucket:
		l.leaveBucket()
	default:
		h.active.Store(true)
		h.end = log.LogEndOffset()
		l.continueHandoverIn(l.handoverTime())
	}
	return h.active.Load() && l.isDrained()
}

// handoverTime is how long the present attempt may take.
func (l *leadership) handoverTime() time.Duration {
	longest := max(firstHandoverTime, time.Duration(l.env.maxLagMs)*time.Millisecond)
	return backoff.Doubled(firstHandoverTime, longest, l.handover.failures)
}

// abandonHandover lets acks=1 writers continue. The caller holds role exclusively.
func (l *leadership) abandonHandover() {
	l.handover.active.Store(false)
	l.continueHandoverIn(handoverPauses * l.handoverTime())
	l.handover.leftBucket = false
	l.handover.failures++
}

func (l *leadership) continueHandoverIn(d time.Duration) {
	l.handover.untilMs = l.env.clockMs() + d.Milliseconds()
	if l.env.mayGrow != nil {
		time.AfterFunc(d+time.Millisecond, func() { l.env.mayGrow(l.Partition) })
	}
}

// isDrained says whether the followers that can succeed the leader have all records from before the handover.
func (l *leadership) isDrained() bool {
	part := l.state.forHandover()
	return !slices.ContainsFunc(l.followers, func(r Replica) bool { return r.LogEnd < l.handover.end && part.HandoverWaitsFor(r.ID) })
}

// forHandover returns what decides who may succeed the leader.
func (s *state) forHandover() metadata.Partition {
	part := metadata.Partition{Leader: s.leader, Replicas: s.replicas, ISR: s.isr, GivingBack: s.givingBack}
	if s.moving != nil {
		part.Adding, part.Removing = s.moving.Adding, s.moving.Removing
	}
	return part
}

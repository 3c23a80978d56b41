package balancer

import (
	"time"

	"github.com/gregor-broker/gregor/internal/timeleft"
	"github.com/gregor-broker/gregor/metadata/balance"
)

// noteRate is called after the brokers have reported the progress of the moves.
func (b *Balancer) noteRate(now time.Time) {
	if len(b.history.moves) == 0 && len(b.plan.queue) == 0 {
		b.meter = timeleft.Meter{}
		return
	}
	done := b.history.doneInAll
	for _, move := range b.history.moves {
		done += move.bytes() - move.bytesLeft()
	}
	b.meter.Note(now, done)
}

// correctByRate replaces the estimates that the throttle gives if the moves are slower than the throttle, or if they may exceed it.
func (b *Balancer) correctByRate(s *balance.Status) {
	measured, byThrottle := b.meter.SecondsFor(s.BytesLeft), s.SecondsLeft
	if byThrottle <= 0 {
		return
	}
	mayExceed := b.onlyHeals() && !b.Config.IsSet(throttleKey)
	// Moves begin and end with pauses, so a measurement is always a little slower than the throttle.
	s.ThrottleIsTheLimit = !mayExceed && measured <= byThrottle+byThrottle/2
	if measured == timeleft.Unknown || s.ThrottleIsTheLimit {
		return
	}
	scale := func(p *balance.Progress) {
		if p.SecondsLeft > 0 {
			p.SecondsLeft = max(1, int64(float64(p.SecondsLeft)*float64(measured)/float64(byThrottle)))
		}
	}
	scale(&s.Progress)
	for i := range s.Brokers {
		scale(&s.Brokers[i].Progress)
	}
	for i := range s.Moves {
		scale(&s.Moves[i].Progress)
	}
}

func (b *Balancer) onlyHeals() bool {
	for _, move := range b.history.moves {
		if move.reason != balance.ForHealing {
			return false
		}
	}
	return len(b.history.moves) > 0
}

package balancer

import "time"

// A broker in a crash loop is never down for long, but its replicas are as good as lost. Its short returns therefore neither restart the
// time until healing, nor cancel the moves, nor make it a target.
// A broker has recovered when it is in all its ISRs, or has stayed up for stableAfter.

const (
	// loopStops is how many stops without a recovery make a crash loop. One more restart after a repair is usual.
	loopStops   = 3
	stableAfter = 10 * time.Minute
)

// noteStop is called before b shows that the broker has gone down.
func (h *history) noteStop(b *brokerHistory, now time.Time) {
	if h.isStable(b, now) {
		b.stops = 0
	}
	if b.stops++; b.stops == 2 { // the first absence does not count, because it may have been a long maintenance
		b.relapsed = now
	}
}

func (h *history) noteRecoveries() {
	for id, b := range h.brokers {
		if b.up && h.outOfSync[id] == 0 {
			b.stops = 0
		}
	}
}

func (h *history) isStable(b *brokerHistory, now time.Time) bool {
	return b.up && now.Sub(b.since) >= min(stableAfter, h.healAfter)
}

func (h *history) inCrashLoop(id int32, now time.Time) bool {
	b := h.broker(id)
	return b.stops >= loopStops && !h.isStable(b, now)
}

// downSince is when the time until healing began for a broker that is down.
func (b *brokerHistory) downSince() time.Time {
	if b.stops >= loopStops {
		return b.relapsed
	}
	return b.since
}

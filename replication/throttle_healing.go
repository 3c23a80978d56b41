package replication

import (
	"sync"
	"time"

	"github.com/gregor-broker/gregor/internal/histogram"
	"github.com/gregor-broker/gregor/internal/pace"
)

// While the balancer heals, a partition lacks a replica. So unless the operator has set the balancer's throttle, healing gets a second
// rate on top of that throttle. The second rate rises while the copies use it, and halves when the broker's Produce requests slow
// down. These requests wait for the broker's disks, its network and its followers.

// healingReason is the metadata.Partition.MoveReason of a move that replaces a lost replica.
const healingReason = "heal"

const (
	// healingStep is the time between two changes of the rate.
	healingStep = time.Second
	// The rate doubles in each step until producers have slowed down once. It then rests for healingRest after each slowdown, and rises
	// by a tenth in each step.
	healingRest       = 10 * time.Second
	healingGrowthPart = 10
	// Producers have slowed down if, compared to the time without the second rate, the mean of their requests has risen by a quarter, or the
	// 99th percentile has doubled. Each must rise by a millisecond more than that.
	slowdownPart  = 4
	tailQuantile  = 0.99
	tailFactor    = 2
	leastSlowdown = time.Millisecond
	// leastTailRequests is the fewest requests of a step that have a 99th percentile. With fewer, one slow request would decide.
	leastTailRequests = 100
	// healingGap is the time without healing after which the rate begins at 0 again.
	healingGap = 30 * time.Second
)

// ProduceTimes returns how long the Produce requests took that the broker has served since its start.
type ProduceTimes func() histogram.Durations

// healingRate is the second rate of one moveThrottle. The copies that ask for a pause drive its steps, so it needs no goroutine.
type healingRate struct {
	pacer        *pace.Pacer
	elapsed      func() time.Duration
	produceTimes ProduceTimes

	mu sync.Mutex
	// first is the rate of the first step, and 0 while there must be no second rate.
	first, rate int64
	// charged counts the bytes since the last step.
	charged   int64
	stepped   time.Duration
	restUntil time.Duration
	// served is the ProduceTimes at the last step. usual has the requests of the last step in which the rate was 0.
	served, usual histogram.Durations
}

func newHealingRate(elapsed func() time.Duration, produceTimes ProduceTimes) *healingRate {
	return &healingRate{
		pacer:   pace.New(pace.Options{Allowance: maxMoveAllowance, MaxPause: maxMoveDebt, Elapsed: elapsed}),
		elapsed: elapsed, produceTimes: produceTimes,
	}
}

// allow sets the rate of the first step. 0 turns the second rate off.
func (h *healingRate) allow(first int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.first = first; first == 0 {
		h.rate = 0
	}
}

// shorten returns the pause of a healing copy, given the pause that the throttle itself asks for.
func (h *healingRate) shorten(pause time.Duration) time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.first == 0 {
		return pause
	}
	if now := h.elapsed(); now-h.stepped >= healingStep {
		h.step(now)
	}
	if h.rate > 0 {
		pause = min(pause, h.pacer.Charge(0))
	}
	return pause
}

// charge counts bytes, and reports false if there is no second rate.
func (h *healingRate) charge(bytes int64) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.rate > 0 {
		h.pacer.Charge(bytes)
		h.charged += bytes
	}
	return h.rate > 0
}

// step changes the rate by what has happened since the last step. The caller holds mu.
func (h *healingRate) step(now time.Duration) {
	served := h.produceTimes()
	recent := served.Since(h.served)
	h.served = served
	if h.stepped == 0 || now-h.stepped >= healingGap {
		// Healing begins. The recent requests cover all the time before, so the next step measures what is usual now.
		h.rate, h.restUntil, h.usual = 0, 0, histogram.Durations{}
		h.stepped, h.charged = now, 0
		return
	}
	if recent.Count() > 0 && h.rate == 0 {
		h.usual = recent
	}
	used := int64(float64(h.charged) / (now - h.stepped).Seconds())
	switch {
	case hasSlowedDown(recent, h.usual):
		h.restUntil = now + healingRest
		if h.rate = min(h.rate, used) / 2; h.rate < h.first {
			h.rate = 0
		}
	case now < h.restUntil:
	case used < h.rate/2: // something else is the limit
	case h.rate == 0:
		h.rate = h.first
	case h.restUntil == 0:
		h.rate *= 2
	default:
		h.rate += h.rate / healingGrowthPart
	}
	h.stepped, h.charged = now, 0
	h.pacer.SetRate(float64(max(h.rate, 1)))
}

func hasSlowedDown(recent, usual histogram.Durations) bool {
	if recent.Mean() > usual.Mean()+usual.Mean()/slowdownPart+leastSlowdown {
		return true
	}
	return recent.Count() >= leastTailRequests && recent.Quantile(tailQuantile) > tailFactor*usual.Quantile(tailQuantile)+leastSlowdown
}

package replication

import (
	"sync"
	"time"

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
	// Producers have slowed down if their requests take a quarter and a millisecond longer than without the second rate.
	slowdownPart  = 4
	leastSlowdown = time.Millisecond
	// healingGap is the time without healing after which the rate begins at 0 again.
	healingGap = 30 * time.Second
)

// ProduceTimes returns how many Produce requests the broker has served, and how long they took together.
type ProduceTimes func() (requests int64, took time.Duration)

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
	// requests and took are the ProduceTimes at the last step. usual is the mean time of a request when the rate was last 0.
	requests    int64
	took, usual time.Duration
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
	mean, produced := h.meanProduceTime()
	if h.stepped == 0 || now-h.stepped >= healingGap {
		// Healing begins. The mean covers all the time before, so the next step measures what is usual now.
		h.rate, h.restUntil, h.usual = 0, 0, 0
		h.stepped, h.charged = now, 0
		return
	}
	if produced && h.rate == 0 {
		h.usual = mean
	}
	used := int64(float64(h.charged) / (now - h.stepped).Seconds())
	switch {
	case produced && mean > h.usual+h.usual/slowdownPart+leastSlowdown:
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

// meanProduceTime covers the requests since its last call. The caller holds mu.
func (h *healingRate) meanProduceTime() (mean time.Duration, produced bool) {
	requests, took := h.produceTimes()
	if produced = requests > h.requests; produced {
		mean = (took - h.took) / time.Duration(requests-h.requests)
	}
	h.requests, h.took = requests, took
	return mean, produced
}

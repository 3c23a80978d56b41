package replication

import (
	"slices"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/internal/histogram"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// healingBroker copies responses of 1 MB as fast as its throttle and its hardware allow. Its producers' requests take 2 ms, and 20 ms
// while it copies more than they leave room for.
type healingBroker struct {
	hardware, room int64
	hasProducers   bool
	// onlyTail says that only one of 50 requests is slow without room, which hardly moves the mean.
	onlyTail bool

	now, slow time.Duration
	served    histogram.Durations
	throttle  *moveThrottle
}

const (
	throttledRate = 40e6
	healingTick   = 100 * time.Millisecond
)

func (b *healingBroker) start(mayExceed bool) *healingBroker {
	b.served.Bounds = []time.Duration{time.Millisecond, 2500 * time.Microsecond, 10 * time.Millisecond, 25 * time.Millisecond, time.Second}
	b.served.Counts = make([]int64, len(b.served.Bounds)+1)
	b.throttle = newMoveThrottle(func() time.Duration { return b.now })
	b.throttle.healing = newHealingRate(func() time.Duration { return b.now }, func() histogram.Durations {
		return b.served.Since(histogram.Durations{}) // a copy
	})
	b.throttle.setLimit(throttledRate)
	b.throttle.letHealingExceed(mayExceed)
	return b
}

// copyFor returns the bytes per second of each copy.
func (b *healingBroker) copyFor(d time.Duration, heal ...bool) []int64 {
	const response, ticks = 1_000_000, int64(time.Second / healingTick)
	rates := make([]int64, len(heal))
	for end := b.now + d; b.now < end; b.now += healingTick {
		var sent int64
		for before := int64(-1); sent > before && sent < b.hardware/ticks; {
			before = sent
			for i, heals := range heal {
				if c := (&movingCopy{throttle: b.throttle, heals: heals}); c.pause(response) == 0 {
					c.copied(response, response)
					rates[i], sent = rates[i]+response, sent+response
				}
			}
		}
		if b.hasProducers {
			b.produce(sent > b.room/ticks)
		}
	}
	for i := range rates {
		rates[i] /= int64(d / time.Second)
	}
	return rates
}

// produce serves the requests of one tick.
func (b *healingBroker) produce(overloaded bool) {
	const requests = 50
	var slow int64
	if overloaded {
		b.slow += healingTick
		slow = requests
		if b.onlyTail {
			slow = 1
		}
	}
	b.serve(requests-slow, 2*time.Millisecond)
	b.serve(slow, 20*time.Millisecond)
}

func (b *healingBroker) serve(requests int64, each time.Duration) {
	bucket, _ := slices.BinarySearch(b.served.Bounds, each)
	b.served.Counts[bucket] += requests
	b.served.Sum += time.Duration(requests) * each
}

func TestHealingUsesTheRoomThatProducersLeave(t *testing.T) {
	for name, tc := range map[string]struct {
		broker      healingBroker
		isSet, heal bool
		least, most int64
	}{
		"an idle broker":              {broker: healingBroker{hardware: 1e9}, heal: true, least: 950e6, most: 1e9},
		"room for 400 MB/s":           {broker: healingBroker{hardware: 1e9, room: 400e6, hasProducers: true}, heal: true, least: 200e6, most: 400e6},
		"only the tail is slow":       {broker: healingBroker{hardware: 1e9, room: 400e6, hasProducers: true, onlyTail: true}, heal: true, least: 200e6, most: 400e6},
		"room only for the throttle":  {broker: healingBroker{hardware: 1e9, room: 60e6, hasProducers: true}, heal: true, least: 40e6, most: 50e6},
		"the operator has set a rate": {broker: healingBroker{hardware: 1e9}, isSet: true, heal: true, least: 39e6, most: 41e6},
		"a move that does not heal":   {broker: healingBroker{hardware: 1e9}, least: 39e6, most: 41e6},
	} {
		lasts := testutil.Size(5*time.Minute, 10*time.Minute)
		b := tc.broker.start(!tc.isSet)
		if rate := b.copyFor(lasts, tc.heal)[0]; rate < tc.least || rate > tc.most {
			t.Errorf("%s: %d MB/s", name, rate/1e6)
		}
		if b.slow > lasts/10 {
			t.Errorf("%s: producers were slow for %v", name, b.slow)
		}
	}
}

func TestHealingSlowsDownWhenProducersArrive(t *testing.T) {
	b := (&healingBroker{hardware: 1e9, room: 200e6}).start(true)
	b.copyFor(time.Minute, true)
	b.hasProducers = true
	b.copyFor(6*healingStep, true)
	if rate := b.copyFor(5*healingStep, true)[0]; rate > b.room {
		t.Errorf("%d MB/s", rate/1e6)
	}
}

func TestOtherMovesKeepTheirRateBesideHealing(t *testing.T) {
	b := (&healingBroker{hardware: 1e9}).start(true)
	if rates := b.copyFor(testutil.Size(4*time.Minute, 10*time.Minute), false, true); rates[0] < 10e6 || rates[0] > 41e6 || rates[1] < 900e6 {
		t.Errorf("the other move got %d MB/s, and healing %d MB/s", rates[0]/1e6, rates[1]/1e6)
	}
}

func TestSettingTheThrottleEndsFastHealingAtOnce(t *testing.T) {
	b := (&healingBroker{hardware: 1e9}).start(true)
	b.copyFor(time.Minute, true)
	b.throttle.letHealingExceed(false)
	if rate := b.copyFor(10*time.Second, true)[0]; rate > 45e6 {
		t.Errorf("%d MB/s", rate/1e6)
	}
}

func TestAnEarlierSlowPeriodExcusesNoSlowdown(t *testing.T) {
	for _, age := range []time.Duration{2 * healingStep, time.Hour} {
		b := (&healingBroker{hardware: 1e9, room: 400e6, hasProducers: true}).start(true)
		b.now = age
		b.serve(100, 600*time.Millisecond)
		if rate := b.copyFor(time.Minute, true)[0]; rate > b.room {
			t.Errorf("%d MB/s", rate/1e6)
		}
	}
}

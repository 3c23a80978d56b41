package background

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestWorkOffersItsCPUWithoutStarving(t *testing.T) {
	for _, c := range []struct {
		name       string
		othersTake time.Duration
		offers     int
	}{
		{"idle machine", 0, 800},
		{"busy machine", 3 * time.Millisecond, 10},
		{"stopped process", time.Minute, 3},
	} {
		synctest.Test(t, func(t *testing.T) {
			var thread threadYield
			offers := 0
			for range 2400 { // 120 ms of work, in simulated time
				thread.offer(func() {
					offers++
					time.Sleep(c.othersTake)
				})
				time.Sleep(50 * time.Microsecond)
			}
			if offers != c.offers {
				t.Errorf("%s: %d offers, want %d", c.name, offers, c.offers)
			}
		})
	}
}

func TestShortJobsGiveAwayNoMoreTimeThanOneLongJob(t *testing.T) {
	const allSteps = 2400
	for _, steps := range []int{2, 4, allSteps} {
		synctest.Test(t, func(t *testing.T) {
			offers := 0
			defer enabled.Store(enabled.Swap(&scheduler{gate: gateOf(2), yieldThread: func() {
				offers++
				time.Sleep(3 * time.Millisecond) // a busy machine, in simulated time
			}}))
			for range allSteps / steps {
				var j Job
				for range steps {
					j.Step()
					time.Sleep(50 * time.Microsecond)
				}
				j.End()
			}
			if offers != 10 {
				t.Errorf("jobs of %d steps: %d offers, want 10", steps, offers)
			}
		})
	}
}

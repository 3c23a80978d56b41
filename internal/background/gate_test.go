package background

import (
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func gateOf(cpus int) *gate {
	var spare atomic.Bool
	return &gate{setSpare: spare.Store, processors: func() int {
		if spare.Load() {
			return cpus + 1
		}
		return cpus
	}}
}

func TestWhenJobsBegin(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		cpus          int
		lengths, want []time.Duration
	}{
		"one processor has no queue":          {1, []time.Duration{5 * ms, ms, ms}, []time.Duration{0, 0, 0}},
		"the last processor stays free":       {3, []time.Duration{ms, ms, ms}, []time.Duration{0, 0, ms}},
		"jobs that wait get the last CPU":     {2, []time.Duration{9 * ms, 9 * ms, ms}, []time.Duration{0, spareAfter, 9 * ms}},
		"a job that hangs delays others once": {2, []time.Duration{time.Hour, time.Hour, ms}, []time.Duration{0, spareAfter, longestTurn}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g, start, began := gateOf(c.cpus), time.Now(), make([]time.Duration, len(c.lengths))
				var jobs sync.WaitGroup
				for i, length := range c.lengths {
					jobs.Go(func() {
						defer g.leave(g.enter(BulkBytes))
						began[i] = time.Since(start)
						time.Sleep(length)
					})
					synctest.Wait()
				}
				if jobs.Wait(); !slices.Equal(began, c.want) {
					t.Errorf("the jobs began at %v, want %v", began, c.want)
				}
				if time.Sleep(spareFor); g.processors() != c.cpus || len(g.running) > 0 {
					t.Errorf("afterwards there are %d processors and %d turns", g.processors(), len(g.running))
				}
			})
		})
	}
}

func TestAJobGivesItsTurnBack(t *testing.T) {
	g := gateOf(2)
	defer enabled.Store(enabled.Swap(&scheduler{gate: g, own: g}))
	expect := func(when string, turns int) {
		if len(g.running) != turns {
			t.Errorf("%s, %d turns are taken", when, len(g.running))
		}
	}
	if allocations := testing.AllocsPerRun(10, func() { Run(func() { expect("in a job", 1) }) }); allocations > 0 {
		t.Errorf("a job allocates %v times", allocations)
	}
	defer func() { _ = recover(); expect("after a panic", 0) }()
	Run(func() { panic("in a job") })
}

func TestATransferDoesNotYieldToJobsOnOneProcessor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		polls := 0
		defer enabled.Store(enabled.Swap(&scheduler{gate: gateOf(1), poll: func() { polls++ }}))
		var j Job
		j.Step()
		j.End()
		for want := range 2 {
			if new(Work).Yield(); polls != want {
				t.Errorf("%d polls, want %d", polls, want)
			}
			time.Sleep(longestTurn)
		}
	})
}

func TestARequestDoesNotWaitForTheBrokersOwnWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		defer enabled.Store(enabled.Swap(&scheduler{gate: gateOf(2), own: gateOf(2)}))
		Run(func() {
			var j Job
			defer j.End()
			began := time.Now()
			if j.Step(); time.Since(began) > 0 {
				t.Errorf("the request has waited for %v", time.Since(began))
			}
		})
	})
}

func TestJobsShareTheProcessorsByCost(t *testing.T) {
	for _, sizes := range [][]int{{1, 8, 8, 8, 8, 8, 8}, {8, 1, 1, 1, 1, 1, 1}, {1, 2, 4, 8}} {
		synctest.Test(t, func(t *testing.T) {
			g := &gate{processors: func() int { return 2 }, setSpare: func(bool) {}}
			end, done := time.Now().Add(time.Second), make([]int, len(sizes))
			var producers sync.WaitGroup
			for i, size := range sizes {
				for range 2 { // so that the next job of this size is waiting
					producers.Go(func() {
						for time.Now().Before(end) {
							turn := g.enter(size * BulkBytes)
							time.Sleep(time.Duration(size) * 200 * time.Microsecond) // simulated
							done[i] += size
							g.leave(turn)
						}
					})
				}
			}
			if producers.Wait(); slices.Max(done) > 2*slices.Min(done) {
				t.Errorf("jobs of the sizes %v got %v of the time", sizes, done)
			}
		})
	}
}

func TestReplicationDoesNotQueueWithTransfers(t *testing.T) {
	defer enabled.Store(enabled.Swap(&scheduler{gate: gateOf(2), poll: func() { t.Error("it waits for a poll") }}))
	new(Work).YieldBriefly()
}

// All sleeps are in simulated time.
func TestAJobWithSmallStepsBesideAnotherJob(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		disk, other, longestWait time.Duration
		leastSteps               int
	}{
		"large batches": {ms / 10, 9 * ms, usualTurn + ms, 400},
		"small batches": {ms / 10, ms / 4, 2 * ms, 400},
		"a slow disk":   {100 * ms, ms / 4, ms + 2*spareAfter, 9},
	} {
		synctest.Test(t, func(t *testing.T) {
			g := &gate{processors: func() int { return 2 }, setSpare: func(bool) {}}
			defer enabled.Store(enabled.Swap(&scheduler{gate: g, yieldThread: func() {}}))
			end, steps, longest := time.Now().Add(time.Second), 0, time.Duration(0)
			var cleaner sync.WaitGroup
			cleaner.Go(func() {
				var j Job
				for ; time.Now().Before(end); steps++ {
					j.Step()
					time.Sleep(ms)
					j.Pause()
					time.Sleep(c.disk)
				}
				j.End()
			})
			for began := time.Now(); began.Before(end); began = time.Now() {
				turn := g.enter(BulkBytes)
				longest = max(longest, time.Since(began))
				time.Sleep(c.other)
				g.leave(turn)
			}
			if cleaner.Wait(); steps < c.leastSteps || longest > c.longestWait || len(g.running) > 0 {
				t.Errorf("%s: %d steps, the other job has waited for %v, and %d turns are left", name, steps, longest, len(g.running))
			}
		})
	}
}

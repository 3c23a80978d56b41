package pace

import (
	"context"
	"errors"
	"math"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestCharge(t *testing.T) {
	type step struct {
		at    time.Duration
		bytes int64
		pause time.Duration
	}
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		o     Options
		rate  float64
		steps []step
	}{
		"time pays the debt":    {Options{}, 1000, []step{{0, 500, 500 * ms}, {250 * ms, 0, 250 * ms}, {500 * ms, 1000, time.Second}}},
		"savings are limited":   {Options{Allowance: time.Second}, 1000, []step{{time.Hour, 1000, 0}, {time.Hour, 500, 500 * ms}}},
		"idle time is dropped":  {Options{Allowance: time.Second, ForgetIdle: true}, 1000, []step{{500 * ms, 500, 0}, {time.Hour, 100, 100 * ms}}},
		"long debt is forgiven": {Options{MaxPause: time.Minute}, 1, []step{{0, 1 << 20, time.Minute}, {time.Minute, 0, 0}}},
		"no limit":              {Options{}, math.MaxFloat64, []step{{0, math.MaxInt64, 0}}},
		"tiny rate":             {Options{}, 1e-300, []step{{0, 1, forever}}},
		"rate 0":                {Options{}, 0, []step{{time.Hour, 0, forever}}},
	} {
		var now time.Duration
		c.o.Elapsed = func() time.Duration { return now }
		p := New(c.o)
		p.SetRate(c.rate)
		for _, s := range c.steps {
			now = s.at
			if p.SetRate(c.rate); p.Charge(s.bytes) != s.pause { // the same rate again changes nothing
				t.Errorf("%s: %+v: the pause is %v", name, s, p.Charge(0))
			}
		}
	}
}

func TestCallersShareTheRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, began := New(Options{}), time.Now()
		p.SetRate(1000)
		var callers sync.WaitGroup
		for range 3 {
			callers.Go(func() {
				for range 10 {
					if err := p.Wait(t.Context(), 100); err != nil {
						t.Error(err)
					}
				}
			})
		}
		callers.Wait()
		if took := time.Since(began).Round(time.Millisecond); took != 2900*time.Millisecond {
			t.Errorf("3000 bytes took %v", took)
		}
	})
}

func TestWaitNoticesANewRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var rate atomic.Int64
		set, polled := New(Options{}), New(Options{Rate: rate.Load})
		set.SetRate(0)
		began := time.Now()
		time.AfterFunc(1500*time.Millisecond, func() {
			set.SetRate(1)
			rate.Store(1)
		})
		var waits sync.WaitGroup
		for p, want := range map[*Pacer]time.Duration{set: 1500 * time.Millisecond, polled: 2 * time.Second} {
			waits.Go(func() {
				if err := p.Wait(t.Context(), 1000); err != nil || time.Since(began) != want {
					t.Errorf("returned %v after %v, want %v", err, time.Since(began), want)
				}
			})
		}
		waits.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := set.Wait(ctx, 1); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("with a debt of 1000 seconds: %v", err)
		}
	})
}

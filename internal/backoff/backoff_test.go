package backoff

import (
	"context"
	"errors"
	"math"
	"testing"
	"testing/synctest"
	"time"
)

func TestSleep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		for _, c := range []struct {
			d, takes time.Duration
			err      error
		}{
			{-time.Second, 0, nil},
			{time.Second, time.Second, nil},
			{time.Hour, 59 * time.Second, context.DeadlineExceeded},
			{0, 0, context.DeadlineExceeded},
		} {
			began := time.Now()
			if err := Sleep(ctx, c.d); !errors.Is(err, c.err) || time.Since(began) != c.takes {
				t.Errorf("a sleep of %v took %v and returned %v, want %v and %v", c.d, time.Since(began), err, c.takes, c.err)
			}
		}
	})
}

func TestDoubled(t *testing.T) {
	for _, c := range []struct {
		first, longest time.Duration
		times          int
		want           time.Duration
	}{
		{10, 100, 0, 10},
		{10, 100, 3, 80},
		{10, 100, 4, 100},
		{10, 5, 0, 5},
		{0, 100, 70, 0},
		{time.Hour, math.MaxInt64, 30, math.MaxInt64},
		{time.Second, time.Minute, math.MaxInt, time.Minute},
	} {
		if got := Doubled(c.first, c.longest, c.times); got != c.want {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}

func TestJitterOnlyShortens(t *testing.T) {
	for _, d := range []time.Duration{-1, 0, 1, 4} {
		if got := Jitter(d); got != d {
			t.Errorf("%d became %d", d, got)
		}
	}
	seen := map[time.Duration]bool{}
	for range 1000 {
		seen[Jitter(10)] = true
	}
	if len(seen) != 3 || !seen[8] || !seen[9] || !seen[10] {
		t.Errorf("10 became %v", seen)
	}
}

func TestBackoffDoublesUntilReset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := Backoff{First: time.Second, Longest: 5 * time.Second}
		for range 2 {
			for _, seconds := range []time.Duration{1, 2, 4, 5, 5} {
				began, bound := time.Now(), seconds*time.Second
				if err := b.Wait(t.Context()); err != nil || time.Since(began) > bound || time.Since(began) < bound*4/5 {
					t.Errorf("a pause of %v took %v: %v", bound, time.Since(began), err)
				}
			}
			b.Reset()
		}
	})
}

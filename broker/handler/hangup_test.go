package handler

import (
	"testing"
	"testing/synctest"
	"time"
)

type leavesAt struct{ time.Time }

func (c leavesAt) HungUp() bool { return !time.Now().Before(c.Time) }

func TestChangeOfTheClusterEndsWhenItsClientHasGone(t *testing.T) {
	for leaves, want := range map[time.Duration]time.Duration{0: 2 * time.Second, 5 * time.Second: 5 * time.Second, time.Hour: 30 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			ctx, cancel := (&Request{Ctx: t.Context(), Client: leavesAt{began.Add(leaves)}}).withTimeout(30_000)
			defer cancel()
			if <-ctx.Done(); time.Since(began) != want {
				t.Errorf("the client left after %v, and the request ended after %v", leaves, time.Since(began))
			}
		})
	}
}

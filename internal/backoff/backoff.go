// Package backoff has the pauses of retry loops: a sleep that ends with its context, and a pause that doubles after each failure.
package backoff

import (
	"context"
	"math/rand/v2"
	"time"
)

// Sleep waits for d, or until ctx ends. It returns the error of ctx.
func Sleep(ctx context.Context, d time.Duration) error {
	if d <= 0 {
		return ctx.Err()
	}
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
	return ctx.Err()
}

// Doubled returns first, doubled a number of times, but at most longest. It has no jitter, so it suits a loop that gives up after
// a number of attempts: jitter would make that loop give up sooner.
func Doubled(first, longest time.Duration, times int) time.Duration {
	if first > longest>>times {
		return longest
	}
	return first << times
}

// Jitter shortens d by up to a fifth, so that callers that failed together do not retry together. It never lengthens d, so a
// documented upper bound holds.
func Jitter(d time.Duration) time.Duration {
	if d <= 0 {
		return d
	}
	return d - rand.N(d/5+1)
}

// Backoff is the pause of one retry loop. The pause doubles from First to Longest, and has jitter. A Backoff is not safe for
// concurrent use.
type Backoff struct {
	First, Longest time.Duration

	failures int
}

// Next counts a failure, and returns the pause before the next attempt.
func (b *Backoff) Next() time.Duration {
	b.failures++
	return Jitter(Doubled(b.First, b.Longest, b.failures-1))
}

// Wait sleeps for the next pause. It returns the error of ctx.
func (b *Backoff) Wait(ctx context.Context) error { return Sleep(ctx, b.Next()) }

// Reset makes the next pause the first again.
func (b *Backoff) Reset() { b.failures = 0 }

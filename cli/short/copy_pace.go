package short

import (
	"context"
	"time"

	"github.com/gregor-broker/gregor/cli"
)

// pace limits the records a second. A rate of 0 means no limit.
type pace struct {
	rate float64
	next time.Time
}

func (p *pace) wait(ctx context.Context) error {
	if p.rate == 0 {
		return nil
	}
	const slack = 20 * time.Millisecond // makes up for late timers, but allows no burst after a pause
	now := time.Now()
	if now.Sub(p.next) > slack {
		p.next = now
	}
	if p.next.After(now) && !cli.Pause(ctx, p.next.Sub(now)) {
		return ctx.Err()
	}
	p.next = p.next.Add(time.Duration(float64(time.Second) / p.rate))
	return nil
}

// Package pace keeps background work, such as compaction and uploads, below a number of bytes per second.
//
// Bytes are a debt that time pays off. So a piece of any size can pass, and the pause after it is in proportion to its size.
package pace

import (
	"context"
	"math"
	"sync"
	"time"
)

// Unlimited is the lowest rate that limits nothing. It is the default of Kafka's settings.
const Unlimited = math.MaxInt64

// Options go with New.
type Options struct {
	// Allowance is for how long an unused rate is saved up. It makes up for late timers, and for the time that the work takes.
	Allowance time.Duration
	// ForgetIdle drops the savings once they exceed Allowance, so that work does not begin with a burst after an idle time.
	ForgetIdle bool
	// MaxPause forgives the debt that would take longer to pay off. 0 forgives nothing.
	MaxPause time.Duration
	// Rate, if not nil, replaces SetRate. Wait calls Rate first, and then every second.
	Rate func() int64
	// Elapsed is a clock that never goes back. The default is the time since New.
	Elapsed func() time.Duration
}

// Pacer limits the bytes of all its callers together. Its methods may be called from any goroutine.
type Pacer struct {
	o Options

	mu   sync.Mutex
	rate float64
	// debt is in bytes as of at. It is negative for savings.
	debt float64
	at   time.Duration
	// changed is closed when the rate changes. It is nil while no Wait has slept.
	changed chan struct{}
}

// New returns a Pacer whose rate is Unlimited.
func New(o Options) *Pacer {
	if o.Elapsed == nil {
		began := time.Now()
		o.Elapsed = func() time.Duration { return time.Since(began) }
	}
	return &Pacer{o: o, rate: Unlimited}
}

// SetRate takes effect at once, also for calls of Wait that sleep. A new rate starts without debt. A rate of 0 lets nothing pass.
func (p *Pacer) SetRate(bytesPerSecond float64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if bytesPerSecond == p.rate {
		return
	}
	p.rate, p.debt, p.at = bytesPerSecond, 0, p.o.Elapsed()
	if p.changed != nil {
		close(p.changed)
		p.changed = nil
	}
}

// Charge counts bytes, and returns how long it takes until all bytes so far are paid off. It does not wait.
func (p *Pacer) Charge(bytes int64) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.charge(bytes)
}

// forever is the longest pause. It keeps a tiny rate from overflowing a time.Duration.
const forever = 100 * 365 * 24 * time.Hour

// charge is Charge for a caller that holds mu.
func (p *Pacer) charge(bytes int64) time.Duration {
	switch {
	case p.rate >= Unlimited:
		return 0
	case p.rate <= 0:
		return forever
	}
	now := p.o.Elapsed()
	p.debt, p.at = p.debt-p.rate*(now-p.at).Seconds(), now
	if savings := p.rate * p.o.Allowance.Seconds(); !p.o.ForgetIdle {
		p.debt = max(p.debt, -savings)
	} else if p.debt < -savings {
		p.debt = 0
	}
	if p.debt += float64(bytes); p.o.MaxPause > 0 {
		p.debt = min(p.debt, p.rate*p.o.MaxPause.Seconds())
	}
	return time.Duration(min(max(p.debt, 0)/p.rate*float64(time.Second), float64(forever)))
}

// Wait sleeps until the earlier bytes are paid off, and then counts bytes. It returns the error of ctx.
func (p *Pacer) Wait(ctx context.Context, bytes int) error {
	for ctx.Err() == nil {
		longest := forever
		if p.o.Rate != nil {
			p.SetRate(float64(p.o.Rate()))
			longest = time.Second
		}
		pause, changed := p.admit(bytes)
		if pause == 0 {
			break
		}
		timer := time.NewTimer(min(pause, longest))
		select {
		case <-timer.C:
		case <-changed:
		case <-ctx.Done():
		}
		timer.Stop()
	}
	return ctx.Err()
}

// admit counts bytes if there is no debt. Otherwise it returns the pause, and a channel that is closed when the rate changes.
func (p *Pacer) admit(bytes int) (time.Duration, <-chan struct{}) {
	p.mu.Lock()
	defer p.mu.Unlock()
	pause := p.charge(0)
	if pause == 0 {
		p.charge(int64(bytes))
	} else if p.changed == nil {
		p.changed = make(chan struct{})
	}
	return pause, p.changed
}

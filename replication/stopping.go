package replication

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/internal/backoff"
)

// stops are the graceful shutdowns that PrepareStop has announced.
type stops struct {
	// own says that this broker stops, and other that any other broker ever has.
	own, other atomic.Bool
	// epochs maps the ids of the other brokers to their epochs. An entry has no effect once its broker has registered again.
	epochs sync.Map
}

// PrepareStop is called on every broker before the broker with the given id and epoch shuts down. It returns when the affected
// partitions are drained, or after five seconds.
//
// On the stopping broker, PrepareStop seals all partitions for good, and the controlled shutdown then completes their handover. On the
// other brokers, the partitions that are about to fall below min.insync.replicas begin to reject acks=all. Otherwise their last
// requests would fail after the append, and the retries would be duplicates.
func (m *Manager) PrepareStop(ctx context.Context, broker int32, epoch int64) {
	ctx, cancel := context.WithTimeout(ctx, longestSeal)
	defer cancel()
	if s := m.env.stops; broker == m.env.nodeID {
		s.own.Store(true)
	} else {
		s.epochs.Store(broker, epoch)
		s.other.Store(true)
	}
	all := m.all()
	InEachDir(ctx, all, func(ctx context.Context, indexes []int) []Outcome[struct{}] {
		ends := make([]int64, len(indexes))
		for n, i := range indexes {
			ends[n] = all[i].beginDrain()
		}
		for n, i := range indexes {
			all[i].awaitDrained(ctx, ends[n])
		}
		return make([]Outcome[struct{}], len(indexes))
	})
}

var errLosesMinISR = fmt.Errorf("%w: a broker that min.insync.replicas requires is shutting down", kerr.NotEnoughReplicas)

// losesMinISR says that the ISR is large enough only with followers that are about to stop. The caller holds role.
func (l *leadership) losesMinISR() bool {
	if !l.env.stops.other.Load() || l.state.underMinISR() {
		return false
	}
	staying := int32(len(l.state.isr))
	for _, id := range l.state.isr {
		if stopping, ok := l.env.stops.epochs.Load(id); ok {
			if epoch, _ := l.env.brokerState(id); stopping == epoch {
				staying--
			}
		}
	}
	return staying < l.state.requiredISR()
}

func (p *Partition) isAffectedByStop() bool {
	p.role.RLock()
	defer p.role.RUnlock()
	l, err := p.leads()
	return err == nil && (p.env.stops.own.Load() || l.losesMinISR())
}

// beginDrain returns the end of the records that a stop has to wait for.
func (p *Partition) beginDrain() (end int64) {
	if !p.isAffectedByStop() {
		return 0
	}
	p.role.Lock() // waits for the appends that began before the stop was announced
	end = p.log.Load().LogEndOffset()
	p.role.Unlock()
	p.CommitDirectly()
	return end
}

// awaitDrained polls, so that fetches need not look for a waiter that exists once in the life of a process.
func (p *Partition) awaitDrained(ctx context.Context, end int64) {
	drained := func() bool {
		p.role.RLock()
		defer p.role.RUnlock()
		l, err := p.leads()
		p.mu.Lock()
		defer p.mu.Unlock()
		return err != nil || l.isDrainedTo(end)
	}
	for p.watermark.Load() < end && !drained() {
		if backoff.Sleep(ctx, time.Millisecond) != nil {
			return
		}
	}
}

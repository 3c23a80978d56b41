package replication

import (
	"context"
	"fmt"
	"maps"
	"math"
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
	// slow says that the drain of this broker has taken longer than quickDrain.
	slow atomic.Bool
	// epochs maps the ids of the other brokers to their epochs. An entry has no effect once its broker has registered again.
	epochs sync.Map
}

// quickDrain is how long the drained partitions of a stopping broker wait for the others, so that one request can move them all.
// After that, the broker reports its replicas as in maintenance, and each partition moves as soon as it is drained.
const quickDrain = 100 * time.Millisecond

// PrepareStop is called on every broker before the broker with the given id and epoch shuts down. It returns when the affected
// partitions are drained, or after five seconds without progress.
//
// On the stopping broker, PrepareStop seals all partitions for good, and the controlled shutdown then completes their handover. On the
// other brokers, the partitions that are about to fall below min.insync.replicas begin to reject acks=all. Otherwise their last
// requests would fail after the append, and the retries would be duplicates.
func (m *Manager) PrepareStop(ctx context.Context, broker int32, epoch int64) {
	if s := m.env.stops; broker == m.env.nodeID {
		s.own.Store(true)
		defer time.AfterFunc(quickDrain, func() {
			s.slow.Store(true)
			m.reportDegraded()
		}).Stop()
	} else {
		s.epochs.Store(broker, epoch)
		s.other.Store(true)
	}
	all := m.all()
	InEachDir(ctx, all, func(ctx context.Context, indexes []int) []Outcome[struct{}] {
		ends := map[*Partition]int64{}
		for _, i := range indexes {
			ends[all[i]] = all[i].beginDrain()
		}
		if records := awaitDrained(ctx, ends); records > 0 {
			m.opts.Log.Warn().Int32("stopping", broker).Int("partitions", len(ends)).Int64("records", records).
				Msg("a broker stops before the followers have all records; producers may lose or repeat those records")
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

// beginDrain returns the end of the records that a stop has to wait for, or Unknown if the stop does not affect the partition.
func (p *Partition) beginDrain() (end int64) {
	if !p.isAffectedByStop() {
		return Unknown
	}
	p.role.Lock() // waits for the appends that began before the stop was announced
	end = p.log.Load().LogEndOffset()
	p.role.Unlock()
	p.CommitDirectly()
	return end
}

// awaitDrained waits for as long as the followers make progress. It removes the drained partitions from ends, and returns how many
// records the others lack. It polls, so that fetches need not look for a waiter that exists once in the life of a process.
func awaitDrained(ctx context.Context, ends map[*Partition]int64) int64 {
	least, since := int64(math.MaxInt64), time.Now()
	for {
		var records int64
		maps.DeleteFunc(ends, func(p *Partition, end int64) bool {
			left := p.undrained(end)
			records += left
			return left == 0
		})
		if records < least {
			least, since = records, time.Now()
		}
		if records == 0 || time.Since(since) >= longestSeal || backoff.Sleep(ctx, time.Millisecond) != nil {
			return records
		}
	}
}

// undrained counts the records below end that a stop still has to wait for. Forwarded batches in flight count as one more record.
func (p *Partition) undrained(end int64) (records int64) {
	if end == Unknown {
		return 0
	}
	p.role.RLock()
	defer p.role.RUnlock()
	l, err := p.leads()
	if err != nil {
		return 0
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.watermark.Load() < end {
		records = max(end-l.drainedTo(), 0)
	}
	if l.hasForwarded() {
		records++
	}
	return records
}

package census

import (
	"context"
	"errors"
	"maps"
	"sync"
	"time"

	"github.com/gregor-broker/gregor/coordinator/group"
	"github.com/gregor-broker/gregor/coordinator/runtime"
	"github.com/gregor-broker/gregor/coordinator/txn"
	"github.com/gregor-broker/gregor/storage"
)

// Sources are the parts of a broker that hold state.
type Sources struct {
	Logs         *storage.Manager
	Groups       *runtime.Runtime[*group.Shard]
	Transactions *runtime.Runtime[*txn.Shard]
	// Connections counts the open connections by listener.
	Connections func() map[string]int
}

// counter keeps the last tally of each shard, so that a slow shard does not open the gate.
type counter struct {
	Sources
	// tolerance is the weight by which a family may be underestimated. It bounds the tallies, even if each id is its own family.
	tolerance            int64
	groups, transactions map[int32]*tally
}

func (c *counter) count(ctx context.Context) *tally {
	c.groups = countShards(ctx, c.Groups, c.groups, c.tolerance, func(s *group.Shard, t *tally) {
		for id, offsets := range s.OffsetCounts() {
			t.add(Groups, id, 1, weightOfGroup(offsets))
		}
	})
	c.transactions = countShards(ctx, c.Transactions, c.transactions, c.tolerance, func(s *txn.Shard, t *tally) {
		for id, size := range s.Sizes() {
			t.add(TransactionalIDs, id, 1, weightOfTransactionalID(size))
		}
	})
	all := newTally()
	for _, t := range c.groups {
		all.merge(t)
	}
	for _, t := range c.transactions {
		all.merge(t)
	}
	for _, log := range c.Logs.Logs() {
		topic := log.TopicPartition().Topic
		producers, _ := log.Producers()
		all.add(Producers, topic, producers, int64(producers)*producerWeight)
		all.add(Partitions, topic, 1, partitionWeight)
	}
	for listener, open := range c.Connections() {
		all.add(Connections, listener, open, int64(open)*connectionWeight)
	}
	return all
}

const shardTimeout = time.Second

// errCounted ends a call to a shard at once. A reply would wait for the high watermark, but uncommitted state takes memory too.
var errCounted = errors.New("the shard is counted")

// countShards returns a tally for each shard of a coordinator. A shard that does not respond keeps its previous tally.
func countShards[S runtime.Shard](
	ctx context.Context, r *runtime.Runtime[S], previous map[int32]*tally, tolerance int64, count func(S, *tally),
) map[int32]*tally {
	ctx, cancel := context.WithTimeout(ctx, shardTimeout)
	defer cancel()
	partitions := r.Partitions()
	tallies := map[int32]*tally{}
	var mu sync.Mutex
	var calls sync.WaitGroup
	for p := range partitions {
		calls.Go(func() {
			latest := previous[p]
			// The handler has either ended when Read returns, or never runs.
			_, _ = runtime.Read(ctx, r, p, func(s S, _ time.Time, _ runtime.Ticket) runtime.Result {
				latest = newTally()
				count(s, latest)
				latest.keepFamiliesAbove(tolerance / int64(len(partitions)))
				return runtime.Result{Refused: errCounted}
			})
			mu.Lock()
			defer mu.Unlock()
			tallies[p] = latest
		})
	}
	calls.Wait()
	maps.DeleteFunc(tallies, func(_ int32, t *tally) bool { return t == nil })
	return tallies
}

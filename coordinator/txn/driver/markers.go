package driver

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/coordinator/group"
	"github.com/gregor-broker/gregor/coordinator/runtime"
	"github.com/gregor-broker/gregor/coordinator/txn"
	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/replication"
)

// Markers ends transactions: it writes their markers to the partitions that
// took part, wherever those are led, and then tells the coordinator.
//
// A transaction that is decided must end, so markers are tried until they are
// written. One goroutine does that for each transaction and there is never more
// than one for a transactional id: a second one would write its markers late,
// maybe into the next transaction of a producer that keeps its epoch.
type Markers struct {
	o   MarkersOptions
	ctx context.Context //nolint:containedctx // ends all retries, whoever asked for them
	end context.CancelFunc
	wg  sync.WaitGroup

	mu     sync.Mutex
	closed bool
	// jobs are the transactions under way, by transactional id.
	jobs map[string]*markerJob
	// since is, by partition of the coordinator's topic, the first coordinator
	// epoch whose markers are not another broker's, or another job's, to write.
	since map[int32]int32
}

// MarkersOptions is what Markers works with.
type MarkersOptions struct {
	NodeID     int32
	Image      func() *metadata.Image
	Partitions *replication.Manager
	Groups     runtime.Caller[*group.Shard]
	// Transactions is told when all markers are written.
	Transactions runtime.Caller[*txn.Shard]
	// Peers reaches the leaders of other partitions; may be nil.
	Peers Peers
	// Gate keeps writes and markers from a transaction that is not theirs; may be nil.
	Gate Gate
	Now  func() time.Time
	Log  zerolog.Logger
	// Timeout is how long a marker may take to be committed before it is tried
	// again.
	Timeout time.Duration
}

type markerJob struct {
	txn.SendMarkers
	partition, coordinatorEpoch int32
	// receipts are those of the markers that are written.
	receipts []txn.Receipt

	cancel context.CancelFunc
	done   chan struct{}
}

// NewMarkers returns Markers that work until Close.
func NewMarkers(o MarkersOptions) *Markers {
	m := &Markers{o: o, jobs: make(map[string]*markerJob), since: make(map[int32]int32)}
	m.ctx, m.end = context.WithCancel(context.Background())
	return m
}

// Close ends all retries. What is not written by then is asked for again when
// the coordinator's shard is loaded the next time.
func (m *Markers) Close() {
	m.mu.Lock()
	m.closed = true
	m.mu.Unlock()
	m.end()
	m.wg.Wait()
}

// Send has the markers of a transaction written, decided by the coordinator's
// shard of a partition in a leader epoch. It does not block. A job that is under
// way for the same transactional id is ended first.
func (m *Markers) Send(partition, coordinatorEpoch int32, what txn.SendMarkers) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed || coordinatorEpoch < m.since[partition] {
		return
	}
	ctx, cancel := context.WithCancel(m.ctx)
	j := &markerJob{SendMarkers: what, partition: partition, coordinatorEpoch: coordinatorEpoch, cancel: cancel, done: make(chan struct{})}
	before := m.jobs[what.TransactionalID]
	m.jobs[what.TransactionalID] = j
	m.wg.Go(func() {
		defer m.finished(j)
		if before != nil {
			before.cancel()
			<-before.done
			if !m.pending(ctx, j) {
				return
			}
		}
		m.run(ctx, j)
	})
}

// Leadership cancels the jobs that earlier shards requested: the current coordinator requests
// the markers of all transactions that are not completed. A job that continued could write its
// markers long after they were already written, and a partition cannot always detect that: a
// partition whose topic was recreated does not know the newer coordinator's epoch. Leadership
// must be called before the coordinator is notified, and does not block.
func (m *Markers) Leadership(c replication.LeadershipChange) {
	if c.Partition.Topic() != metadata.TransactionsTopic {
		return
	}
	since := c.Epoch
	if !c.Leader {
		since++
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if !c.Leader && since <= m.since[c.Partition.Index()] {
		return // news about the past
	}
	m.since[c.Partition.Index()] = since
	for _, j := range m.jobs {
		if j.partition == c.Partition.Index() && j.coordinatorEpoch < since {
			j.cancel()
		}
	}
}

func (m *Markers) finished(j *markerJob) {
	j.cancel()
	m.mu.Lock()
	if m.jobs[j.TransactionalID] == j {
		delete(m.jobs, j.TransactionalID)
	}
	m.mu.Unlock()
	close(j.done)
}

// Pending counts the transactions whose markers are not all written.
func (m *Markers) Pending() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.jobs)
}

const (
	markerBackoff    = 10 * time.Millisecond
	markerMaxBackoff = time.Second
)

// run writes until nothing is left, then completes.
func (m *Markers) run(ctx context.Context, j *markerJob) {
	left := j.Partitions
	pause := backoff.Backoff{First: markerBackoff, Longest: markerMaxBackoff}
	for {
		var fenced bool
		if left, fenced = m.writeAll(ctx, j, left); fenced {
			m.log(j).Warn().Msg("another broker coordinates the transaction now, and will write its markers")
			return
		}
		if ctx.Err() != nil {
			return
		}
		if len(left) == 0 && !m.complete(ctx, j) {
			return
		}
		if pause.Wait(ctx) != nil {
			return
		}
	}
}

func (m *Markers) log(j *markerJob) *zerolog.Logger {
	l := m.o.Log.With().Str("transactional_id", j.TransactionalID).Int64("producer_id", j.ProducerID).Int16("epoch", j.Epoch).Logger()
	return &l
}

// pending tells whether a transaction still waits for its markers. A shard that was
// loaded asks for all that it found undone, and the job of before may have completed
// it since: markers that are written once more then would end the next transaction
// of a producer that keeps its epoch.
func (m *Markers) pending(ctx context.Context, j *markerJob) bool {
	pause := backoff.Backoff{First: markerBackoff, Longest: markerMaxBackoff}
	for {
		response, err := m.o.Transactions.Call(ctx, j.partition, func(s *txn.Shard, now time.Time, t runtime.Ticket) runtime.Result {
			return s.Pending(now, t, j.completion())
		})
		if !triedAgain(err) {
			is, _ := response.(bool)
			return is
		}
		if pause.Wait(ctx) != nil {
			return false
		}
	}
}

func (j *markerJob) completion() txn.Completion {
	return txn.Completion{
		TransactionalID: j.TransactionalID, ProducerID: j.ProducerID, Epoch: j.Epoch, Commit: j.Commit, DecidedMs: j.DecidedMs,
		Receipts: txn.EncodeReceipts(j.receipts),
	}
}

// triedAgain tells which errors of a shard pass without its being loaded anew, when
// it would ask again.
func triedAgain(err error) bool {
	return errors.Is(err, kerr.CoordinatorLoadInProgress) || errors.Is(err, kerr.NotEnoughReplicas)
}

// complete tells the coordinator and says whether to try that again, as while too
// few replicas of its log are in sync. If the shard is gone or loads its log again,
// it will ask for the markers once more.
func (m *Markers) complete(ctx context.Context, j *markerJob) (again bool) {
	_, err := m.o.Transactions.Call(ctx, j.partition, func(s *txn.Shard, now time.Time, t runtime.Ticket) runtime.Result {
		return s.Complete(now, t, j.completion())
	})
	if err != nil && ctx.Err() == nil {
		m.log(j).Info().Err(err).Msg("transaction is not completed")
	}
	return triedAgain(err)
}

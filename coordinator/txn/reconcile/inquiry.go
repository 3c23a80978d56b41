package reconcile

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/gregor-broker/gregor/coordinator/txn"
	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/replication"
	"github.com/gregor-broker/gregor/storage"
)

// How a partition's leader asks the coordinators about its unverified transactions. A log does not know a producer's
// transactional id, so all shards are asked. Each shard responds from memory.

// examineTimeout bounds the wait for a shard's answer.
const examineTimeout = 500 * time.Millisecond

func (r *Reconciler) runInquiries(ctx context.Context) {
	sweeps := time.NewTicker(r.o.SweepInterval)
	defer sweeps.Stop()
	var openBefore map[openKey]bool
	var again <-chan time.Time
	pending, pause := unverifiedPartitions{}, backoff.Backoff{First: firstPause, Longest: longestPause}
	for {
		select {
		case <-r.o.Gate.wake:
		case <-again:
		case <-sweeps.C:
			openBefore = r.sweep(pending, openBefore)
		case <-ctx.Done():
			return
		}
		r.o.Gate.takeUnverified(pending)
		var asked bool
		if pending, asked = r.inquire(ctx, pending); len(pending) == 0 {
			r.o.Gate.resetDeadlines()
			again = nil
			pause.Reset()
		} else {
			again = time.After(pause.Next())
		}
		// Fenced producers that keep writing must not keep the coordinators busy.
		if asked && backoff.Sleep(ctx, firstPause) != nil {
			return
		}
	}
}

// sweep requests an inquiry about the transactions that were also open at the last sweep. It returns all open transactions.
func (r *Reconciler) sweep(pending unverifiedPartitions, before map[openKey]bool) map[openKey]bool {
	now := map[openKey]bool{}
	partitions := r.o.Partitions.WithOpenTransactions()
	for i, seen := range replication.Inspect(partitions, func(p *replication.Partition) (view, error) { return viewOf(p, nil) }) {
		p := partitions[i]
		for _, o := range seen.Value.open { // none if the leadership has just ended
			key := openKey{p, seen.Value.term.Epoch, o.ProducerID, o.FirstOffset}
			if now[key] = true; before[key] {
				pending.add(p, o.ProducerID)
			}
		}
	}
	r.o.Gate.forgetEnded(now)
	return now
}

// view is what a leader's log says about transactions.
type view struct {
	open []txn.Open
	term replication.Term
	// producers are the transactional ones among those that were asked for.
	producers []storage.ProducerState
}

func viewOf(p *replication.Partition, producers map[int64]bool) (v view, err error) {
	if v.open, v.term, err = openIn(p); err == nil && len(producers) > 0 {
		v.producers, err = producersOf(p, sortedKeys(producers))
	}
	return v, err
}

// inquiry is what one round asks about.
type inquiry struct {
	examineRequest
	keys map[txn.Open]openKey
	// closed are those that the gate keeps closed.
	closed map[txn.Open]bool
	// partitions are the partitions in which each producer is unverified.
	partitions map[int64][]*replication.Partition
}

// add adds the unverified transactions of a partition. It fails if the metadata lacks this broker's election, which the
// coordinators must know before they respond.
func (q *inquiry) add(g *Gate, img *metadata.Image, p *replication.Partition, producers map[int64]bool, v view) (ok bool) {
	open, term := v.open, v.term
	if len(open)+len(producers) == 0 || !isOwn(img, p) {
		return true
	}
	if img.TopicByID(p.TopicID()) == nil || !knows(img, p.Topic(), p.Index(), term.Epoch) {
		return false
	}
	note := func(id int64, epoch int16) {
		q.Epochs[id], q.partitions[id] = max(q.Epochs[id], epoch), append(q.partitions[id], p)
	}
	for _, o := range open {
		key := openKey{p, term.Epoch, o.ProducerID, o.FirstOffset}
		if q.closed[o] = o.FirstOffset < term.Start && !g.isConfirmed(key); q.closed[o] || producers[o.ProducerID] {
			q.Open, q.Terms, q.keys[o] = append(q.Open, o), append(q.Terms, term.Epoch), key
			note(o.ProducerID, o.Epoch)
		}
	}
	q.Truncated = append(q.Truncated, g.truncated(p, open, term)...)
	for _, s := range v.producers {
		note(s.ProducerID, s.ProducerEpoch)
	}
	return true
}

func (q *inquiry) confirm(g *Gate, open []txn.Open) {
	for _, o := range open {
		if key, ok := q.keys[o]; ok {
			g.confirm(key)
		}
	}
	g.changed()
}

// accept opens the gate for what is current, and writes the markers of decided transactions that it keeps closed.
// It returns the producers for which that failed.
func (r *Reconciler) accept(ctx context.Context, q *inquiry, a txn.Agreed) (left []int64) {
	q.confirm(r.o.Gate, a.Current)
	closed := slices.DeleteFunc(slices.Clone(a.Decided), func(e txn.Ending) bool { return !q.closed[e.Open] })
	if len(closed) == 0 {
		return nil
	}
	if _, err := r.endEach(ctx, q.Scope, closed); err != nil {
		for _, e := range closed {
			left = append(left, e.ProducerID)
		}
	}
	return left
}

// inquire returns the partitions that remain unverified, and whether it had anything to ask.
func (r *Reconciler) inquire(ctx context.Context, pending unverifiedPartitions) (left unverifiedPartitions, asked bool) {
	img, left := r.o.Image(), unverifiedPartitions{}
	q := &inquiry{keys: map[txn.Open]openKey{}, closed: map[txn.Open]bool{}, partitions: map[int64][]*replication.Partition{}}
	q.Scope, q.Epochs = ofCluster(img), map[int64]int16{}
	partitions := slices.Collect(maps.Keys(pending))
	for i, seen := range replication.Inspect(partitions, func(p *replication.Partition) (view, error) { return viewOf(p, pending[p]) }) {
		// An unverified partition whose disk hangs is dropped. The next write or sweep adds it again.
		if p := partitions[i]; seen.Err == nil && !q.add(r.o.Gate, img, p, pending[p], seen.Value) {
			left[p] = maps.Clone(pending[p]) // a call that hangs may still read pending
		}
	}
	if len(q.Epochs) == 0 {
		return left, false
	}
	for _, id := range r.resolve(ctx, img, q) {
		for _, p := range q.partitions[id] {
			left.add(p, id)
		}
	}
	return left, true
}

// resolve confirms or repairs, and returns the producers for which that was not possible yet.
func (r *Reconciler) resolve(ctx context.Context, img *metadata.Image, q *inquiry) (left []int64) {
	finding := r.askCoordinators(ctx, img, q)
	open, known := txn.ByProducer(q.Open), setOf(finding.Known)
	var unknown []int64
	for _, id := range sortedKeys(q.Epochs) {
		switch {
		case known[id] || len(open[id]) == 0:
		case img.Topic(metadata.TransactionsTopic) == nil: // the producer may have a coordinator whose topic this image lacks
			q.confirm(r.o.Gate, open[id])
		case finding.Complete:
			unknown = append(unknown, id)
		default:
			left = append(left, id)
		}
	}
	if left = slices.Concat(left, finding.Deferred, r.accept(ctx, q, finding.Agreed)); len(finding.Disputed)+len(unknown) == 0 {
		return left
	}
	done, err := r.repair(ctx, finding.Disputed, unknown, nil)
	left = append(left, r.accept(ctx, q, done.agreed)...)
	if err := errors.Join(err, done.unfinished); err != nil {
		r.o.Log.Debug().Err(err).Msg("transactions are not reconciled yet")
		return slices.Concat(left, finding.Disputed, unknown)
	}
	return left
}

// askCoordinators confirms what a broker finds current without waiting for the other brokers.
func (r *Reconciler) askCoordinators(ctx context.Context, img *metadata.Image, q *inquiry) (all examined) {
	ctx, cancel := context.WithTimeout(ctx, 4*examineTimeout)
	defer cancel()
	byLeader := ShardsByLeader(img.Topic(metadata.TransactionsTopic))
	all.Complete = true
	var mu sync.Mutex
	var calls sync.WaitGroup
	for _, leader := range slices.Sorted(maps.Keys(byLeader)) {
		request := q.examineRequest
		request.Shards = byLeader[leader]
		calls.Go(func() {
			response, err := examineCall.Ask(ctx, r.o.Calls, leader, request)
			q.confirm(r.o.Gate, response.Current)
			mu.Lock()
			defer mu.Unlock()
			all.Add(response.Finding)
			all.Complete = all.Complete && err == nil && response.Complete
		})
	}
	calls.Wait()
	return all
}

type examineRequest struct {
	Scope
	Shards []int32    `json:"Shards"`
	Open   []txn.Open `json:"Open"`
	// Terms has the leader epoch in which each of Open was observed.
	Terms  []int32         `json:"Terms"`
	Epochs map[int64]int16 `json:"Epochs"`
	// Truncated is as in txn.Evidence.
	Truncated []txn.Open `json:"Truncated,omitempty"`
}

type examined struct {
	txn.Finding
	// Complete says that all shards have answered.
	Complete bool `json:"Complete"`
	// disputedBy has Disputed for each shard of this broker that has answered.
	disputedBy map[int32][]int64
}

var errDeposed = errors.New("a partition has another leader by now")

func (r *Reconciler) examineHere(ctx context.Context, q examineRequest) (examined, error) {
	img, err := r.Await(ctx, q.Scope)
	if err != nil {
		return examined{}, err
	}
	for i, o := range q.Open[:min(len(q.Open), len(q.Terms))] {
		// A deposed leader never gets the marker, so that a completed transaction would seem to hang.
		if t := img.TopicByID(o.TopicID); t == nil || knows(img, t.Name, o.Partition.Partition, q.Terms[i]+1) {
			return examined{}, errDeposed
		}
	}
	return r.examine(ctx, q.Shards, &txn.Evidence{Open: q.Open, Epochs: q.Epochs, Truncated: q.Truncated}, false, examineTimeout), nil
}

func (r *Reconciler) examine(ctx context.Context, shards []int32, e *txn.Evidence, recoveryCheck bool, timeout time.Duration) (all examined) {
	open := txn.ByProducer(e.Open)
	var mu sync.Mutex
	all.disputedBy = map[int32][]int64{}
	all.Complete = tryShards(ctx, shards, timeout, func(ctx context.Context, shard int32) error {
		f, err := Look(ctx, r.o.Transactions, shard, func(s *txn.Shard) txn.Finding { return s.Examine(open, e.Epochs, recoveryCheck) })
		f.Dispute(e.Truncated)
		mu.Lock()
		defer mu.Unlock()
		if all.Add(f); err == nil {
			all.disputedBy[shard] = f.Disputed
		}
		return err
	})
	return all
}

package reconcile

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/gregor-broker/gregor/coordinator/runtime"
	"github.com/gregor-broker/gregor/coordinator/txn"
	"github.com/gregor-broker/gregor/metadata"
)

// How a decision reaches the partitions and the coordinators.

type endQuestion struct {
	Scope
	Endings []txn.Ending
}

// EndAll has the leaders write the markers that end transactions.
func (r *Reconciler) EndAll(ctx context.Context, scope Scope, img *metadata.Image, endings []txn.Ending) error {
	questions := map[int32]endQuestion{}
	for _, e := range endings {
		if !scope.running() && !img.Link().HoldsLogs() {
			e.MarkerEpoch = e.Epoch // no coordinator here knows the producer, which fences it
		}
		leader, _ := img.Topic(e.Partition.Topic).LeaderOf(e.Partition.Partition)
		questions[leader] = endQuestion{scope, append(questions[leader].Endings, e)}
	}
	_, err := endCall.AskEach(ctx, r.o.Calls, questions)
	return err
}

func (r *Reconciler) endHere(ctx context.Context, q endQuestion) (done bool, _ error) {
	if _, err := r.Await(ctx, q.Scope); err != nil {
		return false, err
	}
	written, err := r.endEach(ctx, q.Scope, q.Endings)
	r.report(q.Scope, written)
	return true, err
}

func (r *Reconciler) endEach(ctx context.Context, scope Scope, endings []txn.Ending) (*tally, error) {
	if scope.running() { // other inquiries wait meanwhile
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, repairTimeout)
		defer cancel()
	}
	written := &tally{}
	if err := r.ending.take(ctx); err != nil {
		return written, err
	}
	defer r.ending.end()
	defer r.o.Gate.changed()
	// A partition that takes no marker must not hold up the others.
	errs := make([]error, len(endings))
	_ = SideBySide(len(endings), func(i int) error {
		e := &endings[i]
		if err := whenLoaded(ctx, func() error { return r.end(ctx, scope, e, written) }); err != nil {
			errs[i] = fmt.Errorf("%s-%d: %w", e.Partition.Topic, e.Partition.Partition, err)
		}
		return nil
	})
	return written, cmp.Or(errs...)
}

// end writes a marker, if that very transaction is still open.
func (r *Reconciler) end(ctx context.Context, scope Scope, e *txn.Ending, written *tally) error {
	p, err := r.o.Partitions.Partition(e.Partition.Topic, e.Partition.Partition)
	if err != nil {
		return err
	}
	open, _, err := openIn(p)
	if err != nil {
		return err
	}
	s, _, err := p.Producer(e.ProducerID)
	if err != nil || s.TxnStartOffset != e.FirstOffset || scope.running() && !slices.Contains(open, e.Open) {
		return err
	}
	if err := scope.check(r.o.Image()); err != nil {
		return err
	}
	// The coordinator epoch that the partition knows, so that all later ones stay welcome.
	marker := runtime.Marker{Producer: runtime.Producer{ID: e.ProducerID, Epoch: e.MarkerEpoch}, Commit: e.Commit, CoordinatorEpoch: max(s.CoordinatorEpoch, 0)}
	if err := r.o.Markers.Write(ctx, marker, []txn.TopicPartition{e.Partition})[0]; err != nil {
		return err
	}
	written.add(e)
	return nil
}

// tally counts the markers of one call.
type tally struct {
	mu                 sync.Mutex
	committed, aborted int64
	example            *txn.Ending
}

func (t *tally) add(e *txn.Ending) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.example = e; e.Commit {
		t.committed++
	} else {
		t.aborted++
	}
}

func (r *Reconciler) report(scope Scope, t *tally) {
	if !scope.running() || t.example == nil {
		return
	}
	r.committed.Add(t.committed)
	r.aborted.Add(t.aborted)
	r.o.Log.Warn().Int64("committed", t.committed).Int64("aborted", t.aborted).
		Stringer("example_partition", t.example.Partition).Int64("example_producer_id", t.example.ProducerID).
		Msg("ended transactions that no coordinator would have ended: a partition or __transaction_state has lost its newest records")
}

type verdictQuestion struct {
	Scope
	Shards  []int32
	Verdict txn.Verdict
}

func verdictQuestions(scope Scope, byLeader map[int32][]int32, verdict txn.Verdict) map[int32]verdictQuestion {
	questions := map[int32]verdictQuestion{}
	for id, shards := range byLeader {
		questions[id] = verdictQuestion{scope, shards, verdict}
	}
	return questions
}

func (q *verdictQuestion) settle(s *txn.Shard, now time.Time, t runtime.Ticket) runtime.Result {
	return s.Settle(now, t, &q.Verdict)
}

// SendVerdict tells shards of the transaction coordinator, listed by their leaders, how a link's transactions ended.
func (r *Reconciler) SendVerdict(ctx context.Context, img *metadata.Image, byLeader map[int32][]int32, verdict txn.Verdict) error {
	_, err := verdictCall.AskEach(ctx, r.o.Calls, verdictQuestions(OfLink(img), byLeader, verdict))
	return err
}

func (r *Reconciler) takeVerdict(ctx context.Context, q verdictQuestion) (done bool, _ error) {
	if _, err := r.Await(ctx, q.Scope); err != nil {
		return false, err
	}
	_, err := ChangeShards(ctx, r, q.Scope, r.o.Transactions, q.Shards, func(int32) runtime.Handler[*txn.Shard] { return q.settle })
	return true, err
}

// settled lists the producers whose verdict is committed.
type settled struct {
	Producers []int64
	Complete  bool
}

// takeRepair is takeVerdict for a running cluster, where some shards may be unavailable.
func (r *Reconciler) takeRepair(ctx context.Context, q verdictQuestion) (all settled, _ error) {
	if _, err := r.Await(ctx, q.Scope); err != nil {
		return all, err
	}
	var mu sync.Mutex
	all.Complete = tryShards(ctx, q.Shards, repairTimeout, func(ctx context.Context, shard int32) error {
		v, err := r.o.Transactions.Call(ctx, shard, Within(r, q.Scope, q.settle))
		producers, _ := v.([]int64)
		mu.Lock()
		defer mu.Unlock()
		all.Producers = append(all.Producers, producers...)
		return err
	})
	return all, nil
}

package reconcile

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/gregor-broker/gregor/coordinator/runtime"
	"github.com/gregor-broker/gregor/coordinator/txn"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/replication"
)

// How a decision reaches the partitions and the coordinators.

type endRequest struct {
	Scope
	Endings []txn.Ending `json:"Endings"`
}

// EndAll has the leaders write the markers that end transactions.
func (r *Reconciler) EndAll(ctx context.Context, scope Scope, img *metadata.Image, endings []txn.Ending) error {
	requests := map[int32]endRequest{}
	for _, e := range endings {
		if !scope.running() && !img.Link().HoldsLogs() {
			e.MarkerEpoch = e.Epoch // no coordinator here knows the producer, which fences it
		}
		leader, _ := img.Topic(e.Partition.Topic).LeaderOf(e.Partition.Partition)
		requests[leader] = endRequest{scope, append(requests[leader].Endings, e)}
	}
	_, err := endCall.AskEach(ctx, r.o.Calls, requests)
	return err
}

func (r *Reconciler) endHere(ctx context.Context, q endRequest) (done bool, _ error) {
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
	defer r.o.Gate.changed()
	written := &tally{}
	var failure error
	note := func(e *txn.Ending, err error) {
		if err != nil && failure == nil {
			failure = fmt.Errorf("%s-%d: %w", e.Partition.Topic, e.Partition.Partition, err)
		}
	}
	var partitions []*replication.Partition
	var found []*txn.Ending
	for i := range endings {
		p, err := r.o.Partitions.Partition(endings[i].Partition.Topic, endings[i].Partition.Partition)
		if note(&endings[i], err); err == nil {
			partitions, found = append(partitions, p), append(found, &endings[i])
		}
	}
	for i, o := range sideBySideInEachDir(ctx, partitions, func(ctx context.Context, i int) (wrote bool, err error) {
		err = whenLoaded(ctx, func() (err error) {
			wrote, err = r.end(ctx, scope, partitions[i], found[i])
			return err
		})
		return wrote, err
	}) {
		if note(found[i], o.Err); o.Value {
			written.add(found[i])
		}
	}
	return written, failure
}

// end writes a marker, if that very transaction is still open.
func (r *Reconciler) end(ctx context.Context, scope Scope, p *replication.Partition, e *txn.Ending) (wrote bool, _ error) {
	release, err := r.ending.take(ctx, producerIn{e.Partition, e.ProducerID})
	if err != nil {
		return false, err
	}
	defer release()
	open, _, err := openIn(p)
	if err != nil {
		return false, err
	}
	s, _, err := p.Producer(e.ProducerID)
	if err != nil || s.TxnStartOffset != e.FirstOffset || scope.running() && !slices.Contains(open, e.Open) {
		return false, err
	}
	if err := scope.check(r.o.Image()); err != nil {
		return false, err
	}
	// The coordinator epoch that the partition knows, so that all later ones stay welcome.
	marker := runtime.Marker{Producer: runtime.Producer{ID: e.ProducerID, Epoch: e.MarkerEpoch}, Commit: e.Commit, CoordinatorEpoch: max(s.CoordinatorEpoch, 0)}
	err = r.o.Markers.Write(ctx, marker, []txn.TopicPartition{e.Partition})[0]
	return err == nil, err
}

type producerIn struct {
	partition txn.TopicPartition
	producer  int64
}

// turns has a turn for each producer in each partition, so that a marker that waits for its disk holds up no other.
type turns struct {
	// taken maps a producerIn to a channel that is closed at the end of the turn.
	taken sync.Map
}

func (t *turns) take(ctx context.Context, key producerIn) (release func(), _ error) {
	own := make(chan struct{})
	for {
		other, busy := t.taken.LoadOrStore(key, own)
		if !busy {
			return func() {
				t.taken.Delete(key)
				close(own)
			}, nil
		}
		select {
		case <-other.(chan struct{}):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// tally counts the markers of one call.
type tally struct {
	committed, aborted int64
	example            *txn.Ending
}

func (t *tally) add(e *txn.Ending) {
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

type verdictRequest struct {
	Scope
	Shards  []int32     `json:"Shards"`
	Verdict txn.Verdict `json:"Verdict"`
}

func verdictRequests(scope Scope, byLeader map[int32][]int32, verdict txn.Verdict) map[int32]verdictRequest {
	requests := map[int32]verdictRequest{}
	for id, shards := range byLeader {
		requests[id] = verdictRequest{scope, shards, verdict}
	}
	return requests
}

func (q *verdictRequest) apply(s *txn.Shard, now time.Time, t runtime.Ticket) runtime.Result {
	return s.Settle(now, t, &q.Verdict)
}

// SendVerdict tells shards of the transaction coordinator, listed by their leaders, how a link's transactions ended.
func (r *Reconciler) SendVerdict(ctx context.Context, img *metadata.Image, byLeader map[int32][]int32, verdict txn.Verdict) error {
	_, err := verdictCall.AskEach(ctx, r.o.Calls, verdictRequests(OfLink(img), byLeader, verdict))
	return err
}

func (r *Reconciler) takeVerdict(ctx context.Context, q verdictRequest) (done bool, _ error) {
	if _, err := r.Await(ctx, q.Scope); err != nil {
		return false, err
	}
	_, err := ChangeShards(ctx, r, q.Scope, r.o.Transactions, q.Shards, func(int32) runtime.Handler[*txn.Shard] { return q.apply })
	return true, err
}

// appliedVerdict lists the producers whose verdict is committed.
type appliedVerdict struct {
	Producers []int64 `json:"Producers"`
	Complete  bool    `json:"Complete"`
}

// takeRepair is takeVerdict for a running cluster, where some shards may be unavailable.
func (r *Reconciler) takeRepair(ctx context.Context, q verdictRequest) (all appliedVerdict, _ error) {
	if _, err := r.Await(ctx, q.Scope); err != nil {
		return all, err
	}
	var mu sync.Mutex
	all.Complete = tryShards(ctx, q.Shards, repairTimeout, func(ctx context.Context, shard int32) error {
		v, err := r.o.Transactions.Call(ctx, shard, Within(r, q.Scope, q.apply))
		producers, _ := v.([]int64)
		mu.Lock()
		defer mu.Unlock()
		all.Producers = append(all.Producers, producers...)
		return err
	})
	return all, nil
}

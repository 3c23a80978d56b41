package reconcile

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/gregor-broker/gregor/coordinator/txn"
	"github.com/gregor-broker/gregor/metadata"
)

// How one broker collects the evidence of all.

// Cuts are the offsets at which the partitions of a link end, by topic and partition.
type Cuts map[string][]int64

// partitionsByLeader makes the question for each leader.
func partitionsByLeader(scope Scope, img *metadata.Image, all Cuts) map[int32]partitionsRequest {
	requests := map[int32]partitionsRequest{}
	for topic, ends := range all {
		for i, upTo := range ends {
			leader, _ := img.Topic(topic).LeaderOf(int32(i))
			if requests[leader].Cuts == nil {
				requests[leader] = partitionsRequest{Scope: scope, Cuts: map[string]map[int32]int64{}}
			}
			led := requests[leader].Cuts
			if led[topic] == nil {
				led[topic] = map[int32]int64{}
			}
			led[topic][int32(i)] = upTo
		}
	}
	return requests
}

// changed returns the requests with a change.
func changed(requests map[int32]partitionsRequest, change func(*partitionsRequest)) map[int32]partitionsRequest {
	out := maps.Clone(requests)
	for id, q := range out {
		change(&q)
		out[id] = q
	}
	return out
}

// without returns the requests for all but some brokers.
func without(requests map[int32]partitionsRequest, brokers ...int32) map[int32]partitionsRequest {
	out := maps.Clone(requests)
	for _, id := range brokers {
		delete(out, id)
	}
	return out
}

// narrowed returns the requests about some of the partitions, and none for a broker that leads none of them.
func narrowed(requests map[int32]partitionsRequest, keep func(txn.TopicPartition) bool) map[int32]partitionsRequest {
	out := changed(requests, func(q *partitionsRequest) {
		kept := map[string]map[int32]int64{}
		for topic, ends := range q.Cuts {
			ends = maps.Clone(ends)
			maps.DeleteFunc(ends, func(i int32, _ int64) bool { return !keep(txn.TopicPartition{Topic: topic, Partition: i}) })
			if len(ends) > 0 {
				kept[topic] = ends
			}
		}
		q.Cuts = kept
	})
	maps.DeleteFunc(out, func(_ int32, q partitionsRequest) bool { return len(q.Cuts) == 0 })
	return out
}

// askOpen fills in Open and Epochs. With an error the result has what the other brokers said.
func (r *Reconciler) askOpen(ctx context.Context, requests map[int32]partitionsRequest) (all observed, _ error) {
	found, err := openCall.AskEach(ctx, r.o.Calls, requests)
	all.Evidence = txn.Evidence{History: txn.History{}, Epochs: map[int64]int16{}}
	for i, broker := range slices.Sorted(maps.Keys(requests)) {
		if all.add(found[i]); found[i].Epochs == nil && isPastDeadline(ctx) {
			all.silent = append(all.silent, broker)
		}
	}
	return all, err
}

// isPastDeadline does not use ctx.Err, because a connection may notice the deadline before the context does.
func isPastDeadline(ctx context.Context) bool {
	deadline, ok := ctx.Deadline()
	return ok && !time.Now().Before(deadline)
}

// askHistory fills in History.
func (r *Reconciler) askHistory(ctx context.Context, scope Scope, img *metadata.Image, e *txn.Evidence, producers []int64) error {
	var open []txn.Open
	if scope.running() {
		open = e.Open
	}
	requests := map[int32]historyRequest{}
	for id, shards := range ShardsByLeader(img.Topic(metadata.TransactionsTopic)) {
		requests[id] = historyRequest{scope, shards, producers, open}
	}
	histories, err := historyCall.AskEach(ctx, r.o.Calls, requests)
	for _, h := range histories {
		maps.Copy(e.History, h)
	}
	return err
}

// askLastMarkers adds the producers' last markers to e.Trails.
func (r *Reconciler) askLastMarkers(ctx context.Context, requests map[int32]partitionsRequest, e *txn.Evidence, wanted map[int64]horizon) error {
	lastMarkers, err := lastMarkersCall.AskEach(ctx, r.o.Calls, changed(requests, func(q *partitionsRequest) { q.Producers = wanted }))
	e.Trails = append(e.Trails, slices.Concat(lastMarkers...)...)
	return err
}

// horizonsOf goes back to the marker before each open transaction.
func horizonsOf(open []txn.Open) map[int64]horizon {
	wanted := map[int64]horizon{}
	for _, o := range open {
		widen(wanted, o.ProducerID, horizon{Epoch: o.Epoch, Ms: endOfTime})
	}
	return wanted
}

// CollectEvidence asks the leaders of a link's partitions which transactions are open. If this cluster has the coordinators'
// logs, it then collects what these logs and the last markers say about the open transactions. Only what lies before ends
// counts as evidence, so that a second attempt reaches the same verdict.
func (r *Reconciler) CollectEvidence(ctx context.Context, img *metadata.Image, ends Cuts) (*txn.Evidence, error) {
	scope := OfLink(img)
	requests := partitionsByLeader(scope, img, ends)
	found, err := r.askOpen(ctx, requests)
	if err != nil {
		return nil, err
	}
	e := &found.Evidence
	if !img.Link().HoldsLogs() {
		return e, nil
	}
	wanted := horizonsOf(e.Open)
	if err := r.askHistory(ctx, scope, img, e, slices.Sorted(maps.Keys(wanted))); err != nil {
		return nil, err
	}
	for id, past := range e.History {
		if last := past[len(past)-1]; last.State == txn.Ongoing {
			widen(wanted, id, horizon{Epoch: last.Epoch, Ms: last.StartMs})
		}
	}
	return e, r.askLastMarkers(ctx, requests, e, wanted)
}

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
func partitionsByLeader(scope Scope, img *metadata.Image, all Cuts) map[int32]partitionsQuestion {
	questions := map[int32]partitionsQuestion{}
	for topic, cuts := range all {
		for i, cut := range cuts {
			leader, _ := img.Topic(topic).LeaderOf(int32(i))
			if questions[leader].Cuts == nil {
				questions[leader] = partitionsQuestion{Scope: scope, Cuts: map[string]map[int32]int64{}}
			}
			led := questions[leader].Cuts
			if led[topic] == nil {
				led[topic] = map[int32]int64{}
			}
			led[topic][int32(i)] = cut
		}
	}
	return questions
}

// changed returns the questions with a change.
func changed(questions map[int32]partitionsQuestion, change func(*partitionsQuestion)) map[int32]partitionsQuestion {
	out := maps.Clone(questions)
	for id, q := range out {
		change(&q)
		out[id] = q
	}
	return out
}

// without returns the questions for all but some brokers.
func without(questions map[int32]partitionsQuestion, brokers ...int32) map[int32]partitionsQuestion {
	out := maps.Clone(questions)
	for _, id := range brokers {
		delete(out, id)
	}
	return out
}

// narrowed returns the questions about some of the partitions, and none for a broker that leads none of them.
func narrowed(questions map[int32]partitionsQuestion, keep func(txn.TopicPartition) bool) map[int32]partitionsQuestion {
	out := changed(questions, func(q *partitionsQuestion) {
		kept := map[string]map[int32]int64{}
		for topic, cuts := range q.Cuts {
			cuts = maps.Clone(cuts)
			maps.DeleteFunc(cuts, func(i int32, _ int64) bool { return !keep(txn.TopicPartition{Topic: topic, Partition: i}) })
			if len(cuts) > 0 {
				kept[topic] = cuts
			}
		}
		q.Cuts = kept
	})
	maps.DeleteFunc(out, func(_ int32, q partitionsQuestion) bool { return len(q.Cuts) == 0 })
	return out
}

// askOpen fills in Open and Epochs. With an error the result has what the other brokers said.
func (r *Reconciler) askOpen(ctx context.Context, questions map[int32]partitionsQuestion) (all observed, _ error) {
	found, err := openCall.AskEach(ctx, r.o.Calls, questions)
	all.Evidence = txn.Evidence{History: txn.History{}, Epochs: map[int64]int16{}}
	for i, broker := range slices.Sorted(maps.Keys(questions)) {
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
	questions := map[int32]historyQuestion{}
	for id, shards := range ShardsByLeader(img.Topic(metadata.TransactionsTopic)) {
		questions[id] = historyQuestion{scope, shards, producers, open}
	}
	histories, err := historyCall.AskEach(ctx, r.o.Calls, questions)
	for _, h := range histories {
		maps.Copy(e.History, h)
	}
	return err
}

// askTrails adds to Trails.
func (r *Reconciler) askTrails(ctx context.Context, questions map[int32]partitionsQuestion, e *txn.Evidence, wanted map[int64]horizon) error {
	trails, err := trailsCall.AskEach(ctx, r.o.Calls, changed(questions, func(q *partitionsQuestion) { q.Producers = wanted }))
	e.Trails = append(e.Trails, slices.Concat(trails...)...)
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

// CollectEvidence asks the leaders of a link's partitions which transactions are open. If this cluster has the
// coordinators' logs, it then collects what these logs and the last markers say about the open transactions. Only
// what lies before the cuts counts as evidence, so that a second attempt reaches the same verdict.
func (r *Reconciler) CollectEvidence(ctx context.Context, img *metadata.Image, cuts Cuts) (*txn.Evidence, error) {
	scope := OfLink(img)
	questions := partitionsByLeader(scope, img, cuts)
	found, err := r.askOpen(ctx, questions)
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
	return e, r.askTrails(ctx, questions, e, wanted)
}

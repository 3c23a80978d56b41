package reconcile

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/gregor-broker/gregor/coordinator/txn"
	"github.com/gregor-broker/gregor/metadata"
)

// The steps of coordinator/txn/repair.go, for producers on which a coordinator and a partition disagree.

const (
	// missingTimeout is how long a repair waits for partitions that cannot be asked. They may have the
	// only trace of a commit, but readers and producers of the other partitions wait meanwhile.
	missingTimeout = 5 * time.Second
	// repairTimeout bounds the wait for a shard, and callTimeout that for a broker.
	repairTimeout = 3 * time.Second
	callTimeout   = ShardTimeout
	// Clocks bound how much of a log is read: markers from clockMargin before a transaction's start
	// on, and none in a partition where the producer has been silent since quietMargin before.
	clockMargin = 2 * time.Second
	quietMargin = time.Minute
)

var (
	errMissing    = errors.New("some partitions cannot be asked")
	errUnfinished = errors.New("a coordinator is unavailable, or its producer has moved on")
)

// hasOwnTransactions tells whether a topic can have transactions of this cluster's coordinators.
func hasOwnTransactions(img *metadata.Image, t *metadata.Topic) bool {
	return t.Name != metadata.TransactionsTopic && !img.IsShadow(t)
}

// ownPartitions asks about all partitions that can have transactions of this cluster's coordinators.
func ownPartitions(img *metadata.Image) map[int32]partitionsRequest {
	all := Cuts{}
	for _, t := range img.Topics() {
		if hasOwnTransactions(img, t) {
			all[t.Name] = slices.Repeat([]int64{endOfLog}, len(t.Partitions))
		}
	}
	return partitionsByLeader(ofCluster(img), img, all)
}

// observe asks what is open. It fails while partitions are missing, but not for longer than missingTimeout.
// It does not wait again for the brokers that were silent in an earlier step.
func (r *Reconciler) observe(ctx context.Context, requests map[int32]partitionsRequest, silent []int32) (observed, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	began := time.Now()
	led := without(requests, metadata.NoLeader)
	found, err := r.askOpen(ctx, without(led, silent...))
	if len(silent) > 0 {
		found.Incomplete, found.unreached, found.silent = true, true, append(found.silent, silent...)
		return found, nil
	}
	found.unreached = found.Incomplete || err != nil
	found.Incomplete = found.unreached || len(led) < len(requests)
	r.mu.Lock()
	defer r.mu.Unlock()
	if !found.Incomplete {
		r.missingLast = time.Time{}
		return found, nil
	}
	if began.Sub(r.missingLast) > missingTimeout {
		r.missingSince = began
	}
	if r.missingLast = time.Now(); r.missingLast.Sub(r.missingSince) < missingTimeout {
		return found, errors.Join(errMissing, err)
	}
	return found, nil
}

// repaired is the result of a repair.
type repaired struct {
	// agreed needs no repair.
	agreed txn.Agreed
	// missedPartitions says that the verdict was reached without some partitions, and missedLeaders that some of those have a leader.
	missedPartitions, missedLeaders bool
	// unapplied has the disputed producers whose coordinators have not applied the verdict.
	unapplied map[int64]bool
	// unfinished says why a verdict was not taken, or a marker was not written.
	unfinished error
}

// repair makes the coordinators and all partitions agree on some producers, of which no coordinator knows
// those in unknown. It fails only if it reaches no verdict.
func (r *Reconciler) repair(ctx context.Context, disputed, unknown []int64, silent []int32) (none repaired, _ error) {
	img := r.o.Image()
	e, err := r.collect(ctx, img, slices.Concat(disputed, unknown), silent)
	if err != nil {
		return none, err
	}
	unapplied := map[int64]bool{}
	for _, id := range disputed {
		if len(e.History[id]) == 0 && e.Forget(id) {
			unapplied[id] = true
		}
	}
	repair := e.Repair()
	done := r.sendRepair(ctx, img, &repair.Verdict)
	endings := repair.Allowed(done.Producers, done.Complete)
	taken := setOf(done.Producers)
	for id := range repair.Verdict.Seen {
		if !taken[id] {
			unapplied[id] = true
		}
	}
	if len(endings) < len(repair.Endings) || len(unapplied) > 0 {
		err = errUnfinished
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return repaired{repair.Agreed, e.Incomplete, e.unreached, unapplied, errors.Join(err, r.EndAll(ctx, ofCluster(img), img, endings))}, nil
}

// collect is CollectEvidence for a running cluster, where transactions end meanwhile.
func (r *Reconciler) collect(ctx context.Context, img *metadata.Image, producers []int64, silent []int32) (*observed, error) {
	requests := changed(ownPartitions(img), func(q *partitionsRequest) { q.Only = producers })
	before, err := r.observe(ctx, requests, silent)
	if err != nil {
		return nil, err
	}
	e := &before.Evidence
	historyCtx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	// Producers of unavailable coordinators have no history, and stay as they are.
	_ = r.askHistory(historyCtx, ofCluster(img), img, e, producers)
	after, err := r.observe(ctx, requests, before.silent)
	if err != nil {
		return nil, err
	}
	still := setOf(after.Open)
	e.Open = slices.DeleteFunc(e.Open, func(o txn.Open) bool { return !still[o] })
	if err := r.collectLastMarkers(ctx, without(requests, after.silent...), e, after.Incomplete); err != nil {
		return nil, err
	}
	before.Incomplete, before.unreached = before.Incomplete || after.Incomplete, before.unreached || after.unreached
	return &before, nil
}

// collectLastMarkers fails if a partition does not respond, because the partition would seem to have no markers. If
// partitions are missing anyway, only the partitions with open transactions must respond.
func (r *Reconciler) collectLastMarkers(ctx context.Context, requests map[int32]partitionsRequest, e *txn.Evidence, someMissing bool) error {
	isOpen := map[txn.TopicPartition]bool{}
	for _, o := range e.Open {
		isOpen[o.Partition] = true
	}
	required := func(tp txn.TopicPartition) bool { return !someMissing || isOpen[tp] }
	wanted := runningHorizons(e)
	for _, strict := range []bool{true, false} {
		some := narrowed(requests, func(tp txn.TopicPartition) bool { return required(tp) == strict })
		ctx, cancel := context.WithTimeout(ctx, callTimeout)
		err := r.askLastMarkers(ctx, changed(some, func(q *partitionsRequest) { q.Strict = strict }), e, wanted)
		cancel()
		if strict && err != nil {
			return err
		}
	}
	return nil
}

func runningHorizons(e *txn.Evidence) map[int64]horizon {
	wanted := horizonsOf(e.Open)
	for id, past := range e.History {
		p, receipts := e.History.LacksMarkers(id)
		if _, isOpen := wanted[id]; p == nil || !isOpen && past[len(past)-1].Completed {
			continue
		}
		widen(wanted, id, horizon{Epoch: p.Epoch, Ms: p.StartMs - clockMargin.Milliseconds()})
		h := wanted[id]
		if h.LaterEpochs = p.Bumps; h.Epoch == p.Epoch {
			h.QuietMs, h.Receipts = p.StartMs-quietMargin.Milliseconds(), receipts
		}
		wanted[id] = h
	}
	return wanted
}

// sendRepair has the coordinators take a verdict.
func (r *Reconciler) sendRepair(ctx context.Context, img *metadata.Image, v *txn.Verdict) (all appliedVerdict) {
	if len(v.Seen) == 0 && len(v.Unknown) == 0 {
		return all
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	requests := verdictRequests(ofCluster(img), ShardsByLeader(img.Topic(metadata.TransactionsTopic)), *v)
	responses, err := repairCall.AskEach(ctx, r.o.Calls, requests)
	all.Complete = err == nil
	for _, a := range responses {
		all.Producers, all.Complete = append(all.Producers, a.Producers...), all.Complete && a.Complete
	}
	if len(all.Producers) > 0 {
		r.o.Log.Warn().Int("producers", len(all.Producers)).Int64("example_producer_id", slices.Min(all.Producers)).
			Msg("__transaction_state has lost its newest records: completed the transactions that partitions show as committed, and fenced the other producers")
	}
	return all
}

func setOf[T comparable](list []T) map[T]bool {
	set := make(map[T]bool, len(list))
	for _, v := range list {
		set[v] = true
	}
	return set
}

func sortedKeys[V any](m map[int64]V) []int64 { return slices.Sorted(maps.Keys(m)) }

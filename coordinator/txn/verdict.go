package txn

import (
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/coordinator/runtime"
)

var errKnown = errors.New("the coordinator knows a producer that was judged as unknown")

// Settle ends the transactions of a verdict. The available partitions get their markers from the component
// that reached the verdict. Settle is for a log that was truncated at a different point in time than the partitions.
//
// A producer is fenced permanently if its ongoing transaction is not committed, or if a partition
// knows of a later epoch. Bumping the epoch by one would not be enough: the producer may have
// received that epoch before the truncation.
//
// The response lists the producers ([]int64) that were settled. In a running cluster the state of
// the other producers has changed since, and they have to be evaluated again.
func (s *Shard) Settle(now time.Time, t runtime.Ticket, v *Verdict) runtime.Result {
	if v.Running && s.recovering && !s.recoveryCheckDue {
		// recoveryCheckDueID must be the first record, because any record tells the next leader not to resume the recovery.
		return runtime.Result{Refused: kerr.CoordinatorLoadInProgress}
	}
	st := &step{now: now, Result: runtime.Result{Refusable: true, Divisible: true}}
	unknown := func(id int64) bool { return v.Unknown[id] }
	if len(s.which(func(tx *transaction) bool {
		return unknown(tx.producerID) || slices.ContainsFunc(tx.otherIDs(), unknown)
	})) > 0 {
		return runtime.Result{Refused: errKnown}
	}
	judged := func(id int64) bool { _, seen := v.Seen[id]; return seen }
	judgedNext := func(tx *transaction) bool { return tx.ending() && judged(tx.nextProducerID) }
	var applied []int64
	for _, id := range s.which(func(tx *transaction) bool { return judged(tx.producerID) || judgedNext(tx) || !v.Running }) {
		tx := s.ids[id]
		seen, last := v.Seen[tx.producerID], tx.past()
		if judgedNext(tx) {
			// The log has lost the completion, and all that the producer did with its next id.
			done := tx.completed(st.nowMs())
			s.put(st, done.fenced(st.nowMs()))
			applied = append(applied, tx.nextProducerID)
		} else if !v.Running || seen.same(&last) && seen.Completed == last.Completed {
			s.applyVerdict(st, tx, v, v.Committed[tx.producerID])
			applied = append(applied, tx.producerID)
		} else if v.Epochs[tx.producerID] > tx.epoch && !tx.ending() {
			s.applyVerdict(st, tx, v, false) // so that a busy producer holds still for the next judgement
		}
	}
	if len(v.Unknown) > 0 {
		// A deposed coordinator does not know new producers, but it cannot commit a record either.
		// No transactional id is empty, so this tombstone changes nothing.
		st.Records = append(st.Records, runtime.Record{Key: recordKey("")})
	}
	st.reply(t, applied)
	return st.Result
}

func (s *Shard) applyVerdict(st *step, tx *transaction, v *Verdict, committed bool) {
	next, fenced := *tx, false
	switch {
	case tx.ending():
		next = tx.completed(st.nowMs())
	case tx.state == Ongoing && committed && v.Running:
		s.restoreCommit(st, tx, v)
		return
	case tx.state == Ongoing && committed:
		next = tx.committed(st.nowMs())
	case tx.state == Ongoing && v.Running:
		// Markers also reach partitions that are offline now.
		next.epoch = maxEpoch
		s.decide(st, tx, &next, PrepareAbort, 0, noProducerID)
		return
	case tx.state == Ongoing:
		fenced = true
	}
	if fenced || v.Epochs[next.producerID] > next.epoch {
		s.put(st, next.fenced(st.nowMs()))
	} else if next.state != tx.state {
		s.put(st, &next)
	}
}

// restoreCommit leaves a record of a lost commit for the partitions that cannot take their markers now. It sends no markers, which
// could end a later transaction. With version 2, the epoch of the completion proves the commit. For version 1, see Open.isFirstSince.
func (s *Shard) restoreCommit(st *step, tx *transaction, v *Verdict) {
	done := tx.committed(st.nowMs())
	proof, fences := done, v.Fenced[done.producerID] || v.Epochs[done.producerID] > done.epoch
	if fences && tx.version < V2 {
		proof = *tx
		proof.state, proof.updatedMs = PrepareCommit, st.nowMs()
	}
	if s.put(st, &proof); fences {
		s.put(st, done.fenced(st.nowMs()))
	}
}

// committed is how an ongoing transaction looks after its commit.
func (tx *transaction) committed(nowMs int64) transaction {
	next := *tx
	if next.state = PrepareCommit; next.version >= V2 {
		next.epoch = nextEpoch(next.epoch)
	}
	return next.completed(nowMs)
}

// fenced is the state in which no epoch of the producer id is valid.
func (tx *transaction) fenced(nowMs int64) *transaction {
	next := *tx
	next.state, next.epoch, next.version, next.updatedMs = CompleteAbort, maxEpoch, 0, nowMs
	next.nextProducerID, next.topics = noProducerID, []kmsg.TxnMetadataValueTopic{}
	return &next
}

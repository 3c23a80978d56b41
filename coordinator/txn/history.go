package txn

import (
	"slices"
)

// Past is a transaction as its coordinator's log tells of it.
type Past struct {
	// Epoch is that of its records. With Bumps its markers have the next one, and no other transaction has it.
	Epoch int16
	Bumps bool
	// State is Ongoing, PrepareCommit or PrepareAbort. Empty stands for the start of a producer.
	State State
	// UpdatedMs is when it was decided, or when it got its last partition.
	StartMs, UpdatedMs int64
	// Partitions are nil where the log has only the completion.
	Partitions []TopicPartition
	// Completed says that no marker is outstanding, and Receipts where the markers are.
	Completed bool      `json:",omitempty"`
	Receipts  []Receipt `json:",omitempty"`
	// Earlier has the last receipts of the epoch's earlier transactions, and AllEarlier says that none is missing. A
	// completed transaction keeps them only for the partitions of its own receipts.
	Earlier    []Receipt `json:",omitempty"`
	AllEarlier bool      `json:",omitempty"`
	// CoordinatorEpoch is the leader epoch of its first record.
	CoordinatorEpoch int32 `json:",omitempty"`
	// Settled says that a later coordinator completed it by a verdict, and sent no markers.
	Settled bool `json:",omitempty"`
	// BeforeGap says that transactions after this one may be missing from its history.
	BeforeGap bool `json:",omitempty"`
	// Ended and Current are set on the first transaction that [History.Shorten] has kept. They are what the whole history
	// proves about open records: how their transaction ended, or that they belong to the unfinished transaction.
	Ended   []Ending `json:",omitempty"`
	Current []Open   `json:",omitempty"`
}

func (p *Past) mayHave(tp TopicPartition) bool {
	return p.State != Empty && (p.Partitions == nil || slices.Contains(p.Partitions, tp))
}

// mayBeRestored tells whether the log has a commit without its completion, as Shard.restoreCommit leaves it.
func (p *Past) mayBeRestored() bool { return p.State == PrepareCommit && !p.Completed && !p.BeforeGap }

// History has the last transactions of some producers, the oldest first. See [History.Gap].
type History map[int64][]Past

// longestHistory bounds the transactions of one producer that are sent to another broker.
const longestHistory = 1024

// Shorten follows [History.AddLatest]. It keeps only the last transactions of each producer, and what all
// of them prove about some open transactions.
func (h History) Shorten(open []Open) { h.shortenTo(longestHistory, open) }

func (h History) shortenTo(length int, open []Open) {
	byProducer := ByProducer(open)
	for id, past := range h {
		if len(past) <= length {
			continue
		}
		kept := slices.Clone(past[len(past)-length:])
		for _, o := range byProducer[id] {
			switch p, proven := o.place(past, nil); {
			case !proven:
			case isUnfinished(p, past):
				kept[0].Current = append(kept[0].Current, o)
			default:
				kept[0].Ended = append(kept[0].Ended, o.endedAs(p, p.State == PrepareCommit))
			}
		}
		h[id] = kept
	}
}

// isUnfinished tells whether p is the last transaction of a history, and still lacks markers.
func isUnfinished(p *Past, past []Past) bool {
	return p != nil && !p.Completed && p == &past[len(past)-1]
}

// LacksMarkers returns the transaction of a producer that partitions may still have open, or nil: the unfinished one, or a commit that
// a verdict has restored. before has the last receipt of an earlier transaction for each partition, so no marker that matters lies before it.
func (h History) LacksMarkers(producer int64) (_ *Past, before []Receipt) {
	past := h[producer]
	for i := range past {
		p := &past[i]
		if !p.mayBeRestored() && !isUnfinished(p, past) {
			continue
		}
		seen := map[LogID]bool{}
		add := func(receipts []Receipt) {
			for _, r := range receipts {
				if !seen[r.Log] {
					before, seen[r.Log] = append(before, r), true
				}
			}
		}
		add(p.Earlier)
		for j := i - 1; j >= 0; j-- {
			add(past[j].Receipts)
		}
		return p, before
	}
	return nil, nil
}

// endedBefore returns the ending that [History.Shorten] has found for open records.
func (o *Open) endedBefore(past []Past) (_ Ending, ok bool) {
	if len(past) > 0 {
		if i := slices.IndexFunc(past[0].Ended, func(e Ending) bool { return e.Open == *o }); i >= 0 {
			return past[0].Ended[i], true
		}
	}
	return Ending{}, false
}

// Add takes the value of the next record of __transaction_state, if it is of a producer that the history has.
func (h History) Add(value []byte) { h.AddWrittenIn(0, value) }

// AddWrittenIn is Add with the leader epoch of the record's batch.
func (h History) AddWrittenIn(leaderEpoch int32, value []byte) {
	tx, err := parse("", value)
	if err != nil { // a tombstone
		return
	}
	if _, wanted := h[tx.producerID]; wanted {
		next := tx.past()
		next.CoordinatorEpoch = leaderEpoch
		h.add(tx.producerID, next)
	}
	if _, wanted := h[tx.prevProducerID]; wanted && tx.prevProducerID != tx.producerID {
		if next, ok := tx.pastOfPreviousID(); ok {
			next.CoordinatorEpoch = leaderEpoch
			h.add(tx.prevProducerID, next)
		}
	}
}

// AddLatest follows the last record. It adds what only [Shard.Latest] tells: the producers of which no record
// was read, and that a producer id was replaced.
func (h History) AddLatest(latest History) {
	for id, past := range latest {
		if last := past[len(past)-1]; len(h[id]) == 0 || last.State == Empty && last.Epoch == maxEpoch {
			h.add(id, last)
		}
	}
}

// Gap notes that compaction has removed records between those that were added and the next one. They can be
// the producers' own: a follower that was away keeps its old records, and fetches only the survivors of the later ones.
func (h History) Gap() {
	for _, past := range h {
		for i := range past {
			past[i].BeforeGap = true
		}
	}
}

func (tx *transaction) past() Past {
	p := Past{
		Epoch: tx.epoch, Bumps: tx.version >= V2, State: tx.state, StartMs: tx.startMs, UpdatedMs: tx.updatedMs,
		Partitions: tx.partitions(), Completed: !tx.unfinished(), Receipts: tx.receipts,
	}
	if p.Earlier, p.AllEarlier = tx.earlier.decode(); p.Completed && len(p.Earlier) > 0 {
		own := make(map[LogID]bool, len(p.Receipts))
		for _, r := range p.Receipts {
			own[r.Log] = true
		}
		p.Earlier = slices.Clone(slices.DeleteFunc(p.Earlier, func(r Receipt) bool { return !own[r.Log] }))
	}
	switch tx.state {
	case Empty:
		p.StartMs = tx.updatedMs
	case CompleteCommit:
		p.State, p.Partitions = PrepareCommit, nil
	case CompleteAbort:
		p.State, p.Partitions = PrepareAbort, nil
	}
	if p.Bumps && p.State != Empty && p.State != Ongoing {
		p.Epoch--
	}
	return p
}

// same tells whether two records are of one transaction, with the same decision.
func (p *Past) same(q *Past) bool {
	return p.State == q.State && p.Epoch == q.Epoch && p.StartMs == q.StartMs
}

func (h History) add(producer int64, next Past) {
	all := h[producer]
	if n := len(all) - 1; n >= 0 {
		switch last := &all[n]; {
		case last.State == Ongoing:
			next.Settled = next.Completed && !last.BeforeGap && next.CoordinatorEpoch > last.CoordinatorEpoch
			all, next.CoordinatorEpoch = all[:n], last.CoordinatorEpoch
		case last.same(&next):
			last.Completed, last.Receipts = next.Completed, next.Receipts
			last.Earlier, last.AllEarlier = next.Earlier, next.AllEarlier
			return
		}
	}
	h[producer] = append(all, next)
}

// Latest is the History that the shard has in memory: the last transaction of the producers that are
// named, and of those whose transaction is ongoing. A producer id that a transactional id had before, or gets
// next, has only an Empty one.
func (s *Shard) Latest(producers []int64) History {
	h, named := History{}, setOf(producers)
	for _, tx := range s.ids {
		if named[tx.producerID] || tx.state == Ongoing {
			h.add(tx.producerID, tx.past())
		}
		for _, id := range tx.otherIDs() {
			if named[id] {
				h.add(id, tx.pastOfOtherID(id))
			}
		}
	}
	return h
}

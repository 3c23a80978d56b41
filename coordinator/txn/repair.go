package txn

import (
	"maps"
	"slices"

	"github.com/gregor-broker/gregor/coordinator/runtime"
)

// How a running cluster finds and repairs a transaction on which a coordinator and a partition disagree,
// because one of their logs lost its end. No step changes anything where nothing was lost. Clocks only rule out
// markers where compaction has left a gap in the history, or where a log is too long to read. So the steps may run at any time, and may stop at any point:
//
//  1. Observe the open transactions and the producers' epochs in the partitions.
//  2. [Shard.Examine] compares them with the coordinator's memory. Usually all agree.
//  3. For the other producers read the [History], drop the transactions that have ended since step 1,
//     and read the [Trail]s. [Evidence.Repair] decides.
//  4. [Shard.Settle] takes the verdict. Then the partitions get their markers.

// OldestEnded is the lowest epoch of the records that a coordinator's marker can be meant for. An older
// transaction that is open in a partition has lost its own marker.
func OldestEnded(m runtime.Marker) int16 {
	if m.Commit && m.Version < V2 {
		return m.Producer.Epoch
	}
	return m.Producer.Epoch - 1
}

// Agreed are the open transactions that their coordinators have not completed yet.
type Agreed struct {
	// Current may take the producer's batches and markers.
	Current []Open
	// Decided are of transaction version 1, and their markers are being written. A partition may have lost
	// a marker that it has acknowledged, and the next transaction's would look the same. So a leader that
	// has inherited one of them admits nothing, and writes the marker itself.
	Decided []Ending
}

func (a *Agreed) agree(o Open, last *Past) {
	if last.State == Ongoing || last.Bumps {
		a.Current = append(a.Current, o)
	} else {
		a.Decided = append(a.Decided, o.endedAs(last, last.State == PrepareCommit))
	}
}

// Finding is what coordinators say about observed transactions and epochs.
type Finding struct {
	// Known are the producers that the coordinators have.
	Known []int64
	Agreed
	// Disputed are the producers that need [Evidence.Repair].
	Disputed []int64
	// Deferred are the producers whose coordinator waits for its recovery check.
	Deferred []int64

	// unproven are among Current, but may be an earlier transaction whose receipt is missing.
	unproven []Open
}

// Dispute takes [Evidence.Truncated] into account. It is for the finding of one shard.
func (f *Finding) Dispute(truncated []Open) {
	for _, o := range f.unproven {
		if slices.Contains(truncated, o) {
			f.Current = slices.DeleteFunc(f.Current, func(c Open) bool { return c == o })
			if !slices.Contains(f.Disputed, o.ProducerID) {
				f.Disputed = append(f.Disputed, o.ProducerID)
			}
		}
	}
}

// Add merges the finding of another shard.
func (f *Finding) Add(other Finding) {
	f.Known, f.Current, f.Decided = append(f.Known, other.Known...), append(f.Current, other.Current...), append(f.Decided, other.Decided...)
	f.Disputed, f.Deferred = append(f.Disputed, other.Disputed...), append(f.Deferred, other.Deferred...)
}

// Examine compares open transactions, by producer, and the producers' highest epochs with the shard's memory.
// A shard that waits for [Shard.Release] decides nothing, unless its recovery check asks.
func (s *Shard) Examine(open map[int64][]Open, epochs map[int64]int16, recoveryCheck bool) (f Finding) {
	// decides tells whether the shard has something to say about a producer id now.
	decides := func(id int64) bool {
		if _, observed := epochs[id]; !observed {
			return false
		}
		if f.Known = append(f.Known, id); s.recovering && !recoveryCheck {
			f.Deferred = append(f.Deferred, id)
			return false
		}
		return true
	}
	for _, tx := range s.ids {
		if recoveryCheck && !s.recovering && !s.predatesRecovery(tx) {
			continue // a producer that does not wait for the recovery check would move on before each verdict
		}
		for _, id := range tx.otherIDs() {
			// A former id has completed all its transactions, and the next id has begun none.
			if decides(id) && (len(open[id]) > 0 || id == tx.nextProducerID) {
				f.Disputed = append(f.Disputed, id)
			}
		}
		id := tx.producerID
		if !decides(id) {
			continue
		}
		// Records of the same epoch may belong to a later transaction, which the shard has lost.
		ambiguous := tx.suspect && tx.version < V2
		disputed, last := ambiguous || epochs[id] > tx.epoch, tx.past()
		for _, o := range open[id] {
			if ambiguous || !last.ends(&o) || last.follows(&o) || o.At().Before(tx.marked[o.Log()]) {
				disputed = true
				continue
			}
			if f.agree(o, &last); last.State == Ongoing && !last.Bumps && !last.AllEarlier {
				f.unproven = append(f.unproven, o)
			}
		}
		if disputed {
			f.Disputed = append(f.Disputed, id)
		}
	}
	return f
}

// follows tells whether a receipt proves that open records belong to a transaction before this one.
func (p *Past) follows(o *Open) bool {
	end, ok := receiptFor(p.Earlier, o.Log())
	return ok && o.At().Before(end)
}

// ends tells whether the markers that a transaction has yet to get would fit open records.
func (p *Past) ends(o *Open) bool {
	fences := p.State == PrepareAbort && !p.Bumps && p.Epoch-1 == o.Epoch
	return !p.Completed && p.mayHave(o.Partition) && (p.Epoch == o.Epoch || fences)
}

// Repair is what makes the coordinators and partitions of a running cluster agree.
type Repair struct {
	Verdict Verdict
	// Endings are written after the coordinators have taken the verdict; see [Repair.Allowed].
	Endings []Ending
	Agreed
}

// Repair is Judge for a running cluster: it leaves alone all that agrees. Open must have only
// transactions that were open both before and after History was read, and Epochs must be from before.
func (e *Evidence) Repair() Repair {
	r := Repair{Verdict: Verdict{
		Running: true, Committed: map[int64]bool{}, Fenced: map[int64]bool{}, Epochs: map[int64]int16{}, Seen: map[int64]Past{}, Unknown: map[int64]bool{},
	}}
	open, lastMarkers := ByProducer(e.Open), map[int64][]Trail{}
	for _, t := range e.Trails {
		lastMarkers[t.ProducerID] = append(lastMarkers[t.ProducerID], t)
	}
	truncated := setOf(e.Truncated)
	for _, id := range slices.Sorted(maps.Keys(e.Epochs)) {
		r.add(id, e.Epochs[id], open[id], e.History[id], lastMarkers[id], truncated)
	}
	return r
}

// Forget takes a producer out of the evidence for Repair, and tells whether there was any.
func (e *Evidence) Forget(producer int64) bool {
	_, had := e.Epochs[producer]
	delete(e.Epochs, producer)
	return had
}

// Allowed returns the endings that may be written, once [Shard.Settle] has returned some producers.
// byAll says that every shard has taken the verdict.
func (r *Repair) Allowed(applied []int64, byAll bool) []Ending {
	done := setOf(applied)
	return slices.DeleteFunc(slices.Clone(r.Endings), func(e Ending) bool {
		_, judged := r.Verdict.Seen[e.ProducerID]
		return judged && !done[e.ProducerID] || r.Verdict.Unknown[e.ProducerID] && !byAll
	})
}

// ByProducer groups open transactions.
func ByProducer(open []Open) map[int64][]Open {
	all := map[int64][]Open{}
	for _, o := range open {
		all[o.ProducerID] = append(all[o.ProducerID], o)
	}
	return all
}

// add decides for one producer. highest is its highest epoch in any partition.
func (r *Repair) add(id int64, highest int16, open []Open, past []Past, lastMarkers []Trail, truncated map[Open]bool) {
	var current []Open
	mixed := false // the unfinished transaction may include records of an earlier one
	for _, o := range open {
		if end, ok := o.endedBefore(past); ok {
			r.Endings, highest = append(r.Endings, end), max(highest, end.MarkerEpoch)
			continue
		}
		p, proven := o.place(past, lastMarkers)
		if isUnfinished(p, past) {
			proven = proven || slices.Contains(past[0].Current, o)
			current, mixed = append(current, o), mixed || !proven && truncated[o]
			continue
		}
		end := o.orphaned(past, lastMarkers)
		if p != nil {
			end = o.endedAs(p, p.State == PrepareCommit)
		}
		r.Endings, highest = append(r.Endings, end), max(highest, end.MarkerEpoch)
	}
	if len(past) == 0 {
		if len(open) > 0 {
			r.Verdict.Unknown[id] = true
		}
		return
	}
	last := &past[len(past)-1]
	ended, committed := false, false
	if last.State == Ongoing {
		ended, committed = endedIn(lastMarkers, past)
	}
	// An ongoing transaction may always be aborted. A decided one ends as decided: probably nothing was lost.
	if aborts := mixed && last.State == Ongoing; !ended && !aborts && highest <= last.coordinatorsEpoch() {
		for _, o := range current {
			r.agree(o, last)
		}
		return
	}
	if committed && !last.Bumps && !endedEverywhere(lastMarkers, past) {
		r.Verdict.Fenced[id] = true // the producer's next transaction could not be told from this one where the marker is missing
	}
	r.Verdict.Seen[id], r.Verdict.Epochs[id], r.Verdict.Committed[id] = *last, highest, committed
	for _, o := range current {
		// A partition has no trail if only markers of later epochs were searched for, because an earlier transaction bumped the epoch.
		belongs := last.Bumps || !slices.ContainsFunc(lastMarkers, o.isInPartitionOf) || o.isFirstSince(past, lastMarkers)
		r.Endings = append(r.Endings, o.endedAs(last, committed && belongs || last.State == PrepareCommit))
	}
}

// coordinatorsEpoch is the producer's epoch at the coordinator after this record.
func (p *Past) coordinatorsEpoch() int16 {
	if p.Bumps && p.State != Empty && p.State != Ongoing {
		return nextEpoch(p.Epoch)
	}
	return p.Epoch
}

// endedAs is the marker that the coordinator writes, or wrote, for p.
func (o *Open) endedAs(p *Past, commit bool) Ending {
	if p.Bumps || p.State == Ongoing && !commit {
		return Ending{Open: *o, Commit: commit, MarkerEpoch: nextEpoch(o.Epoch)}
	}
	return Ending{Open: *o, Commit: commit, MarkerEpoch: p.Epoch}
}

// orphaned ends a transaction that is not in the history, and fences its epoch. It commits only if another
// partition has its commit marker, and the coordinator has not given the epoch to another transaction.
func (o *Open) orphaned(past []Past, lastMarkers []Trail) Ending {
	reused := slices.ContainsFunc(past, func(p Past) bool { return p.Epoch == o.Epoch && (p.State == PrepareCommit || p.State == PrepareAbort) })
	commit := !reused && slices.ContainsFunc(lastMarkers, func(t Trail) bool { return t.commitsEpoch(o.Epoch, false) })
	return Ending{Open: *o, Commit: commit, MarkerEpoch: nextEpoch(o.Epoch)}
}

// place finds the transaction in its producer's history, or returns nil. It takes a completed transaction only with
// proof, and the unfinished one unless there is proof against that. A receipt that is missing proves nothing.
func (o *Open) place(past []Past, lastMarkers []Trail) (_ *Past, proven bool) {
	earlierEnded := false // all earlier transactions are known to have their markers before o
	for i := range past {
		p := &past[i]
		if p.Epoch == o.Epoch && p.follows(o) {
			// The transaction is complete, but the history has lost its outcome. The producer may continue.
			return &Past{Epoch: o.Epoch, State: PrepareAbort, Completed: true}, true
		}
		end, hasReceipt := p.receipt(o.Log())
		switch {
		case p.Epoch < o.Epoch || p.State == Empty:
			earlierEnded = p.Epoch <= o.Epoch
		case p.ends(o) && i == len(past)-1:
			if slices.ContainsFunc(lastMarkers, func(t Trail) bool { return t.Partition == o.Partition && t.endsLastBefore(past, o.At()) }) {
				return nil, false
			}
			return p, p.Bumps || p.AllEarlier || earlierEnded
		case p.Epoch > o.Epoch || !p.mayHave(o.Partition):
		case p.Bumps, p.mayBeRestored() && (p.AllEarlier || earlierEnded) && o.isFirstSince(past[:i+1], lastMarkers):
			return p, true
		case hasReceipt && o.At().Before(end):
			if p.AllEarlier || earlierEnded {
				return p, true
			}
			return nil, false
		default:
			earlierEnded = hasReceipt
		}
		earlierEnded = earlierEnded && !p.BeforeGap
	}
	return nil, false
}

// isFirstSince tells whether all markers before open records provably belong to transactions before the last one of a history.
// No later transaction can then have written the records, because it would have begun after that one's marker.
func (o *Open) isFirstSince(past []Past, lastMarkers []Trail) bool {
	i := slices.IndexFunc(lastMarkers, o.isInPartitionOf)
	if i < 0 {
		return false
	}
	ends, all := lastMarkers[i].since(past)
	return all && (len(ends) == 0 || o.At().Before(ends[0].At))
}

func (o *Open) isInPartitionOf(t Trail) bool { return t.Partition == o.Partition }

func (p *Past) receipt(log LogID) (Position, bool) { return receiptFor(p.Receipts, log) }

func receiptFor(receipts []Receipt, log LogID) (Position, bool) {
	for _, r := range receipts {
		if r.Log == log {
			return r.End, true
		}
	}
	return Position{}, false
}

// endedIn tells whether partitions have markers of the last transaction of a history, which is ongoing.
func endedIn(lastMarkers []Trail, past []Past) (ended, committed bool) {
	last := &past[len(past)-1]
	for _, t := range lastMarkers {
		ends, all := t.since(past)
		ended = ended || len(ends) > 0
		if last.Bumps {
			committed = committed || slices.ContainsFunc(ends, func(e End) bool { return e.Commit && e.Epoch-1 == last.Epoch })
		} else if len(ends) > 0 && all && last.mayHave(t.Partition) {
			// A marker that ended no records may be an earlier one that arrived twice.
			committed = committed || ends[0].Commit && ends[0].Epoch == last.Epoch && ends[0].Began != ends[0].At
		}
	}
	return ended, committed
}

// endedEverywhere tells whether all partitions of the last transaction of a history show its marker.
func endedEverywhere(lastMarkers []Trail, past []Past) bool {
	missing := setOf(past[len(past)-1].Partitions)
	for _, t := range lastMarkers {
		if ends, _ := t.since(past); len(ends) > 0 {
			delete(missing, t.Partition)
		}
	}
	return len(missing) == 0
}

func (t *Trail) endsLastBefore(past []Past, at Position) bool {
	ends, _ := t.since(past)
	return len(ends) > 0 && ends[0].At.Before(at)
}

// since returns the markers that provably belong to the last transaction of a history or to later ones.
// all says that no other such marker comes before them.
func (t *Trail) since(past []Past) (ends []End, all bool) {
	last := &past[len(past)-1]
	f := t.floorOf(past)
	all = t.Whole || t.CoversStart || len(t.Ends) > 0 && (t.Ends[0].Epoch < last.Epoch || t.Ends[0].At.Before(f.at) || t.Ends[0].Epoch == last.Epoch && t.Ends[0].Bumped)
	for i, e := range t.Ends {
		switch {
		case e.CoordinatorEpoch < last.CoordinatorEpoch: // left from an earlier loss
		case e.Epoch > last.Epoch:
			ends = append(ends, e)
		case e.Epoch < last.Epoch || last.Bumps:
		case i == 0 && e.Began == e.At && e.MayReplace(f.at), !f.known && !e.Bumped && e.Ms > last.StartMs:
			all = false // the marker may be this transaction's or an earlier one's
		case f.isBelow(&e, last):
			ends = append(ends, e)
		}
	}
	return ends, all
}

// MayReplace tells whether a repair may have written the marker in place of the lost one that a receipt is for. Only
// the records that the marker ends can decide that. The zero Position stands for no receipt.
func (e *End) MayReplace(receipt Position) bool {
	return receipt != Position{} && e.At.LeaderEpoch > receipt.LeaderEpoch
}

// floor is where the markers end that have the epoch of a history's last transaction, but belong to earlier ones.
type floor struct {
	at    Position
	known bool
	// takenOver says that the producer continued with the epoch of the previous epoch's markers (KIP-360).
	// Those markers have no receipts, so they may lie above at.
	takenOver bool
	// gap says that the history may lack transactions whose markers lie above at.
	gap bool
}

func (t *Trail) floorOf(past []Past) (f floor) {
	last, log := &past[len(past)-1], LogID{t.TopicID, t.Partition.Partition}
	if at, ok := receiptFor(last.Earlier, log); ok && last.AllEarlier {
		return floor{at: at, known: true}
	}
	epoch := last.Epoch
	for i := range past[:len(past)-1] {
		switch p := &past[i]; {
		case p.Epoch < epoch:
			f = floor{known: true, takenOver: p.coordinatorsEpoch() == epoch, gap: p.BeforeGap}
		case p.State == Empty:
			// Its record keeps the version of the transaction before, which the history may lack.
			f = floor{known: true, takenOver: p.Bumps && (f.takenOver || f.gap || !f.known), gap: p.BeforeGap}
		case p.Settled && !p.BeforeGap:
			f = floor{known: true} // all markers so far are of earlier coordinators
		case p.mayHave(t.Partition):
			f = floor{gap: p.BeforeGap}
			f.at, f.known = p.receipt(log)
		}
	}
	if last.AllEarlier { // the epoch has had no transaction in the partition
		return floor{known: true, takenOver: f.takenOver || f.gap || !f.known}
	}
	return f
}

// isBelow tells whether a marker of the last transaction's epoch cannot belong to an earlier transaction.
func (f *floor) isBelow(e *End, last *Past) bool {
	endsOwnEpoch := !e.Bumped && e.Began != e.At
	return f.known && !e.Began.Before(f.at) && (!f.takenOver || endsOwnEpoch) && (!f.gap || e.Ms > last.StartMs)
}

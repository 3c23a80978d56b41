package txn

import (
	"maps"
	"slices"
)

// Evidence is what is known of transactions after their logs were cut at unrelated moments.
//
// With transaction version 2 an epoch names a transaction. Before, a producer's transactions all look
// alike, and only time tells which one a marker ended. That takes brokers whose clocks differ by less
// than half a transaction. A transaction without evidence is aborted. [Evidence.Repair]
// needs no clocks, because the cluster's own coordinators keep receipts.
type Evidence struct {
	Open    []Open
	History History
	Trails  []Trail
	// Epochs are the highest that partitions have of each producer.
	Epochs map[int64]int16
	// Truncated are those of Open that a leader inherited without proof that its log is complete. They may have lost a marker.
	Truncated []Open `json:",omitempty"`
}

// Open is a transaction that has records in a partition, and no marker.
type Open struct {
	Partition   TopicPartition
	ProducerID  int64
	Epoch       int16
	FirstOffset int64
	// FirstMs is the time of its first batch, which the producer chose.
	FirstMs int64
	// AfterMs is the time of the producer's last marker there, or one since which it has none.
	AfterMs int64
	// TopicID is the id of its topic, and LeaderEpoch that of its first batch.
	TopicID     [16]byte `json:",omitzero"`
	LeaderEpoch int32    `json:",omitempty"`
}

// Log names the transaction's partition.
func (o *Open) Log() LogID { return LogID{o.TopicID, o.Partition.Partition} }

// At is the position of the transaction's first batch.
func (o *Open) At() Position { return Position{o.LeaderEpoch, o.FirstOffset} }

// Trail is a producer's last markers in one partition, the oldest first.
type Trail struct {
	Partition  TopicPartition
	ProducerID int64
	// Whole says that no marker was before these.
	Whole bool
	Ends  []End
	// CoversStart says that all markers before these belong to transactions before that of [History.LacksMarkers].
	CoversStart bool `json:",omitempty"`
	// TopicID is the id of the partition's topic.
	TopicID [16]byte `json:",omitzero"`
}

// End is a marker.
type End struct {
	Ms     int64
	Epoch  int16
	Commit bool
	// Bumped says that it ends records of the epoch before its own.
	Bumped bool
	// CoordinatorEpoch is that of the coordinator that sent it.
	CoordinatorEpoch int32 `json:",omitempty"`
	// At is its position. Began is that of the first batch that it ends, or At if it ends none.
	At, Began Position `json:",omitzero"`
}

// Ending is the marker that an open transaction is to get.
type Ending struct {
	Open
	Commit      bool
	MarkerEpoch int16
}

// Verdict is what coordinators have to know when the partitions have their markers.
type Verdict struct {
	// Committed has the producers whose ongoing transaction the source has committed.
	Committed map[int64]bool
	// Epochs are as in Evidence, with those of the new markers.
	Epochs map[int64]int16
	// Running says that the cluster serves clients. The verdict is then only for the producers in Seen,
	// which has the transaction that each was judged by.
	Running bool           `json:",omitempty"`
	Seen    map[int64]Past `json:",omitempty"`
	// Fenced has the producers that must not continue after their commit. Like Committed, and unlike Epochs, it holds only for Seen.
	Fenced map[int64]bool `json:",omitempty"`
	// Unknown has the producers whose transactions are to end because no coordinator knows them.
	Unknown map[int64]bool `json:",omitempty"`
}

// Judge decides how each transaction ends when a cluster link switches. aborted counts the producers that lose one which
// the source had not aborted, as far as is known.
func (e *Evidence) Judge() (endings []Ending, v Verdict, aborted int) {
	v = Verdict{Committed: map[int64]bool{}, Epochs: map[int64]int16{}}
	maps.Copy(v.Epochs, e.Epochs)
	lastMarkers, losers := map[int64][]Trail{}, map[int64]bool{}
	for _, t := range e.Trails {
		lastMarkers[t.ProducerID] = append(lastMarkers[t.ProducerID], t)
	}
	for id, past := range e.History {
		switch {
		case len(past) == 0 || past[len(past)-1].State != Ongoing:
		case slices.ContainsFunc(lastMarkers[id], func(t Trail) bool { return t.commitsLast(past) }):
			v.Committed[id] = true
		default:
			losers[id] = true
		}
	}
	for _, o := range e.Open {
		end := Ending{Open: o, MarkerEpoch: nextEpoch(o.Epoch)}
		switch p := o.among(e.History[o.ProducerID]); {
		case p != nil && (p.State != Ongoing || v.Committed[o.ProducerID]):
			if end.Commit = p.State != PrepareAbort; !p.Bumps {
				end.MarkerEpoch = o.Epoch
			}
		case slices.ContainsFunc(lastMarkers[o.ProducerID], func(t Trail) bool { return t.commitsEpoch(o.Epoch, false) }):
			end.Commit = true
		default:
			losers[o.ProducerID] = true
		}
		v.Epochs[o.ProducerID] = max(v.Epochs[o.ProducerID], end.MarkerEpoch)
		endings = append(endings, end)
	}
	return endings, v, len(losers)
}

func nextEpoch(epoch int16) int16 { return min(epoch, maxEpoch-1) + 1 }

// lingerMs is how much older than its transaction a first batch is taken to be at most.
const lingerMs = 1000

// among finds the transaction in its producer's history; nil if it is not there.
func (o *Open) among(past []Past) *Past {
	var alike []*Past
	for i := range past {
		if p := &past[i]; p.Epoch == o.Epoch && p.mayHave(o.Partition) {
			alike = append(alike, p)
		}
	}
	switch {
	case len(alike) == 0:
		return nil
	case len(alike) == 1 && alike[0].Bumps:
		return alike[0]
	case past[0].State != Empty && past[0].StartMs > max(o.AfterMs, o.FirstMs+lingerMs):
		return nil // the history begins later
	}
	// The first that has no marker here. The middle of a transaction is farthest from its own marker and the one before.
	for _, p := range alike {
		if p.StartMs+p.UpdatedMs > 2*o.AfterMs || p.State == Ongoing && p.StartMs >= o.AfterMs {
			return p
		}
	}
	return nil
}

// commitsEpoch says whether the transaction of an epoch was committed by the rules of version 2.
// Unless those are known to hold, the marker has to show it.
func (t *Trail) commitsEpoch(epoch int16, bumps bool) bool {
	return slices.ContainsFunc(t.Ends, func(e End) bool { return e.Commit && e.Epoch-1 == epoch && (bumps || e.Bumped) })
}

// commitsLast says whether the trail has a commit marker of the last transaction of a history.
func (t *Trail) commitsLast(past []Past) bool {
	last := &past[len(past)-1]
	switch {
	case t.commitsEpoch(last.Epoch, last.Bumps):
		return true
	case last.Bumps || len(t.Ends) == 0 || !last.mayHave(t.Partition):
		return false
	case !t.Whole && t.Ends[0].Ms > last.UpdatedMs:
		return false // its marker may be before these
	}
	ends := t.Ends
	for _, before := range slices.Backward(past[:len(past)-1]) {
		if before.Partitions != nil && before.mayHave(t.Partition) {
			ends = ends[nearest(ends, before.UpdatedMs)+1:] // that one is the marker of the transaction before
			break
		}
	}
	i := slices.IndexFunc(ends, func(e End) bool { return e.Ms > last.UpdatedMs })
	return i >= 0 && ends[i].Commit && ends[i].Epoch == last.Epoch
}

// nearest is the place of the marker that is closest to a time.
func nearest(ends []End, ms int64) (at int) {
	distance := func(i int) int64 { return max(ends[i].Ms-ms, ms-ends[i].Ms) }
	for i := range ends {
		if distance(i) < distance(at) {
			at = i
		}
	}
	return at
}

package reconcile

import (
	"slices"

	"github.com/gregor-broker/gregor/coordinator/txn"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/replication"
	"github.com/gregor-broker/gregor/storage"
)

// search looks backwards for one producer's markers in one partition. A marker that it has not found is unknown, not absent,
// unless the search is complete: it has come to the receipt of an earlier transaction, or to the start of the producer's epoch.
type search struct {
	horizon
	partition *replication.Partition
	producer  storage.ProducerState
	// forLink says that the search ends by the markers' timestamps, because another cluster's coordinator has no receipts.
	forLink bool
	// receipt is the partition's among Receipts, or the position of its very first record.
	receipt txn.Position

	// end is the offset before which the search continues.
	end int64
	// found has the producer's batches in the order of the log, and piece those of the piece that readBack is visiting.
	found, piece []written
	markers      int
	// hasFirstBatch says that found has the epoch's sequence number 0. Only the marker of a transaction without records can precede that.
	hasFirstBatch   bool
	begun, complete bool
}

// written is a transactional batch: a marker, or records of an epoch.
type written struct {
	txn.End
	marker bool
}

// searchFor returns nil if the producer's state shows that the partition has nothing of interest.
func (q *partitionsRequest) searchFor(p *replication.Partition, producer storage.ProducerState, upTo int64) *search {
	h, wanted := q.Producers[producer.ProducerID]
	s := &search{horizon: h, partition: p, producer: producer, forLink: !q.running(), end: upTo}
	switch {
	case s.forLink:
		wanted = wanted && s.hasMarker()
	case !s.isOpen() && h.QuietMs != 0 && producer.LastTimestamp < h.QuietMs:
		wanted = false
	case s.wantsOnlyLaterEpochs():
		wanted = wanted && s.hasMarker() && producer.ProducerEpoch > h.Epoch
	}
	if !wanted {
		return nil
	}
	if s.isOpen() && !s.forLink { // a link's earlier attempt may have ended the transaction
		s.end = min(upTo, producer.TxnStartOffset+1)
	}
	log := txn.LogID{Topic: p.TopicID(), Partition: p.Index()}
	if i := slices.IndexFunc(h.Receipts, func(r txn.Receipt) bool { return r.Log == log }); i >= 0 {
		s.receipt = h.Receipts[i].End
	}
	return s
}

func (s *search) isOpen() bool    { return s.producer.TxnStartOffset >= 0 }
func (s *search) hasMarker() bool { return s.producer.CoordinatorEpoch >= 0 }

// wantsOnlyLaterEpochs also holds if the coordinator knows no unfinished transaction, because only an epoch can then prove a commit.
func (s *search) wantsOnlyLaterEpochs() bool { return s.LaterEpochs || s.Ms == endOfTime }

// expectsNothing tells whether the producer's last marker is older than the transaction, unless the brokers' clocks differ.
func (s *search) expectsNothing() bool {
	return !s.forLink && !s.isOpen() && !s.wantsOnlyLaterEpochs() && s.producer.LastTimestamp < s.Ms
}

// continues tells whether two batches of records belong to one transaction if no marker separates them. Compaction may
// have removed the marker at the receipt.
func (s *search) continues(earlier, later *written) bool {
	return earlier.At.Before(s.receipt) == later.At.Before(s.receipt)
}

func positionOf(b protocol.Batch) txn.Position {
	return txn.Position{LeaderEpoch: b.LeaderEpoch(), Offset: b.BaseOffset()}
}

// add takes the producer's next batch in a piece.
func (s *search) add(b protocol.Batch) {
	w := written{End: txn.End{Ms: b.MaxTimestamp(), Epoch: b.ProducerEpoch(), At: positionOf(b)}, marker: b.IsControl()}
	s.hasFirstBatch = s.hasFirstBatch || !w.marker && w.Epoch == s.Epoch && b.BaseSequence() == 0
	s.complete = s.complete || s.endsAt(&w)
	if w.marker {
		kind, coordinatorEpoch, err := protocol.ParseControlBatch(b)
		if err != nil { // compaction has emptied it
			coordinatorEpoch = -1
		}
		w.Commit, w.CoordinatorEpoch = err == nil && kind == protocol.ControlCommit, coordinatorEpoch
		s.markers++
	} else if n := len(s.piece); n > 0 && !s.piece[n-1].marker && s.piece[n-1].Epoch == w.Epoch && s.continues(&s.piece[n-1], &w) {
		return // the last markers need only the first batch of a transaction
	}
	s.piece = append(s.piece, w)
}

// endsAt tells whether nothing before one of the producer's batches matters.
func (s *search) endsAt(w *written) bool {
	switch {
	case s.forLink:
		return w.marker && w.Epoch <= s.Epoch && w.Ms < s.Ms
	case s.wantsOnlyLaterEpochs():
		return w.Epoch <= s.Epoch
	}
	return w.Epoch < s.Epoch || s.hasFirstBatch && !s.hasMarker()
}

// advance ends a piece, whose first batch is at from.
func (s *search) advance(from txn.Position) {
	s.found, s.piece = slices.Insert(s.found, 0, s.piece...), nil
	s.end, s.begun = from.Offset, true
	s.complete = s.complete || !s.forLink && !s.receipt.Before(from) && !s.lacksRecords()
}

// lacksRecords tells whether the oldest batch so far is a marker that may be the previous transaction's, although it follows the receipt.
func (s *search) lacksRecords() bool {
	return len(s.found) > 0 && s.found[0].marker && s.found[0].MayReplace(s.receipt)
}

// needsMore tells whether another read is worthwhile. It is not if the remaining batches are older than the
// transaction. That completes the search, unless a marker may have been deleted.
func (s *search) needsMore(atLogStart bool) bool {
	if s.complete || s.markers > maxLastMarkers {
		return false
	}
	switch {
	case atLogStart:
	case s.expectsNothing():
		return false
	case s.lacksRecords(), len(s.found) > 0 && s.found[0].marker && s.found[0].Ms >= s.Ms: // a marker counts only with its records
		return true
	}
	if !isOlderBelow(s.partition, s.end, s.Ms) {
		s.complete = atLogStart && s.hasFirstBatch
		return !atLogStart
	}
	s.complete = s.hasFirstBatch || isKept(s.partition, s.receipt)
	mayFindFirstBatch := !atLogStart && !s.wantsOnlyLaterEpochs() && s.receipt == txn.Position{}
	return !s.complete && mayFindFirstBatch
}

// upToLogEnd lists offsets as Kafka's debugging replica does, which sees records above the high watermark.
var upToLogEnd = replication.ListOptions{ReplicaID: -2, CurrentLeaderEpoch: replication.NoEpoch}

// isKept tells whether a partition has all batches from a position on.
func isKept(p *replication.Partition, from txn.Position) bool {
	start, err := p.ListOffset(replication.TimestampEarliest, upToLogEnd)
	return err == nil && (start.Offset == 0 || start.Offset <= from.Offset && start.LeaderEpoch <= from.LeaderEpoch)
}

// isOlderBelow tells whether all batches below an offset are older than a time. It does not wait for the bucket.
func isOlderBelow(p *replication.Partition, offset, ms int64) bool {
	first, err := p.ListOffset(max(ms, 0), upToLogEnd)
	return err == nil && ms != endOfTime && (first.Offset == replication.Unknown || first.Offset >= offset)
}

// lastMarkers returns the result of a search. whole says that the partition has had no earlier batches.
func (s *search) lastMarkers(whole bool) txn.Trail {
	p := s.partition
	t := txn.Trail{Partition: txn.TopicPartition{Topic: p.Topic(), Partition: p.Index()}, TopicID: p.TopicID(), ProducerID: s.producer.ProducerID}
	first := 0 // of the batches since the last marker
	for i, w := range s.found {
		if w.marker {
			if i > 0 && s.found[i-1].Epoch < w.Epoch-1 {
				first = i // the marker is not for records of so old an epoch: compaction has removed what lay between them
			}
			w.Began, first = s.found[first].At, i+1
			w.Bumped = i > 0 && !s.found[i-1].marker && s.found[i-1].Epoch == w.Epoch-1
			t.Ends = append(t.Ends, w.End)
		} else if !s.continues(&s.found[first], &w) {
			first = i
		}
	}
	if len(t.Ends) <= maxLastMarkers {
		t.Whole, t.CoversStart = whole, s.complete && !s.forLink && !s.wantsOnlyLaterEpochs()
	}
	t.Ends = t.Ends[max(0, len(t.Ends)-maxLastMarkers):]
	return t
}

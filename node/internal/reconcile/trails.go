package reconcile

import (
	"context"
	"slices"
	"time"

	"github.com/gregor-broker/gregor/coordinator/txn"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/replication"
	"github.com/gregor-broker/gregor/storage"
)

// searchTime is how long a broker of a running cluster goes on reading for markers that can change a verdict. Clients wait meanwhile.
const searchTime = 2 * time.Second

func (r *Reconciler) trailsHere(ctx context.Context, q partitionsQuestion) ([]txn.Trail, error) {
	deadline := time.Now().Add(searchTime)
	trails, _, err := eachPartition(ctx, r, q, func(ctx context.Context, p *replication.Partition, cut int64, producers []storage.ProducerState) ([]txn.Trail, error) {
		return q.findTrails(ctx, p, cut, producers, deadline)
	})
	return slices.Concat(trails...), err
}

// findTrails reads a partition backwards from a cut. Searches that are near each other share their reads.
func (q *partitionsQuestion) findTrails(ctx context.Context, p *replication.Partition, cut int64, producers []storage.ProducerState, deadline time.Time) ([]txn.Trail, error) {
	searches := map[int64]*search{}
	for _, producer := range producers {
		if s := q.searchFor(producer, cut); s != nil {
			searches[producer.ProducerID] = s
		}
	}
	var trails []txn.Trail
	for len(searches) > 0 && ctx.Err() == nil {
		from, to, whole, err := readFor(p, searches)
		if err != nil {
			return nil, err
		}
		mayGoOn := q.running() && from < to && time.Now().Before(deadline) // each attempt of a link must read the same records
		for id, s := range searches {
			barelyBegun := s.end < from+(to-from)/2 // most of the read went to records after the producer's markers
			if s.end = min(s.end, from); !whole && !s.reached && (barelyBegun || mayGoOn && s.lacksProof(p)) {
				continue
			}
			if t := s.trail(p, whole); len(t.Ends) > 0 || t.Unmarked {
				trails = append(trails, t)
			}
			delete(searches, id)
		}
	}
	return trails, ctx.Err()
}

// search is the state of a search for one producer's markers in one partition.
type search struct {
	horizon
	producer storage.ProducerState
	// end is the offset before which the search continues.
	end int64
	// found has the producer's batches in the order of the log, and piece those of the piece that readBack is visiting.
	found, piece []written
	// reached says that found has a marker beyond the horizon.
	reached bool
}

// written is a transactional batch: a marker, or records of an epoch.
type written struct {
	txn.End
	marker bool
}

// searchFor returns nil if the producer's state shows that the partition has nothing of interest.
func (q *partitionsQuestion) searchFor(producer storage.ProducerState, cut int64) *search {
	h, wanted := q.Producers[producer.ProducerID]
	s := &search{horizon: h, producer: producer, end: cut}
	quiet := !s.isOpen() && h.QuietMs != 0 && producer.LastTimestamp < h.QuietMs
	if !wanted || quiet || !s.hasMarker() && !s.mayLackCommit() {
		return nil
	}
	if s.isOpen() && q.running() { // a link's earlier attempt may have ended the transaction
		s.end = min(cut, producer.TxnStartOffset)
	}
	return s
}

func (s *search) isOpen() bool    { return s.producer.TxnStartOffset >= 0 }
func (s *search) hasMarker() bool { return s.producer.CoordinatorEpoch >= 0 }

// mayLackCommit tells whether the open records may be those of a commit that a verdict has restored.
func (s *search) mayLackCommit() bool { return s.isOpen() && s.RestoredMs != 0 }

// readFor reads back once, from the highest end of the searches.
func readFor(p *replication.Partition, searches map[int64]*search) (from, to int64, whole bool, err error) {
	for _, s := range searches {
		to = max(to, s.end)
	}
	from = to
	whole, err = readBack(p, to, func(b protocol.Batch) {
		from = min(from, b.BaseOffset())
		// The producer's batches count without their transactional flag too, which compaction clears.
		if s := searches[b.ProducerID()]; s != nil && b.BaseOffset() < s.end {
			s.add(b)
		}
	}, func() bool {
		allReached := true
		for _, s := range searches {
			s.found, s.piece = slices.Insert(s.found, 0, s.piece...), nil
			allReached = allReached && s.reached
		}
		return allReached
	})
	return from, to, whole, err
}

func (s *search) add(b protocol.Batch) {
	w := written{End: txn.End{Ms: b.MaxTimestamp(), Epoch: b.ProducerEpoch()}, marker: b.IsControl()}
	w.At = txn.Position{LeaderEpoch: b.LeaderEpoch(), Offset: b.BaseOffset()}
	if w.marker {
		kind, coordinatorEpoch, err := protocol.ParseControlBatch(b)
		if err != nil { // compaction has emptied it
			coordinatorEpoch = -1
		}
		w.Commit, w.CoordinatorEpoch = err == nil && kind == protocol.ControlCommit, coordinatorEpoch
		s.reached = s.reached || w.Epoch <= s.Epoch && w.Ms < s.Ms
	} else if n := len(s.piece); n > 0 && !s.piece[n-1].marker && s.piece[n-1].Epoch == w.Epoch {
		return // a trail needs only the first batch of a transaction
	}
	s.piece = append(s.piece, w)
}

// lacksProof tells whether earlier batches can change the verdict, if the search has not reached its horizon.
func (s *search) lacksProof(p *replication.Partition) bool {
	switch {
	case len(trailOf(p, s.producer.ProducerID, s.found, false).Ends) >= longestTrail:
		return false
	case len(s.found) > 0 && s.found[0].marker: // a marker counts only with the records that it ends
		return true
	case s.mayLackCommit():
		return s.hasMarker() || !s.covers(p, s.RestoredMs)
	case s.Ms == endOfTime: // the coordinator knows no unfinished transaction, so only a later epoch can prove a commit
		return s.producer.ProducerEpoch > s.Epoch
	}
	return (s.isOpen() || s.producer.LastTimestamp >= s.Ms) && !s.covers(p, s.Ms)
}

// covers tells whether the search has read all batches since a time. The last record that it read must be older,
// because retention may have deleted those before.
func (s *search) covers(p *replication.Partition, ms int64) bool {
	return s.end == 0 || isOlderBelow(p, s.end+1, ms)
}

// trail is the result of a search. whole says that the search has come to the log's start.
func (s *search) trail(p *replication.Partition, whole bool) txn.Trail {
	t := trailOf(p, s.producer.ProducerID, s.found, whole)
	if len(t.Ends) == 0 {
		// Neither suffices alone: a producer's state expires, and compaction removes markers.
		t.Unmarked = !s.hasMarker() && s.covers(p, s.RestoredMs)
	} else {
		t.CoversStart = !whole && !s.reached && len(t.Ends) < longestTrail && isOlderBelow(p, s.end, s.Ms)
	}
	return t
}

// isOlderBelow tells whether all batches below an offset are older than a time that some later batch has reached.
func isOlderBelow(p *replication.Partition, offset, ms int64) bool {
	const upToLogEnd = -2
	first, err := p.ListOffset(max(ms, 0), replication.ListOptions{ReplicaID: upToLogEnd, CurrentLeaderEpoch: replication.NoEpoch})
	return err == nil && first.Offset >= offset
}

// trailOf takes a producer's batches in the order of the log. whole says that the log has no earlier ones.
func trailOf(p *replication.Partition, id int64, batches []written, whole bool) txn.Trail {
	t := txn.Trail{Partition: txn.TopicPartition{Topic: p.Topic(), Partition: p.Index()}, TopicID: p.TopicID(), ProducerID: id}
	first := 0 // of the batches since the last marker
	for i, w := range batches {
		if w.marker {
			w.Began, first = batches[first].At, i+1
			w.Bumped = i > 0 && !batches[i-1].marker && batches[i-1].Epoch == w.Epoch-1
			t.Ends = append(t.Ends, w.End)
		}
	}
	t.Whole = whole && len(t.Ends) <= longestTrail
	t.Ends = t.Ends[max(0, len(t.Ends)-longestTrail):]
	return t
}

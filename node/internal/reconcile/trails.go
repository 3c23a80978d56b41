package reconcile

import (
	"context"
	"maps"
	"slices"

	"github.com/gregor-broker/gregor/coordinator/txn"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/replication"
	"github.com/gregor-broker/gregor/storage"
)

func (r *Reconciler) trailsHere(ctx context.Context, q partitionsQuestion) ([]txn.Trail, error) {
	trails, _, err := eachPartition(ctx, r, q, func(ctx context.Context, p *replication.Partition, cut int64, producers []storage.ProducerState) ([]txn.Trail, error) {
		wanted, ends := map[int64]horizon{}, map[int64]int64{}
		for _, s := range producers {
			if h, ok := q.Producers[s.ProducerID]; ok && s.CoordinatorEpoch >= 0 && (s.TxnStartOffset >= 0 || s.LastTimestamp >= h.QuietMs || h.QuietMs == 0) {
				wanted[s.ProducerID], ends[s.ProducerID] = h, cut
				if s.TxnStartOffset >= 0 && q.running() { // each attempt of a link must read the same records
					ends[s.ProducerID] = min(cut, s.TxnStartOffset)
				}
			}
		}
		var all []txn.Trail
		for len(wanted) > 0 && ctx.Err() == nil {
			some, err := takeTrails(p, ends, wanted)
			if err != nil {
				return nil, err
			}
			all = append(all, some...)
		}
		return all, ctx.Err()
	})
	return slices.Concat(trails...), err
}

// written is a transactional batch: a marker, or records of an epoch.
type written struct {
	txn.End
	marker bool
}

// takeTrails reads back from the highest of ends, which has an offset after each producer's last marker. It removes the producers
// whose trails it returns from both maps. A producer stays for another call if most of the read went to records after its markers.
func takeTrails(p *replication.Partition, ends map[int64]int64, wanted map[int64]horizon) ([]txn.Trail, error) {
	end := slices.Max(slices.Collect(maps.Values(ends)))
	lowest := end
	all, piece, reached := map[int64][]written{}, map[int64][]written{}, map[int64]bool{}
	whole, err := readBack(p, end, func(b protocol.Batch) {
		lowest = min(lowest, b.BaseOffset())
		h, ok := wanted[b.ProducerID()]
		if !ok { // the producer's batches count without their transactional flag too, which compaction clears
			return
		}
		w := written{End: txn.End{Ms: b.MaxTimestamp(), Epoch: b.ProducerEpoch()}, marker: b.IsControl()}
		w.At = txn.Position{LeaderEpoch: b.LeaderEpoch(), Offset: b.BaseOffset()}
		if w.marker {
			kind, coordinatorEpoch, err := protocol.ParseControlBatch(b)
			if err != nil { // compaction has emptied it
				coordinatorEpoch = -1
			}
			w.Commit, w.CoordinatorEpoch = err == nil && kind == protocol.ControlCommit, coordinatorEpoch
			if w.Epoch <= h.Epoch && w.Ms < h.Ms {
				reached[b.ProducerID()] = true
			}
		}
		piece[b.ProducerID()] = append(piece[b.ProducerID()], w)
	}, func() bool {
		for id, before := range piece {
			all[id] = append(before, all[id]...)
		}
		clear(piece)
		return len(reached) == len(wanted)
	})
	var trails []txn.Trail
	for id, h := range wanted {
		if !whole && !reached[id] && ends[id] < lowest+(end-lowest)/2 {
			continue
		}
		if len(all[id]) > 0 {
			t := trailOf(p, id, all[id], whole)
			t.CoversStart = !whole && !reached[id] && len(t.Ends) < longestTrail && isOlderBelow(p, lowest, h.Ms)
			trails = append(trails, t)
		}
		delete(wanted, id)
		delete(ends, id)
	}
	return trails, err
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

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

const (
	// searchTime is how long a broker of a running cluster searches for markers. Clients wait meanwhile.
	searchTime = 3 * time.Second
	// leastSearchBytes are read even after that time, so that large partitions cannot crowd out small ones.
	leastSearchBytes = 256 << 10
)

func (r *Reconciler) lastMarkersHere(ctx context.Context, q partitionsRequest) ([]txn.Trail, error) {
	deadline := time.Now().Add(searchTime)
	lastMarkers, _, err := eachPartition(ctx, r, q, func(ctx context.Context, p *replication.Partition, upTo int64, producers []storage.ProducerState) ([]txn.Trail, error) {
		return q.findLastMarkers(ctx, p, upTo, producers, deadline)
	})
	return slices.Concat(lastMarkers...), err
}

// findLastMarkers reads a partition backwards from upTo. Searches that are near each other share their reads.
func (q *partitionsRequest) findLastMarkers(ctx context.Context, p *replication.Partition, upTo int64, producers []storage.ProducerState, deadline time.Time) ([]txn.Trail, error) {
	searches := map[int64]*search{}
	for _, producer := range producers {
		if s := q.searchFor(p, producer, upTo); s != nil {
			searches[producer.ProducerID] = s
		}
	}
	// Each attempt of a link must read the same records, so a link has one read and no deadline.
	isLate := func() bool { return q.running() && !time.Now().Before(deadline) }
	var lastMarkers []txn.Trail
	for len(searches) > 0 && ctx.Err() == nil {
		atLogStart, err := readFor(p, searches, isLate)
		if err != nil {
			return nil, err
		}
		for id, s := range searches {
			if !s.begun && !atLogStart || q.running() && s.needsMore(atLogStart) && !isLate() {
				continue
			}
			// In a running cluster, the records that have left the disk may have had markers.
			t := s.lastMarkers(atLogStart && (!q.running() || p.Snapshot().LocalStart == 0))
			if delete(searches, id); len(t.Ends) > 0 || s.isOpen() {
				lastMarkers = append(lastMarkers, t)
			}
		}
	}
	return lastMarkers, ctx.Err()
}

// readFor reads back once from the highest end of the searches, until those that it has come to are complete.
func readFor(p *replication.Partition, searches map[int64]*search, isLate func() bool) (atLogStart bool, _ error) {
	var from txn.Position
	for _, s := range searches {
		from.Offset = max(from.Offset, s.end)
	}
	to, read := from.Offset, 0
	return readBack(p, to, func(b protocol.Batch) {
		if read += len(b); b.BaseOffset() < from.Offset {
			from = positionOf(b)
		}
		// The producer's batches count without their transactional flag too, which compaction clears.
		if s := searches[b.ProducerID()]; s != nil && b.BaseOffset() < s.end {
			s.add(b)
		}
	}, func() bool {
		if from.Offset == to { // compaction has left no batch so far
			return false
		}
		complete, mayGiveUp := true, read >= leastSearchBytes
		for _, s := range searches {
			if from.Offset < s.end {
				s.advance(from)
			}
			complete = complete && (s.complete || !s.begun || mayGiveUp && s.expectsNothing())
		}
		return complete || mayGiveUp && isLate()
	})
}

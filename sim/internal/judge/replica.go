package judge

import (
	"bytes"
	"fmt"
	"maps"
	"slices"

	"github.com/gregor-broker/gregor/protocol"
)

// Replica is the state that follows from the batches of one replica. A broker derives the same, and keeps it in memory, indexes,
// snapshots and checkpoints.
type Replica struct {
	// Batches ascend, and begin with the one that holds the log start.
	Batches []protocol.Batch
	// Aborted tells the outcome of each transactional batch by its base offset. It lacks those of open transactions.
	Aborted map[int64]bool
	// Open has the first offset of each open transaction, by producer id.
	Open map[int64]int64
	// Last has the last batch of each producer, and Epochs its highest epoch, which may be that of a marker.
	Last   map[int64]protocol.Batch
	Epochs map[int64]int16
}

// Replay derives the state of a replica from its batches. Only a compacted log may have gaps.
func Replay(batches []protocol.Batch, start int64, compacted bool) (*Replica, error) {
	r := &Replica{Aborted: map[int64]bool{}, Open: map[int64]int64{}, Last: map[int64]protocol.Batch{}, Epochs: map[int64]int16{}}
	r.Batches = slices.DeleteFunc(slices.Clone(batches), func(b protocol.Batch) bool { return b.LastOffset() < start })
	pending := map[int64][]int64{}
	for i, b := range r.Batches {
		if i > 0 {
			before := r.Batches[i-1]
			restored := b.Count() == 0 && before.Count() == 0 // a restore skips offsets between two empty batches
			if gap := b.BaseOffset() - before.LastOffset() - 1; gap < 0 || gap > 0 && !compacted && !restored || b.LeaderEpoch() < before.LeaderEpoch() {
				return nil, fmt.Errorf("offset %d of epoch %d follows offset %d of epoch %d", b.BaseOffset(), b.LeaderEpoch(), before.LastOffset(), before.LeaderEpoch())
			}
		}
		id := b.ProducerID()
		if id < 0 {
			continue
		}
		r.Epochs[id] = b.ProducerEpoch()
		if !b.IsControl() {
			if r.Last[id] = b; b.IsTransactional() && b.Count() > 0 {
				pending[id] = append(pending[id], b.BaseOffset())
			}
			continue
		}
		if b.Count() == 0 {
			continue // compaction has removed the marker, after the records of its transaction
		}
		kind, _, err := protocol.ParseControlBatch(b)
		if err != nil {
			return nil, fmt.Errorf("the marker at offset %d: %w", b.BaseOffset(), err)
		}
		for _, offset := range pending[id] {
			r.Aborted[offset] = kind == protocol.ControlAbort
		}
		delete(pending, id)
	}
	for id, offsets := range pending {
		r.Open[id] = offsets[0]
	}
	return r, nil
}

// SameBatches compares two replicas byte for byte, from an offset on.
func (r *Replica) SameBatches(other *Replica, from int64) error {
	a, b := r.from(from), other.from(from)
	for i := range max(len(a), len(b)) {
		if i == len(a) || i == len(b) || !bytes.Equal(a[i], b[i]) {
			return fmt.Errorf("they differ in batch %d from offset %d on", i, from)
		}
	}
	return nil
}

func (r *Replica) from(offset int64) []protocol.Batch {
	return slices.DeleteFunc(slices.Clone(r.Batches), func(b protocol.Batch) bool { return b.LastOffset() < offset })
}

// SameKeys compares what a reader of committed records is left with: the last record of each key, unless that is a tombstone.
// Compaction may have come further in one replica. Records below the offset from do not count.
func (r *Replica) SameKeys(other *Replica, from int64) error {
	a, err := r.liveKeys(from)
	if err != nil {
		return err
	}
	b, err := other.liveKeys(from)
	if err != nil || maps.Equal(a, b) {
		return err
	}
	both := maps.Clone(a)
	maps.Copy(both, b)
	describe := func(offset int64, live bool) string {
		if !live {
			return "is deleted"
		}
		return fmt.Sprint("has the record at offset ", offset)
	}
	for _, key := range slices.Sorted(maps.Keys(both)) {
		here, inA := a[key]
		if there, inB := b[key]; here != there || inA != inB {
			return fmt.Errorf("the key %q %s in the first, and %s in the second", key, describe(here, inA), describe(there, inB))
		}
	}
	return nil
}

func (r *Replica) liveKeys(from int64) (map[string]int64, error) {
	live := map[string]int64{}
	for _, b := range r.Batches {
		if b.IsControl() || b.Count() == 0 || r.Aborted[b.BaseOffset()] {
			continue
		}
		payload, err := protocol.Decompress(nil, b.Codec(), b.Payload(), maxUnpacked)
		if err != nil {
			return nil, fmt.Errorf("offset %d: %w", b.BaseOffset(), err)
		}
		records := protocol.NewRecordReader(payload, b.Count())
		for record, ok := records.Next(); ok; record, ok = records.Next() {
			switch offset := b.BaseOffset() + int64(record.OffsetDelta); {
			case offset < from || record.Key == nil:
			case record.Value == nil:
				delete(live, string(record.Key))
			default:
				live[string(record.Key)] = offset
			}
		}
	}
	return live, nil
}

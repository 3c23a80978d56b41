package storage

import (
	"fmt"
	"math"
	"slices"
	"testing"

	agreed "github.com/gregor-broker/gregor/internal/compaction"
	"github.com/gregor-broker/gregor/protocol"
)

// writeEpoch begins a leader epoch, and writes batches in it.
func (r *rulesRig) writeEpoch(batches int) {
	r.t.Helper()
	r.epoch++
	r.write(batches)
}

func isPlaceholder(b protocol.Batch) bool { return b.Count() == 0 && b.ProducerID() < 0 }

// offsetsFrom lists the offsets of the records and markers in some batches, from an offset on.
func offsetsFrom(t *testing.T, batches []protocol.Batch, from int64) (offsets []int64) {
	t.Helper()
	for _, b := range batches {
		must(t, eachRecord(b, func(rec protocol.Record) {
			if offset := b.BaseOffset() + int64(rec.OffsetDelta); offset >= from {
				offsets = append(offsets, offset)
			}
		}))
	}
	return offsets
}

// KafkaJS and segmentio/kafka-go advance only by records, and kafka-go panics at two empty batches in a row.
func TestClientsGetTheNextRecordAndNoPlaceholder(t *testing.T) {
	placeholders := 0
	for seed := range seedCount(10) {
		r := newRulesRig(t, seed)
		for range 8 {
			r.writeEpoch(1 + r.pick(5))
			r.m.Clean(r.now)
		}
		stored := batchesOf(t, r.l)
		all := offsetsFrom(t, stored, 0)
		for _, b := range stored {
			if isPlaceholder(b) {
				placeholders++
			}
		}
		for offset := range r.end {
			upTo := r.end
			if end := stored[r.pick(len(stored))].LastOffset() + 1; end > offset {
				upTo = end
			}
			s, err := r.l.ReadForClients(offset, 1+r.pick(2)*r.pick(1000), upTo, true, r.pick(2) == 0)
			must(t, err)
			data, err := s.AppendTo(nil)
			s.Release()
			must(t, err)
			var batches []protocol.Batch
			for b, rest, err := protocol.NextBatch(data); err == nil; b, rest, err = protocol.NextBatch(rest) {
				if batches = append(batches, b); isPlaceholder(b) && b.LastOffset()+1 < upTo && r.l.EpochAt(b.BaseOffset()-1) != b.LeaderEpoch() {
					t.Fatalf("seed %d: a read of [%d, %d) has the placeholder at %d", seed, offset, upTo, b.BaseOffset())
				}
			}
			first, _ := slices.BinarySearch(all, offset)
			end, _ := slices.BinarySearch(all, upTo)
			got, want := offsetsFrom(t, batches, offset), all[first:end]
			if len(got) > len(want) || len(got) == 0 && len(want) > 0 || !slices.Equal(got, want[:len(got)]) {
				t.Fatalf("seed %d: a read of [%d, %d) has the records %v of %v", seed, offset, upTo, got, want)
			}
			if len(want) == 0 && (len(batches) == 0 || batches[len(batches)-1].LastOffset()+1 != upTo) {
				t.Fatalf("seed %d: a read of [%d, %d), where no record is left, does not reach the end", seed, offset, upTo)
			}
		}
	}
	if placeholders == 0 {
		t.Error("no log has a placeholder")
	}
}

// Apache Kafka would serve them to consumers.
func TestNoPlaceholdersWithoutTheRules(t *testing.T) {
	r := newRulesRig(t, 1)
	r.dropRules()
	for range 20 {
		r.writeEpoch(3)
	}
	r.m.Clean(r.now)
	for _, b := range batchesOf(t, r.l) {
		if isPlaceholder(b) && b.LastOffset()+1 != r.l.cleaned.Load() {
			t.Errorf("a placeholder at %d", b.BaseOffset())
		}
	}
}

func TestMaxTimestampIsThatOfARecordThatIsLeft(t *testing.T) {
	for name, producer := range map[string]*protocol.Producer{"the first batch of an epoch": nil, "the last batch of a producer": {ID: 1}} {
		t.Run(name, func(t *testing.T) {
			r := newRulesRig(t, 1)
			r.epoch = 1
			now := r.now.UnixMilli()
			r.put(protocol.BatchParams{BaseTimestamp: now + 9, Producer: producer}, "a", []byte("v"))
			r.put(protocol.BatchParams{BaseTimestamp: now + 5}, "a", []byte("v"))
			for range 30 {
				r.put(protocol.BatchParams{BaseTimestamp: now}, "b", []byte("v"))
			}
			r.put(protocol.BatchParams{BaseTimestamp: now + 5}, "b", []byte("v"))
			r.write(0)
			r.m.Clean(r.now)
			if first := batchesOf(t, r.l)[0]; first.Count() > 0 {
				t.Fatal("the log does not begin with an empty batch")
			}
			got, _, err := r.l.MaxTimestampOffset()
			if must(t, err); got.Offset != 1 || got.Timestamp != now+5 {
				t.Errorf("got %+v, want offset 1", got)
			}
			if _, ok, err := r.l.OffsetForTimestamp(now+6, math.MaxInt64); ok || err != nil {
				t.Errorf("a later record was found: %v", err)
			}
		})
	}
}

func TestClientsGetNoTwoEmptyBatchesInARow(t *testing.T) {
	r := newRulesRig(t, 1)
	for id := range int64(40) {
		key := "overwritten"
		if id%4 == 0 || id == 10 {
			key = fmt.Sprint("kept", id)
		}
		r.put(protocol.BatchParams{BaseTimestamp: r.now.UnixMilli(), Producer: &protocol.Producer{ID: 100 + id}}, key, []byte("v"))
	}
	r.write(0)
	r.m.Clean(r.now)
	stored := batchesOf(t, r.l)
	if stored[1].Count() > 0 || stored[2].Count() > 0 {
		t.Fatal("the log has no two empty batches in a row")
	}
	whole, err := r.l.Read(0, 1<<20, r.end, true)
	must(t, err)
	defer whole.Release()
	uncut, err := r.l.ReadForClients(0, 1<<20, r.end, true, false)
	if uncut.Release(); err != nil || uncut.Len != whole.Len {
		t.Errorf("a client that takes empty pairs gets %d of %d bytes: %v", uncut.Len, whole.Len, err)
	}
	data, err := whole.AppendTo(nil)
	must(t, err)
	cold := MemorySlice(data, nil)
	if next := r.l.FitForClients(&cold, r.end, true); next != r.end || cold.Len >= whole.Len {
		t.Errorf("batches from the bucket keep %d of %d bytes, or are skipped up to %d", cold.Len, whole.Len, next)
	}
	local, err := r.l.ReadForClients(0, 1<<20, r.end, true, true)
	must(t, err)
	defer local.Release()
	inSegment := offsetsFrom(t, stored[:whole.UpTo], 0)
	if want := inSegment[len(inSegment)-1] + 1; local.UpTo != want || cold.UpTo != want {
		t.Errorf("one read ends at offset %d, and at %d from the bucket; want all records of the segment, up to %d", local.UpTo, cold.UpTo, want)
	}
	for offset := range r.end {
		for upTo := offset + 1; upTo <= r.end; upTo++ {
			s, err := r.l.ReadForClients(offset, 1<<20, upTo, true, true)
			must(t, err)
			data, err := s.AppendTo(nil)
			s.Release()
			must(t, err)
			var batches []protocol.Batch
			for b, rest, err := protocol.NextBatch(data); err == nil; b, rest, err = protocol.NextBatch(rest) {
				if n := len(batches); n > 0 && b.Count() == 0 && batches[n-1].Count() == 0 {
					t.Fatalf("a read of [%d, %d) has a second empty batch at %d", offset, upTo, b.BaseOffset())
				}
				batches = append(batches, b)
			}
			got, want := offsetsFrom(t, batches, offset), offsetsFrom(t, stored[:upTo], offset)
			if len(got) == 0 && (len(want) > 0 || batches[len(batches)-1].LastOffset()+1 != upTo) || !slices.Equal(got, want[:len(got)]) {
				t.Fatalf("a read of [%d, %d) has the records %v of %v", offset, upTo, got, want)
			}
		}
	}
}

func TestAMirrorHidesTheEmptyBatchesOfItsSource(t *testing.T) {
	source, mirror := newRulesRig(t, 1), newRulesRig(t, 1)
	for id := range int64(5) {
		source.put(protocol.BatchParams{BaseTimestamp: source.now.UnixMilli(), Producer: &protocol.Producer{ID: 100 + id}}, "key", []byte("v"))
	}
	source.putNewKeys(30, []byte("v"))
	source.m.Clean(source.now)
	must(t, mirror.l.ChangeCompaction(func(s agreed.State) agreed.State { return s.NewOrigin(1000) }))
	for _, b := range batchesOf(t, source.l) {
		_, err := mirror.l.AppendAsFollower(b, 1000)
		must(t, err)
	}
	s, err := mirror.l.ReadForClients(0, 1, source.end, true, false)
	must(t, err)
	defer s.Release()
	if data, err := s.AppendTo(nil); err != nil || protocol.Batch(data).BaseOffset() != 4 {
		t.Errorf("the first batch is not the first with a record: %v", err)
	}
}

func TestWhichRecordsAThinnedBatchHas(t *testing.T) {
	r := newRulesRig(t, 1)
	var records []protocol.Record
	for i, key := range []string{"first", "hot", "hot", "hot", "hot", "hot"} {
		records = append(records, protocol.Record{OffsetDelta: int32(i), Key: []byte(key), Value: []byte("v")})
	}
	_, err := r.l.AppendAsLeader(protocol.AppendBatch(nil, protocol.BatchParams{BaseTimestamp: r.now.UnixMilli()}, records), AppendOptions{Version: 9, Now: r.now})
	must(t, err)
	r.putNewKeys(30, []byte("v"))
	r.m.Clean(r.now)
	s, err := r.l.ReadForClients(0, 1, r.end, true, false)
	must(t, err)
	defer s.Release()
	for offsets, want := range map[[2]int64]bool{{0, 1}: true, {1, 4}: false, {2, 5}: true} {
		if s.HasRecord(0, s.Len, offsets[0], offsets[1]) != want {
			t.Errorf("the offsets %v have a record: %v", offsets, !want)
		}
	}
}

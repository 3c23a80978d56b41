package cleaner

import (
	"encoding/binary"
	"fmt"
	"slices"
	"testing"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/inflate"
)

func TestOffsetMap(t *testing.T) {
	m := NewOffsetMap(1<<20, 0.9, 1000)
	if len(m.slots) < 1500 || len(m.slots) > 1510 {
		t.Errorf("%d slots for 1000 records", len(m.slots))
	}
	for i := range int64(1000) {
		if !m.put(m.hasher.hash(fmt.Append(nil, i%700)), i) {
			t.Fatal("full at", i)
		}
	}
	for i := range int64(800) {
		want := int64(-1)
		if i < 300 {
			want = i + 700
		} else if i < 700 {
			want = i
		}
		if got := m.get(m.hasher.hash(fmt.Append(nil, i))); got != want {
			t.Errorf("key %d is at %d, want %d", i, got, want)
		}
	}
	small := NewOffsetMap(10*BytesPerKey, 0.9, 1000)
	n := 0
	for small.put(small.hasher.hash(fmt.Append(nil, n)), 1) {
		n++
	}
	if n != 9 || small.Utilization() != 1 || !small.put(small.hasher.hash([]byte("0")), 2) || small.get(small.hasher.hash([]byte("none"))) != -1 {
		t.Errorf("%d keys in 10 slots", n)
	}
}

// keyedBatches has count records in batches of size, from offset 0 on.
func keyedBatches(count, size int, key func(offset int) uint64) (batches []protocol.Batch) {
	records := make([]protocol.Record, size)
	for base := 0; base < count; base += size {
		for i := range records {
			records[i] = protocol.Record{OffsetDelta: int32(i), Key: binary.BigEndian.AppendUint64(nil, key(base+i)), Value: []byte{1}}
		}
		batches = append(batches, protocol.AppendBatch(nil, protocol.BatchParams{BaseOffset: int64(base)}, records))
	}
	return batches
}

// TestKeysAcrossTheReadAhead: batches end before, at and after the number of records that are hashed ahead.
func TestKeysAcrossTheReadAhead(t *testing.T) {
	const keys = 7
	in := inflate.New(0)
	for _, size := range []int{1, 31, 32, 33, 64, 100} {
		count := 10 * size
		batches := keyedBatches(count, size, func(offset int) uint64 { return uint64(offset % keys) })
		f := &Filter{Keys: NewOffsetMap(1<<20, 0.9, int64(count))}
		for _, b := range batches {
			if err := f.Keys.AddBatch(b, 0, nil, in); err != nil {
				t.Fatal(err)
			}
		}
		var staying []bool
		for _, b := range batches {
			f.filterRecords(b, b.Payload(), batchFate{})
			staying = append(staying, f.staying...)
		}
		if len(staying) != count || slices.Index(staying, true) != count-keys || slices.Contains(staying[count-keys:], false) {
			t.Errorf("batches of %d: want only the last %d of %d records to stay: %v", size, keys, count, staying)
		}
	}
}

// BenchmarkKeyMap runs both passes of a compaction over 5 million keys, without the files.
func BenchmarkKeyMap(b *testing.B) {
	const count = 5_000_000
	batches := keyedBatches(count, 100, func(offset int) uint64 { return uint64(offset) })
	in := inflate.New(0)
	for b.Loop() {
		f := &Filter{Keys: NewOffsetMap(128<<20, 0.9, count)}
		for _, batch := range batches {
			if err := f.Keys.AddBatch(batch, 0, nil, in); err != nil {
				b.Fatal(err)
			}
		}
		for _, batch := range batches {
			if staying, _ := f.filterRecords(batch, batch.Payload(), batchFate{}); staying != int(batch.Count()) {
				b.Fatalf("%d of %d records stay", staying, batch.Count())
			}
		}
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/count, "ns/key")
}

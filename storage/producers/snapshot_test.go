package producers

import (
	"encoding/binary"
	"errors"
	"reflect"
	"slices"
	"testing"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// TestLastEntryOfASnapshotSuffices: Kafka and earlier versions keep a producer's last entry, and count each that has an
// open transaction.
func TestLastEntryOfASnapshotSuffices(t *testing.T) {
	ps := New()
	for n := range int32(3) {
		params := protocol.BatchParams{Transactional: true, Producer: &protocol.Producer{ID: 7, BaseSequence: 3 * n}}
		b := protocol.Batch(protocol.AppendBatch(nil, params, threeRecords))
		b.SetBaseOffset(int64(10 + 3*n))
		ps.Apply(b)
	}
	data := ps.Snapshot()
	var open []int64
	var lastSeq uint32
	for entry := data[snapshotHeader:]; len(entry) > 0; entry = entry[snapshotEntrySize:] {
		lastSeq = binary.BigEndian.Uint32(entry[10:])
		if first := int64(binary.BigEndian.Uint64(entry[38:])); first >= 0 {
			open = append(open, first)
		}
	}
	if lastSeq != 8 || len(open) != 1 || open[0] != 10 {
		t.Errorf("the last entry has sequence %d, and transactions are open from %v; want 8 and [10]", lastSeq, open)
	}
	again := New()
	testutil.Must(t, again.Restore("x", data))
	if len(again.open) != 1 || !reflect.DeepEqual(again.byID[7], ps.byID[7]) {
		t.Errorf("restored %+v with %v open, want %+v", *again.byID[7], again.open, *ps.byID[7])
	}
}

// The fuzz targets feed files as a broken disk, or somebody's hand, might leave them.

func FuzzSnapshot(f *testing.F) {
	ps := New()
	f.Add(ps.Snapshot())
	ps.Apply(protocol.AppendBatch(nil, protocol.BatchParams{Transactional: true, Producer: &protocol.Producer{ID: 5, Epoch: 2, BaseSequence: 9}}, threeRecords))
	f.Add(ps.Snapshot())
	f.Fuzz(func(t *testing.T, data []byte) {
		ps := New()
		if err := ps.Restore("x", data); err != nil {
			var corrupt *format.CorruptError
			if !errors.As(err, &corrupt) {
				t.Fatal(err)
			}
			return
		}
		again := New()
		if err := again.Restore("y", ps.Snapshot()); err != nil {
			t.Fatal(err)
		}
		if !slices.Equal(ps.List(), again.List()) {
			t.Fatalf("%v became %v", ps.List(), again.List())
		}
	})
}

var threeRecords = []protocol.Record{{Value: []byte("1")}, {Value: []byte("2"), OffsetDelta: 1}, {Value: []byte("3"), OffsetDelta: 2}}

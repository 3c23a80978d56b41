package logfile

import (
	"bytes"
	"slices"
	"testing"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/vfs"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// FuzzFindIntactRest puts any bytes in front of a whole batch.
func FuzzFindIntactRest(f *testing.F) {
	batch := protocol.AppendBatch(nil, protocol.BatchParams{}, threeRecords)
	f.Add([]byte{}, uint32(0))
	f.Add(batch[:len(batch)-1], uint32(0))
	f.Add(batch[1:], uint32(HeaderWindow-len(batch)-10))
	f.Fuzz(func(t *testing.T, damage []byte, zeros uint32) {
		data := slices.Concat(make([]byte, zeros%(2*HeaderWindow)), damage, batch)
		file, err := vfs.NewMem().Create("segment")
		testutil.Must(t, err)
		testutil.Must(t, vfs.WriteFull(file, data, 0))
		rest, err := FindIntactRest(file, 0, int64(len(data)), 0)
		testutil.Must(t, err)
		if b, _, err := protocol.NextBatch(data[rest.Pos:rest.Limit]); rest.Pos < rest.Limit && (err != nil || !b.ValidCRC()) {
			t.Errorf("no whole batch is at %d of %d: %v", rest.Pos, len(data), err)
		}
		if len(damage) == 0 && rest.Pos == rest.Limit || len(bytes.Trim(data[rest.Limit:], "\x00")) > 0 {
			t.Errorf("the search has lost bytes: %+v of %d", rest, len(data))
		}
	})
}

// A record without headers ends with a zero, which is no padding.
func TestIntactRestKeepsTheLastBatchBehindFurtherDamage(t *testing.T) {
	var data []byte
	for offset := int64(0); offset < 18; offset += 3 {
		if offset%6 == 0 {
			data = append(data, make([]byte, 100)...)
		}
		data = protocol.AppendBatch(data, protocol.BatchParams{BaseOffset: offset}, threeRecords)
	}
	file, err := vfs.NewMem().Create("segment")
	testutil.Must(t, err)
	testutil.Must(t, vfs.WriteFull(file, slices.Concat(data, make([]byte, 500)), 0))
	if rest, err := FindIntactRest(file, 0, int64(len(data))+500, 0); err != nil || rest != (IntactRest{100, int64(len(data)), 0}) {
		t.Errorf("%+v of %d bytes: %v", rest, len(data), err)
	}
}

var threeRecords = []protocol.Record{{Value: []byte("1")}, {Value: []byte("2"), OffsetDelta: 1}, {Value: []byte("3"), OffsetDelta: 2}}

package protocol

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
)

func TestBatchesEndAtTheFirstDamage(t *testing.T) {
	var three []byte
	for offset := range int64(3) {
		three = AppendBatch(three, BatchParams{BaseOffset: offset}, []Record{{Value: []byte("v")}})
	}
	secondDamaged := slices.Clone(three)
	secondDamaged[len(three)/3+magicAt] = 9
	for name, tc := range map[string]struct {
		data []byte
		want []int64
		err  error
	}{
		"empty": {}, "whole": {three, []int64{0, 1, 2}, nil},
		"cut": {three[:len(three)-1], []int64{0, 1}, ErrBatchShort}, "damaged": {secondDamaged, []int64{0}, ErrBatchMagic},
	} {
		var got []int64
		for b := range Batches(tc.data) {
			got = append(got, b.BaseOffset())
		}
		if !slices.Equal(got, tc.want) {
			t.Errorf("%s: got the batches at %v, want %v", name, got, tc.want)
		}
		var last error
		got = nil
		for b, err := range BatchesOrError(tc.data) {
			if last = err; err == nil {
				got = append(got, b.BaseOffset())
			}
		}
		if !slices.Equal(got, tc.want) || last != tc.err {
			t.Errorf("%s: got the batches at %v and %v, want %v and %v", name, got, last, tc.want, tc.err)
		}
	}
}

func TestRecordsOfABatch(t *testing.T) {
	value := bytes.Repeat([]byte("v"), 100)
	sent := []Record{{Value: value, Headers: []RecordHeader{{Key: []byte("h")}}}, {OffsetDelta: 1, Value: value}}
	size := len(Batch(AppendBatch(nil, BatchParams{}, sent)).Payload())
	for _, codec := range []Codec{None, Gzip, Snappy, LZ4, Zstd} {
		batch := Batch(AppendBatch(nil, BatchParams{Codec: codec}, sent))
		records := batch.Records(size)
		for first := range records.All {
			if !bytes.Equal(first.Value, value) || len(first.Headers) != 1 {
				t.Errorf("%s: the first record is %+v", codec, first)
			}
			break
		}
		if rest := slices.Collect(records.WithoutHeaders); len(rest) != 1 || rest[0].OffsetDelta != 1 || records.Err() != nil || records.Size() != size {
			t.Errorf("%s: the other records are %+v, of %d bytes in all: %v", codec, rest, records.Size(), records.Err())
		}

		wantCount, wantErr := 0, ErrTooLarge
		if codec == None {
			wantCount, wantErr = len(sent), nil
		}
		records = batch.Records(size - 1)
		if got := slices.Collect(records.All); len(got) != wantCount || !errors.Is(records.Err(), wantErr) {
			t.Errorf("%s: above the limit, got %d records and %v", codec, len(got), records.Err())
		}
	}
}

func TestRecordsOfACorruptPayload(t *testing.T) {
	batch := Batch(AppendBatch(nil, BatchParams{Codec: Gzip}, []Record{{Value: []byte("v")}}))
	clear(batch[BatchHeaderLen:])
	records := batch.Records(1 << 10)
	if got := slices.Collect(records.All); len(got) != 0 || !errors.Is(records.Err(), kerr.CorruptMessage) {
		t.Errorf("got %d records and %v", len(got), records.Err())
	}
}

func TestIteratorsDoNotAllocate(t *testing.T) {
	data := AppendBatch(nil, BatchParams{}, []Record{{Value: []byte("v"), Headers: []RecordHeader{{Key: []byte("h")}}}})
	seen := 0
	allocations := testing.AllocsPerRun(10, func() {
		for b := range Batches(data) {
			records := b.Records(0)
			for record := range records.WithoutHeaders {
				seen += len(record.Value)
			}
		}
	})
	if allocations != 0 || seen == 0 {
		t.Errorf("%v allocations for %d records", allocations, seen)
	}
}

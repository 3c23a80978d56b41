package protocol

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/klauspost/compress/s2"

	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

var testLimits = Limits{Total: 64 << 20, Memory: 16 << 20}

// headsOf walks a batch in both ways and fails if they differ.
func headsOf(t testing.TB, b Batch) ([]RecordHead, error) {
	t.Helper()
	var streamed, read []RecordHead
	s := OpenRecords(b, testLimits)
	for rec, ok := s.Next(); ok; rec, ok = s.Next() {
		streamed = append(streamed, rec)
	}
	streamErr := s.Err()
	if _, ok := s.Next(); ok {
		t.Fatal("a record after the last")
	}
	s.Close()
	if errors.Is(streamErr, ErrNeedsMemory) {
		return nil, streamErr
	}
	plain, err := Decompress(nil, b.Codec(), b.Payload(), testLimits.Total)
	if err == nil {
		r := NewRecordReader(plain, b.Count())
		at := r.at
		for rec, ok := r.Next(); ok; rec, ok = r.Next() {
			length, _ := varintAt(plain, at)
			read = append(read, RecordHead{rec.TimestampDelta, rec.OffsetDelta, rec.Key != nil, length})
			at = r.at
		}
		err = r.Err()
	}
	if (err == nil) != (streamErr == nil) {
		t.Fatalf("the stream says %v, the reader %v", streamErr, err)
	}
	var a, c *RecordError
	if errors.As(err, &a) && errors.As(streamErr, &c) && len(read) > 0 && (a.Index != c.Index || a.Offset != c.Offset) {
		t.Fatalf("the stream says %v, the reader %v", streamErr, err)
	}
	if err == nil && fmt.Sprint(streamed) != fmt.Sprint(read) {
		t.Fatalf("%d records streamed, %d read, or they differ", len(streamed), len(read))
	}
	return streamed, streamErr
}

// someRecords are of all shapes and sizes.
func someRecords(rng *rand.Rand, n int) []Record {
	some := func() []byte {
		switch rng.IntN(8) {
		case 0:
			return nil
		case 1:
			return bytes.Repeat([]byte("word "), rng.IntN(5_000)*rng.IntN(2))
		}
		return make([]byte, rng.IntN(300))
	}
	records := make([]Record, n)
	for i := range records {
		r := &records[i]
		r.OffsetDelta, r.TimestampDelta, r.Key, r.Value = int32(i), rng.Int64()>>rng.IntN(64), some(), some()
		for range rng.IntN(4) {
			r.Headers = append(r.Headers, RecordHeader{Key: []byte("header"), Value: some()})
		}
	}
	return records
}

// inPieces is a batch whose payload unpacks in pieces of the lengths that next gives: an LZ4 frame of stored blocks.
func inPieces(plain []byte, count int32, linked bool, next func() int) Batch {
	descriptor := []byte{lz4FlagVersion | lz4FlagIndependent, lz4Block64K << 4}
	if linked {
		descriptor[0] = lz4FlagVersion
	}
	payload := binary.LittleEndian.AppendUint32(nil, lz4Magic)
	payload = append(payload, descriptor[0], descriptor[1], byte(xxh32(descriptor)>>8))
	for len(plain) > 0 {
		n := min(next(), len(plain), 64<<10)
		payload = binary.LittleEndian.AppendUint32(payload, uint32(n)|lz4Stored)
		payload = append(payload, plain[:n]...)
		plain = plain[n:]
	}
	return withPayload(LZ4, append(payload, 0, 0, 0, 0), count)
}

func withPayload(codec Codec, payload []byte, count int32) Batch {
	b := AppendBatch(nil, BatchParams{BaseTimestamp: 1}, nil)
	b = append(b, payload...)
	binary.BigEndian.PutUint32(b[batchLengthAt:], uint32(len(b)-BatchOverhead))
	binary.BigEndian.PutUint32(b[recordCountAt:], uint32(count))
	b[attributesAt+1] |= byte(codec)
	return b
}

// TestRecordStreamIsTheReader compares the walk piece by piece with the one over a whole payload, for every codec, wherever
// a piece ends, and for payloads that are broken anywhere.
func TestRecordStreamIsTheReader(t *testing.T) {
	seed := testutil.Seed(t)
	rng := rand.New(rand.NewPCG(seed, 0))
	for range testutil.Size(3, 20) {
		records := someRecords(rng, rng.IntN(40))
		for codec := None; codec <= Zstd; codec++ {
			b := Batch(AppendBatch(nil, BatchParams{BaseTimestamp: 1, Codec: codec}, records))
			if heads, err := headsOf(t, b); err != nil || len(heads) != len(records) {
				t.Fatalf("%v: %d of %d records, %v", codec, len(heads), len(records), err)
			}
			for range 5 {
				broken := Batch(bytes.Clone(b))
				if p := broken.Payload(); len(p) > 0 {
					p[rng.IntN(len(p))] ^= 1 << rng.IntN(8)
				}
				_, _ = headsOf(t, broken)
			}
		}
		plain := AppendBatch(nil, BatchParams{BaseTimestamp: 1}, records)[BatchHeaderLen:]
		for _, most := range []int{1, 7, 300, 10_000} {
			count := int32(len(records))
			pieces := func() int { return 1 + rng.IntN(most) }
			if _, err := headsOf(t, inPieces(plain, count, most == 7, pieces)); err != nil {
				t.Fatalf("pieces of up to %d bytes: %v", most, err)
			}
			for _, wrong := range []int32{-1, count - 1, count + 1} {
				if _, err := headsOf(t, inPieces(plain, wrong, false, pieces)); err == nil {
					t.Fatalf("%d records pass for %d", count, wrong)
				}
			}
			if len(plain) > 0 {
				broken := bytes.Clone(plain)
				broken[rng.IntN(min(len(broken), 50))] ^= 1 << rng.IntN(8)
				_, _ = headsOf(t, inPieces(broken, count, false, pieces))
				_, _ = headsOf(t, inPieces(plain[:rng.IntN(len(plain))], count, false, pieces))
			}
		}
	}
}

// TestRecordStreamLimits: what a batch may unpack to, and what may be in memory of it.
func TestRecordStreamLimits(t *testing.T) {
	records := make([]Record, testutil.Size(14, 40)) // more than the limits below
	for i := range records {
		records[i] = Record{OffsetDelta: int32(i), Value: make([]byte, 1<<20)}
	}
	walk := func(b Batch, limits Limits) (n int, err error) {
		s := OpenRecords(b, limits)
		defer s.Close()
		for _, ok := s.Next(); ok; _, ok = s.Next() {
			n++
		}
		return n, s.Err()
	}
	for codec := Gzip; codec <= Zstd; codec++ {
		b := Batch(AppendBatch(nil, BatchParams{BaseTimestamp: 1, Codec: codec}, records))
		limits := Limits{Total: 41 << 20, Memory: 8 << 20}
		if n, err := walk(b, limits); n != len(records) || err != nil {
			t.Errorf("%v: %d records, %v", codec, n, err)
		}
		if used := allocated(func() { _, _ = walk(b, limits) }); used > 9<<20 {
			t.Errorf("%v: %d MB allocated", codec, used>>20)
		}
		limits.Total = 10 << 20
		if n, err := walk(b, limits); n > 10 || !errors.Is(err, ErrTooLarge) {
			t.Errorf("%v beyond the limit: %d records, %v", codec, n, err)
		}
	}
	plain := AppendBatch(nil, BatchParams{BaseTimestamp: 1}, records)[BatchHeaderLen:]
	raw := withPayload(Snappy, s2.EncodeSnappy(nil, plain), int32(len(records)))
	if _, err := walk(raw, Limits{Total: 64 << 20, Memory: 8 << 20}); !errors.Is(err, ErrNeedsMemory) {
		t.Errorf("a raw snappy block of %d MB: %v", len(records), err)
	}
	if n, err := walk(raw, Limits{Total: 64 << 20, Memory: 64 << 20}); n != len(records) || err != nil {
		t.Errorf("a raw snappy block of %d MB: %d records, %v", len(records), n, err)
	}
}

// TestRecordStreamAllocations: memory is used again.
func TestRecordStreamAllocations(t *testing.T) {
	if testutil.Race {
		t.Skip("counts allocations")
	}
	for codec := None; codec <= Zstd; codec++ {
		b := Batch(AppendBatch(nil, BatchParams{BaseTimestamp: 1, Codec: codec}, someRecords(rand.New(rand.NewPCG(1, 2)), 50)))
		got := testing.AllocsPerRun(50, func() {
			s := OpenRecords(b, testLimits)
			for _, ok := s.Next(); ok; _, ok = s.Next() {
			}
			if s.Err() != nil {
				t.Fatal(s.Err())
			}
			s.Close()
		})
		if got > 1 {
			t.Errorf("%v: %v allocations for a batch", codec, got)
		}
	}
}

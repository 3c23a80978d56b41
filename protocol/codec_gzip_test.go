package protocol

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/gregor-broker/gregor/protocol/internal/gunzip"
)

// jsonBatch holds n records of 1,000 bytes. Go's encoder compresses them much as zlib does, which most clients use.
func jsonBatch(t testing.TB, rng *rand.Rand, n int) (b Batch, plain []byte) {
	t.Helper()
	events := []string{"view", "click", "purchase", "login"}
	records := make([]Record, n)
	for i := range records {
		var value []byte
		for len(value) < 1000 {
			value = fmt.Appendf(value, `{"id":"%08x","user":%d,"event":"%s","amount":%.2f,"time":%d,"region":"eu-west-%d"},`,
				rng.Uint32(), rng.IntN(100_000), events[rng.IntN(4)], rng.Float64()*500, 1_700_000_000_000+rng.Int64N(100_000), rng.IntN(3))
		}
		records[i] = Record{OffsetDelta: int32(i), Value: value[:1000]}
	}
	plain = AppendBatch(nil, BatchParams{}, records)[BatchHeaderLen:]
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	if _, err := w.Write(plain); err != nil {
		t.Fatal(err)
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return withPayload(Gzip, packed.Bytes(), int32(n)), plain
}

// withTextFlag sets a header flag that means nothing to a decoder, but leaves the batch to the stream decoder.
func withTextFlag(b Batch) Batch {
	b = bytes.Clone(b)
	b.Payload()[3] |= 1
	return b
}

// TestGzipAtOnceOrStreamed checks which decoder reads a batch, and that the limits hold with both decoders.
func TestGzipAtOnceOrStreamed(t *testing.T) {
	b, plain := jsonBatch(t, rand.New(rand.NewPCG(1, 2)), 100)
	size, payload := len(plain), b.Payload()
	of := func(parts ...[]byte) Batch { return withPayload(Gzip, bytes.Join(parts, nil), b.Count()) }
	large := Batch(AppendBatch(nil, BatchParams{Codec: Gzip}, []Record{{Value: make([]byte, gunzip.MaxSize)}}))
	for name, c := range map[string]struct {
		batch  Batch
		limits Limits
		atOnce bool
		err    error
	}{
		"at the limits":          {batch: b, limits: Limits{Total: size, Memory: size}, atOnce: true},
		"above the total":        {batch: b, limits: Limits{Total: size - 1, Memory: size}, err: ErrTooLarge},
		"above the memory":       {batch: b, limits: Limits{Total: size, Memory: size - 1}},
		"above the maximum size": {batch: large, limits: testLimits},
		"a header flag":          {batch: withTextFlag(b), limits: testLimits},
		"padding":                {batch: of(payload, make([]byte, 5)), limits: testLimits},
		"a second trailer":       {batch: of(payload, payload[len(payload)-8:]), limits: testLimits},
		"two members":            {batch: of(gzipped(t, plain[:size/2]), gzipped(t, plain[size/2:])), limits: testLimits},
	} {
		s := OpenRecords(c.batch, c.limits)
		for _, ok := s.Next(); ok; _, ok = s.Next() {
		}
		if atOnce := s.unpack.gzip == nil; atOnce != c.atOnce || !errors.Is(s.Err(), c.err) {
			t.Errorf("%s: at once %v, %v", name, atOnce, s.Err())
		}
		s.Close()
	}
}

// TestGzipOfClientsDecodesAtOnce guards the gain: a payload that falls back on the stream decoder is still correct, only slower.
func TestGzipOfClientsDecodesAtOnce(t *testing.T) {
	seen := 0
	for _, c := range capturedBatches(t) {
		if c.codec != Gzip {
			continue
		}
		seen++
		payload := Batch(c.bytes).Payload()
		size, _ := gunzip.Size(payload)
		if !gunzipAtOnce(make([]byte, size), payload) {
			t.Errorf("a payload that starts with % x needs the stream decoder", payload[:10])
		}
	}
	if seen == 0 {
		t.Fatal("no captured batch has gzip")
	}
}

// BenchmarkGzipRecords walks batches as the check of a produced batch does, with each of the two decoders.
func BenchmarkGzipRecords(b *testing.B) {
	for _, kb := range []int{2, 16, 100, 1000} {
		// The batches differ, so that the processor cannot learn the branches of one batch.
		var atOnce, streamed []Batch
		rng := rand.New(rand.NewPCG(1, 2))
		for range max(1000/kb, 1) {
			batch, _ := jsonBatch(b, rng, kb)
			atOnce, streamed = append(atOnce, batch), append(streamed, withTextFlag(batch))
		}
		run := func(name string, batches []Batch) {
			b.Run(fmt.Sprintf("%dKB/%s", kb, name), func(b *testing.B) {
				b.SetBytes(int64(kb) * 1000)
				b.ReportAllocs()
				for i := 0; b.Loop(); i++ {
					s := OpenRecords(batches[i%len(batches)], testLimits)
					for _, ok := s.Next(); ok; _, ok = s.Next() {
					}
					if s.Err() != nil {
						b.Fatal(s.Err())
					}
					s.Close()
				}
			})
		}
		run("streamed", streamed)
		run("at-once", atOnce)
	}
}

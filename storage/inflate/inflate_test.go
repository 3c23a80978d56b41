package inflate_test

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/inflate"
	"github.com/gregor-broker/gregor/storage/logconfig"
	"github.com/gregor-broker/gregor/storage/validate"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// TestLargeBatchesTakeTurns holds up a batch that decompresses to much while another such is in memory; what is small
// passes.
func TestLargeBatchesTakeTurns(t *testing.T) {
	cfg := logconfig.Default()
	cfg.Validation, cfg.MaxMessageBytes = logconfig.Strict, 64<<20
	in := inflate.New(0)
	in.LargeTurns() <- struct{}{}
	large := make(chan error, 1)
	go func() {
		err := produce(in, cfg, manyRecords(17, make([]byte, inflate.FreelyDecompressed/16)), nil)
		large <- err
	}()
	if err := produce(in, cfg, manyRecords(1000, nil), nil); err != nil {
		t.Fatal(err)
	}
	select {
	case err := <-large:
		t.Fatalf("it did not wait (%v)", err)
	case <-time.After(50 * time.Millisecond):
	}
	<-in.LargeTurns()
	if err := <-large; err != nil {
		t.Fatal(err)
	}
	if len(in.LargeTurns()) != 0 {
		t.Error("the turn was not given back")
	}
}

// zstdRun is a batch with one record whose value repeats a byte, in a frame that declares a window of 1<<windowLog bytes.
func zstdRun(size, windowLog int) protocol.Batch {
	const block = 128 << 10
	blockHeader := func(n, kind, last int) []byte {
		return binary.LittleEndian.AppendUint32(nil, uint32(n<<3|kind<<1|last))[:3]
	}
	head := binary.AppendVarint([]byte{0, 0, 0, 1}, int64(size))
	head = append(binary.AppendVarint(nil, int64(len(head)+size+1)), head...)
	frame := slices.Concat([]byte{0x28, 0xb5, 0x2f, 0xfd, 0, byte(windowLog-10) << 3}, blockHeader(len(head), 0, 0), head,
		bytes.Repeat(append(blockHeader(block, 1, 0), 'a'), size/block), blockHeader(1, 0, 1), []byte{0})
	b := append(manyRecords(1, nil)[:protocol.BatchHeaderLen], frame...)
	binary.BigEndian.PutUint32(b[8:], uint32(len(b)-12))
	binary.BigEndian.PutUint32(b[17:], crc32.Checksum(b[21:], crc32.MakeTable(crc32.Castagnoli)))
	return b
}

func TestDecompressionFitsTheMemory(t *testing.T) {
	const memory, limit = 128 << 20, 16 << 20
	for _, compression := range []string{"producer", "lz4"} {
		for _, windowLog := range []int{21, 27} {
			if compression == "producer" && windowLog == 21 {
				continue // such a batch is never in memory as a whole: see TestStreamedBatchNeedsNoMemory
			}
			cfg := logconfig.Default()
			cfg.Validation, cfg.Compression = logconfig.Strict, compression
			in := inflate.New(memory)
			if err := produce(in, cfg, zstdRun(limit-1<<20, windowLog), nil); err != nil {
				t.Errorf("%s, window 2^%d: a batch within the limit: %v", compression, windowLog, err)
			}
			for _, size := range []int{30 << 20, 300 << 20} {
				var err error
				took := testutil.AllocatedBytes(func() { err = produce(in, cfg, zstdRun(size, windowLog), nil) })
				var invalid *validate.InvalidRecordError
				if !errors.Is(err, kerr.MessageTooLarge) || !errors.As(err, &invalid) || !strings.Contains(invalid.Message, "16 MB") || took > memory/2 {
					t.Errorf("%s, window 2^%d, %d MB: %v after allocating %d MB", compression, windowLog, size>>20, err, took>>20)
				}
			}
			if len(in.LargeTurns()) != 0 {
				t.Error("the turn was not given back")
			}
		}
	}
	if !inflate.StreamsBeyond(zstdRun(2*limit, 21), limit) || inflate.StreamsBeyond(zstdRun(limit/2, 21), limit) {
		t.Error("streaming does not find the size")
	}
	// Compaction still reads what a broker with more memory has accepted.
	in := inflate.New(memory)
	p, err := in.Records(zstdRun(2*limit, 21))
	if err != nil {
		t.Fatal(err)
	}
	in.Done(&p)
}

// TestWaitingBatchesHoldNoMemory: many producers send a batch of 1 KB that has to wait for its turn.
func TestWaitingBatchesHoldNoMemory(t *testing.T) {
	const memory = 128 << 20
	producers := testutil.Size(3, 12)
	heap := func() int64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.GC() // empties the pools
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc)
	}
	defer heap() // A pooled decoder has a channel, which must not be used outside the bubble that made it.
	for _, compression := range []string{"producer", "lz4"} {
		synctest.Test(t, func(t *testing.T) {
			cfg, in := logconfig.Default(), inflate.New(memory)
			cfg.Validation, cfg.Compression = logconfig.Strict, compression
			before := heap()
			in.LargeTurns() <- struct{}{}
			var all sync.WaitGroup
			for range producers {
				all.Go(func() {
					if err := produce(in, cfg, zstdRun(9<<20, 23), nil); err != nil {
						t.Error(err)
					}
				})
			}
			synctest.Wait()
			if held := heap() - before; held > memory/8 {
				t.Errorf("%s: %d waiting batches hold %d MB", compression, producers, held>>20)
			}
			<-in.LargeTurns()
			all.Wait()
		})
	}
}

// TestSmallBatchesTakeTurns: the batches that are decompressed at the same time fit the memory together.
func TestSmallBatchesTakeTurns(t *testing.T) {
	const memory = 256 << 20
	in, size := inflate.New(memory), 0
	var held []inflate.Payload
	for len(in.SmallTurns()) < cap(in.SmallTurns()) {
		p, err := in.Decompress(zstdRun(7<<20, 21), in.ProducedLimit)
		if size += len(p.Plain); err != nil || size > memory/8 {
			t.Fatalf("%d MB are decompressed at once: %v", size>>20, err)
		}
		held = append(held, p)
	}
	for i := range held {
		in.Done(&held[i])
	}
	if len(in.SmallTurns()) != 0 {
		t.Error("a turn was not given back")
	}
}

// A batch that is checked piece by piece may be larger than the memory allows, unless compaction would have to hold it.
func TestStreamedBatchNeedsNoMemory(t *testing.T) {
	const memory = 128 << 20
	for _, tc := range []struct {
		compact  bool
		size     int
		rejected string
	}{{false, 100 << 20, ""}, {false, 300 << 20, "256 MB"}, {true, 30 << 20, "16 MB"}} {
		if tc.size > 256<<20 && !testutil.Full() {
			continue // decompresses 256 MB
		}
		cfg := logconfig.Default()
		cfg.Validation, cfg.Compact = logconfig.Strict, tc.compact
		in := inflate.New(memory)
		var err error
		took := testutil.AllocatedBytes(func() { err = produce(in, cfg, zstdRun(tc.size, 21), nil) })
		invalid, _ := errors.AsType[*validate.InvalidRecordError](err)
		if tc.rejected == "" && err != nil || tc.rejected != "" && (invalid == nil || !errors.Is(err, kerr.MessageTooLarge) || !strings.Contains(invalid.Message, tc.rejected)) {
			t.Errorf("%+v: %v", tc, err)
		}
		if took > memory/4 || len(in.LargeTurns()) != 0 {
			t.Errorf("%+v: %d MB were allocated, and %d turns were not given back", tc, took>>20, len(in.LargeTurns()))
		}
	}
}

// manyRecords is a small compressed batch of very many records without key or value.
func manyRecords(n int, key []byte) protocol.Batch {
	records := make([]protocol.Record, n)
	for i := range records {
		records[i] = protocol.Record{OffsetDelta: int32(i), Key: key}
	}
	return protocol.AppendBatch(nil, protocol.BatchParams{Codec: protocol.Zstd, BaseTimestamp: time.Now().UnixMilli()}, records)
}

// produce checks a client's batch, as a log does before an append.
func produce(in *inflate.Inflater, cfg logconfig.Config, batch protocol.Batch, inspector validate.Inspector) error {
	opts := validate.Options{FromClient: true, Version: 9, Now: time.Now(), Inspector: inspector}
	_, err := validate.Produced(batch, &protocol.TopicPartition{}, &cfg, &opts, in)
	return err
}

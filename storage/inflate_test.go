package storage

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
	"github.com/gregor-broker/gregor/storage/vfs"
)

// manyRecords is a small compressed batch of very many records without key or value.
func manyRecords(n int, key []byte) protocol.Batch {
	records := make([]protocol.Record, n)
	for i := range records {
		records[i] = protocol.Record{OffsetDelta: int32(i), Key: key}
	}
	return protocol.AppendBatch(nil, protocol.BatchParams{Codec: protocol.Zstd, BaseTimestamp: time.Now().UnixMilli()}, records)
}

func configuredLog(t *testing.T, cfg LogConfig) *Log {
	m, err := Open(Options{FS: vfs.NewMem(), Dirs: []string{"/d"}, NodeID: 1})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { m.Close(t.Context()) })
	l, err := m.CreateLog(TopicPartition{Topic: "t", Partition: 0}, TopicID{1}, cfg)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// allocated is what fn allocates in all.
func allocated(fn func()) int64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	fn()
	runtime.ReadMemStats(&after)
	return int64(after.TotalAlloc - before.TotalAlloc)
}

// TestManyRecordsInFewBytes appends batches that are small on the wire and hold very many records: what the broker takes
// for them goes with the bytes they decompress to, not with a multiple for each record.
func TestManyRecordsInFewBytes(t *testing.T) {
	const n = 1_000_000 / fewer
	size := int64(n * 10)
	for name, tc := range map[string]struct {
		cfg  func(*LogConfig)
		key  []byte
		want error
	}{
		"each is refused":     {func(c *LogConfig) { c.Compact, c.Delete = true, false }, nil, kerr.InvalidRecord},
		"each is written new": {func(c *LogConfig) { c.Compression = "lz4"; c.MaxMessageBytes = 64 << 20 }, []byte{}, nil},
		"strict":              {func(c *LogConfig) { c.Validation = Strict }, []byte{}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := DefaultLogConfig()
			tc.cfg(&cfg)
			l := configuredLog(t, cfg)
			batch := manyRecords(n, tc.key)
			if len(batch) > 1<<20 {
				t.Fatalf("the batch takes %d bytes", len(batch))
			}
			var err error
			took := allocated(func() { _, err = l.AppendAsLeader(batch, AppendOptions{Version: 9}) })
			if !errors.Is(err, tc.want) {
				t.Errorf("got %v, want %v", err, tc.want)
			}
			var invalid *InvalidRecordError
			if errors.As(err, &invalid) && (len(invalid.Records) == 0 || len(invalid.Records) > maxRecordErrors) {
				t.Errorf("%d records are named", len(invalid.Records))
			}
			if took > 12*size {
				t.Errorf("%d MB allocated for %d MB of records", took>>20, size>>20)
			}
		})
	}
}

// TestLargeBatchesTakeTurns holds up a batch that decompresses to much while another such is in memory; what is small
// passes.
func TestLargeBatchesTakeTurns(t *testing.T) {
	cfg := DefaultLogConfig()
	cfg.Validation, cfg.MaxMessageBytes = Strict, 64<<20
	l := configuredLog(t, cfg)
	l.inflater.large <- struct{}{}
	large := make(chan error, 1)
	go func() {
		_, err := l.AppendAsLeader(manyRecords(17, make([]byte, freelyDecompressed/16)), AppendOptions{Version: 9})
		large <- err
	}()
	if _, err := l.AppendAsLeader(manyRecords(1000, nil), AppendOptions{Version: 9}); err != nil {
		t.Fatal(err)
	}
	select {
	case err := <-large:
		t.Fatalf("it did not wait (%v)", err)
	case <-time.After(50 * time.Millisecond):
	}
	<-l.inflater.large
	if err := <-large; err != nil {
		t.Fatal(err)
	}
	if len(l.inflater.large) != 0 {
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
			cfg := DefaultLogConfig()
			cfg.Validation, cfg.Compression = Strict, compression
			l := configuredLog(t, cfg)
			l.inflater = newInflater(memory)
			if _, err := l.AppendAsLeader(zstdRun(limit-1<<20, windowLog), AppendOptions{Version: 9}); err != nil {
				t.Errorf("%s, window 2^%d: a batch within the limit: %v", compression, windowLog, err)
			}
			for _, size := range []int{30 << 20, 300 << 20} {
				var err error
				took := allocated(func() { _, err = l.AppendAsLeader(zstdRun(size, windowLog), AppendOptions{Version: 9}) })
				var invalid *InvalidRecordError
				if !errors.Is(err, kerr.MessageTooLarge) || !errors.As(err, &invalid) || !strings.Contains(invalid.Message, "16 MB") || took > memory/2 {
					t.Errorf("%s, window 2^%d, %d MB: %v after allocating %d MB", compression, windowLog, size>>20, err, took>>20)
				}
			}
			if len(l.inflater.large) != 0 {
				t.Error("the turn was not given back")
			}
		}
	}
	if !streamsBeyond(zstdRun(2*limit, 21), limit) || streamsBeyond(zstdRun(limit/2, 21), limit) {
		t.Error("streaming does not find the size")
	}
	// Compaction still reads what a broker with more memory has accepted.
	in := newInflater(memory)
	p, err := in.records(zstdRun(2*limit, 21))
	if err != nil {
		t.Fatal(err)
	}
	in.done(&p)
}

// TestManyHeadersInFewBytes: a header takes two bytes in a record, and 48 as a protocol.RecordHeader.
func TestManyHeadersInFewBytes(t *testing.T) {
	const headers = 1_000_000 / fewer
	const size = 2 * headers
	cfg := compactConfig(1 << 20)
	cfg.Compression = "lz4"
	m, l := openCompact(t, vfs.NewMem(), "/data", cfg, CleanerConfig{})
	defer m.Close(t.Context())
	batch := protocol.AppendBatch(nil, protocol.BatchParams{Codec: protocol.Zstd, BaseTimestamp: time.Now().UnixMilli()}, []protocol.Record{
		{Key: []byte("k"), Value: []byte("old")},
		{Key: []byte("k"), Value: []byte("new"), OffsetDelta: 1, Headers: make([]protocol.RecordHeader, headers)},
	})
	var err error
	if took := allocated(func() { _, err = l.AppendAsLeader(batch, AppendOptions{Version: 9}) }); err != nil || took > 12*size+4<<20 {
		t.Errorf("recompressing %d bytes allocates %d MB: %v", len(batch), took>>20, err)
	}
	appendKeyed(t, l, []byte("next"), make([]byte, 1<<20-100)) // rolls the segment
	m.AwaitIdle()
	cleaned := 0
	if took := allocated(func() { cleaned = m.Clean(time.Now()) }); cleaned != 1 || took > 12*size+4<<20 {
		t.Errorf("cleaning %d logs allocates %d MB", cleaned, took>>20)
	}
	if got, err := readCommitted(l, 4<<20); err != nil || len(got) != 2 || string(got[0].value) != "new" {
		t.Errorf("%d records are left: %v", len(got), err)
	}
}

// TestWaitingBatchesHoldNoMemory: many producers send a batch of 1 KB that has to wait for its turn.
func TestWaitingBatchesHoldNoMemory(t *testing.T) {
	const memory, producers = 128 << 20, 12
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
			cfg, in := DefaultLogConfig(), newInflater(memory)
			cfg.Validation, cfg.Compression = Strict, compression
			before := heap()
			in.large <- struct{}{}
			var all sync.WaitGroup
			for range producers {
				all.Go(func() {
					if _, err := checkRecords(zstdRun(9<<20, 23), &TopicPartition{}, &cfg, &checkOptions{Now: time.Now()}, in); err != nil {
						t.Error(err)
					}
				})
			}
			synctest.Wait()
			if held := heap() - before; held > memory/8 {
				t.Errorf("%s: %d waiting batches hold %d MB", compression, producers, held>>20)
			}
			<-in.large
			all.Wait()
		})
	}
}

// TestSmallBatchesTakeTurns: the batches that are decompressed at the same time fit the memory together.
func TestSmallBatchesTakeTurns(t *testing.T) {
	const memory = 256 << 20
	in, size := newInflater(memory), 0
	var held []payload
	for len(in.small) < cap(in.small) {
		p, err := in.payload(zstdRun(7<<20, 21), in.produced)
		if size += len(p.plain); err != nil || size > memory/8 {
			t.Fatalf("%d MB are decompressed at once: %v", size>>20, err)
		}
		held = append(held, p)
	}
	for i := range held {
		in.done(&held[i])
	}
	if len(in.small) != 0 {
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
		cfg := DefaultLogConfig()
		cfg.Validation, cfg.Compact = Strict, tc.compact
		l := configuredLog(t, cfg)
		l.inflater = newInflater(memory)
		var err error
		took := allocated(func() { _, err = l.AppendAsLeader(zstdRun(tc.size, 21), AppendOptions{Version: 9}) })
		invalid, _ := errors.AsType[*InvalidRecordError](err)
		if tc.rejected == "" && err != nil || tc.rejected != "" && (invalid == nil || !errors.Is(err, kerr.MessageTooLarge) || !strings.Contains(invalid.Message, tc.rejected)) {
			t.Errorf("%+v: %v", tc, err)
		}
		if took > memory/4 || len(l.inflater.large) != 0 {
			t.Errorf("%+v: %d MB were allocated, and %d turns were not given back", tc, took>>20, len(l.inflater.large))
		}
	}
}

package storage

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/logconfig"
	"github.com/gregor-broker/gregor/storage/validate"
	"github.com/gregor-broker/gregor/storage/vfs"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// manyRecords is a small compressed batch of very many records without key or value.
func manyRecords(n int, key []byte) protocol.Batch {
	records := make([]protocol.Record, n)
	for i := range records {
		records[i] = protocol.Record{OffsetDelta: int32(i), Key: key}
	}
	return protocol.AppendBatch(nil, protocol.BatchParams{Codec: protocol.Zstd, BaseTimestamp: stoppedClock().UnixMilli()}, records)
}

func configuredLog(t *testing.T, cfg LogConfig) *Log {
	m, err := openStopped(Options{FS: vfs.NewMem(), Dirs: []string{"/d"}, NodeID: 1})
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

// TestManyRecordsInFewBytes appends batches that are small on the wire and hold very many records: what the broker takes
// for them goes with the bytes they decompress to, not with a multiple for each record.
func TestManyRecordsInFewBytes(t *testing.T) {
	n := min(testutil.Size(200_000, 1_000_000), 1_000_000/fewer)
	size := int64(n * 10)
	for name, tc := range map[string]struct {
		cfg  func(*LogConfig)
		key  []byte
		want error
	}{
		"each is refused":     {func(c *LogConfig) { c.Compact, c.Delete = true, false }, nil, kerr.InvalidRecord},
		"each is written new": {func(c *LogConfig) { c.Compression = "lz4"; c.MaxMessageBytes = 64 << 20 }, []byte{}, nil},
		"strict":              {func(c *LogConfig) { c.Validation = logconfig.Strict }, []byte{}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := logconfig.Default()
			tc.cfg(&cfg)
			l := configuredLog(t, cfg)
			batch := manyRecords(n, tc.key)
			if len(batch) > 1<<20 {
				t.Fatalf("the batch takes %d bytes", len(batch))
			}
			var err error
			took := testutil.AllocatedBytes(func() { _, err = l.AppendAsLeader(batch, AppendOptions{Version: 9}) })
			if !errors.Is(err, tc.want) {
				t.Errorf("got %v, want %v", err, tc.want)
			}
			var invalid *InvalidRecordError
			if errors.As(err, &invalid) && (len(invalid.Records) == 0 || len(invalid.Records) > validate.MaxRecordErrors) {
				t.Errorf("%d records are named", len(invalid.Records))
			}
			if took > 12*size {
				t.Errorf("%d MB allocated for %d MB of records", took>>20, size>>20)
			}
		})
	}
}

// TestManyHeadersInFewBytes: a header takes two bytes in a record, and 48 as a protocol.RecordHeader.
func TestManyHeadersInFewBytes(t *testing.T) {
	headers := min(testutil.Size(200_000, 1_000_000), 1_000_000/fewer)
	size := int64(2 * headers)
	cfg := compactConfig(1 << 20)
	cfg.Compression = "lz4"
	m, l := openCompact(t, vfs.NewMem(), "/data", cfg, CleanerConfig{})
	defer m.Close(t.Context())
	batch := protocol.AppendBatch(nil, protocol.BatchParams{Codec: protocol.Zstd, BaseTimestamp: stoppedClock().UnixMilli()}, []protocol.Record{
		{Key: []byte("k"), Value: []byte("old")},
		{Key: []byte("k"), Value: []byte("new"), OffsetDelta: 1, Headers: make([]protocol.RecordHeader, headers)},
	})
	var err error
	if took := testutil.AllocatedBytes(func() { _, err = l.AppendAsLeader(batch, AppendOptions{Version: 9}) }); err != nil || took > 12*size+4<<20 {
		t.Errorf("recompressing %d bytes allocates %d MB: %v", len(batch), took>>20, err)
	}
	appendKeyed(t, l, []byte("next"), make([]byte, 1<<20-100)) // rolls the segment
	m.AwaitIdle()
	cleaned := 0
	if took := testutil.AllocatedBytes(func() { cleaned = m.Clean(stoppedClock()) }); cleaned != 1 || took > 12*size+4<<20 {
		t.Errorf("cleaning %d logs allocates %d MB", cleaned, took>>20)
	}
	if got, err := readCommitted(l, 4<<20); err != nil || len(got) != 2 || string(got[0].value) != "new" {
		t.Errorf("%d records are left: %v", len(got), err)
	}
}

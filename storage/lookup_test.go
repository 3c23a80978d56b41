package storage

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/logconfig"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// TestMaxTimestampAfterDeleteRecords: the greatest timestamp is that of a record which is still there, wherever the log starts.
func TestMaxTimestampAfterDeleteRecords(t *testing.T) {
	for seed := range uint64(30) {
		rng := rand.New(rand.NewPCG(seed, 1))
		cfg := logconfig.Default()
		cfg.SegmentBytes, cfg.IndexIntervalBytes = 700, 100
		m, l := openCompact(t, vfs.NewMem(), "d", cfg, CleanerConfig{})
		var times []int64
		for len(times) < 40 {
			var records []protocol.Record
			for i := range 1 + rng.IntN(4) {
				ts := rng.Int64N(30)
				times = append(times, ts)
				records = append(records, protocol.Record{OffsetDelta: int32(i), TimestampDelta: ts, Value: []byte("v")})
			}
			b := protocol.AppendBatch(nil, protocol.BatchParams{Codec: protocol.Codec(rng.IntN(5))}, records)
			if _, err := l.AppendAsLeader(b, AppendOptions{Version: 9}); err != nil {
				t.Fatal(err)
			}
		}
		m.AwaitIdle()
		end := l.LogEndOffset()
		l.SetHighWatermark(end)
		for start := range end {
			if err := l.SetLogStartOffset(start); err != nil {
				t.Fatal(err)
			}
			want := start
			for off := start; off < end; off++ {
				if times[off] > times[want] {
					want = off
				}
			}
			got, ok, err := l.MaxTimestampOffset()
			if err != nil || !ok || got.Offset != want || got.Timestamp != times[want] {
				t.Fatalf("seed %d: the log starts at %d, timestamps are %v: %+v, %v, %v, want offset %d", seed, start, times, got, ok, err, want)
			}
		}
	}
}

// TestLookupsInClosedLog: they say so.
func TestLookupsInClosedLog(t *testing.T) {
	m, l := openCompact(t, vfs.NewMem(), "d", logconfig.Default(), CleanerConfig{})
	appendKeyed(t, l, []byte("k"), nil)
	if err := m.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	for name, err := range map[string]error{
		"read": second(l.Read(0, 100, 1, true)), "by time": third(l.OffsetForTimestamp(5, 1)), "greatest": third(l.MaxTimestampOffset()),
	} {
		if !errors.Is(err, kerr.NotLeaderForPartition) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// TestSnapshotsOfStops: a log has a producer snapshot for each segment and one of its last stop, however often it was stopped.
func TestSnapshotsOfStops(t *testing.T) {
	fs := vfs.NewMem()
	cfg := logconfig.Default()
	cfg.Compact, cfg.Delete, cfg.SegmentBytes = true, false, 1000
	for range 20 {
		m, l := openCompact(t, fs, "d", cfg, CleanerConfig{})
		for i := range 5 {
			appendKeyed(t, l, fmt.Append(nil, i), make([]byte, 20))
		}
		m.AwaitIdle()
		if err := m.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
		files, err := fs.List(l.path)
		if err != nil {
			t.Fatal(err)
		}
		snapshots := 0
		for _, f := range files {
			if _, suffix, _ := format.ParseFileName(f.Name); suffix == format.SnapshotSuffix {
				snapshots++
			}
		}
		if most := l.Segments() + 1; snapshots > most {
			t.Fatalf("%d producer snapshots of %d segments", snapshots, l.Segments())
		}
	}
}

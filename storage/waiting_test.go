package storage

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/logconfig"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// The log has the timestamps of producers and of several leaders' clocks, in any order.
func TestFirstAppendedSinceAgreesWithAScan(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		cfg := logconfig.Default()
		cfg.SegmentBytes, cfg.IndexIntervalBytes = rapid.SampledFrom([]int64{1000, 1 << 20}).Draw(rt, "segment"), 200
		m, l := openCompact(t, vfs.NewMem(), "/d", cfg, CleanerConfig{})
		defer func() {
			if err := m.Close(t.Context()); err != nil {
				rt.Error(err)
			}
		}()
		began := stoppedClock().UnixMilli() - 1000
		var appendTimes []int64 // by offset, or -1
		for i := range int64(rapid.SampledFrom([]int{1, 20, 3 * nearBatches}).Draw(rt, "batches")) {
			ts := began + i + rapid.SampledFrom([]int64{0, 0, 0, 0, -20, 20}).Draw(rt, "skew")
			p := protocol.BatchParams{BaseOffset: l.LogEndOffset(), BaseTimestamp: ts, LogAppendTimeMs: ts, LogAppendTime: rapid.IntRange(0, 3).Draw(rt, "type") > 0}
			records := []protocol.Record{{}, {OffsetDelta: 1}}[:rapid.IntRange(1, 2).Draw(rt, "records")]
			if _, err := l.AppendAsFollower(protocol.AppendBatch(nil, p, records), 0); err != nil {
				rt.Fatal(err)
			}
			if !p.LogAppendTime {
				ts = -1
			}
			appendTimes = append(appendTimes, slices.Repeat([]int64{ts}, len(records))...)
		}
		var last int64
		for range 20 {
			from := rapid.OneOf(rapid.Just(last), rapid.Int64Range(0, l.LogEndOffset())).Draw(rt, "from")
			upTo, since := rapid.Int64Range(from, l.LogEndOffset()).Draw(rt, "up to"), began+rapid.Int64Range(-25, 3*nearBatches+25).Draw(rt, "since")
			at := int64(slices.IndexFunc(appendTimes[from:upTo], func(ts int64) bool { return ts >= since }))
			got, found, err := l.FirstAppendedSince(since, from, upTo)
			if err != nil || found != (at >= 0) || found && (got.Offset != from+at || got.Timestamp != appendTimes[from+at]) {
				rt.Fatalf("got %+v, %t, %v; want the record %d after offset %d", got, found, err, at, from)
			}
			if last = got.Offset; found {
				if b := readOneBatch(t, l, last); b.BaseOffset() > last || b.LastOffset() < last {
					rt.Fatalf("a read at offset %d begins at %d", last, b.BaseOffset())
				}
			}
		}
	})
}

package storage

import (
	"context"
	"fmt"
	"testing"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/logconfig"
	"github.com/gregor-broker/gregor/storage/logfile"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// unreadable are batches with a good header and CRC whose records nobody can read.
func unreadable(t *testing.T) map[string]protocol.Batch {
	t.Helper()
	out := map[string]protocol.Batch{}
	records := []protocol.Record{{Key: []byte("k"), Value: []byte("v")}, {OffsetDelta: 1, Key: []byte("k"), Value: []byte("w")}}
	for codec := protocol.Gzip; codec <= protocol.Zstd; codec++ {
		good := protocol.AppendBatch(nil, protocol.BatchParams{Codec: codec, BaseTimestamp: stoppedClock().UnixMilli()}, records)
		cut := protocol.Batch(good[:len(good)-12])
		put32(8, int32(len(cut)-protocol.BatchOverhead))(cut)
		cut.ResetCRC()
		out[codec.String()+" cut short"] = cut
		few := protocol.Batch(protocol.AppendBatch(nil, protocol.BatchParams{Codec: codec, BaseTimestamp: stoppedClock().UnixMilli(), LastOffsetDelta: 1}, records[1:]))
		put32(57, 2)(few)
		few.ResetCRC()
		out[codec.String()+" with one record of two"] = few
	}
	return out
}

// TestUnreadableBatches: producers are refused, save where a topic trusts them. There the others' records are compacted and
// found all the same, and the batch stays as it is.
func TestUnreadableBatches(t *testing.T) {
	for name, bad := range unreadable(t) {
		t.Run(name, func(t *testing.T) {
			cfg := compactConfig(400)
			cfg.Compact, cfg.Delete = false, true
			m, l := openCompact(t, vfs.NewMem(), "/data", cfg, CleanerConfig{})
			if _, err := l.AppendAsLeader(append(protocol.Batch(nil), bad...), AppendOptions{Version: 9}); protocol.Code(err) != 87 {
				t.Fatalf("appended: %v", err)
			}
			cfg.Validation = logconfig.Relaxed
			l.SetConfig(cfg)
			now := stoppedClock().UnixMilli()
			several := func() {
				for i := range 20 {
					appendKeyed(t, l, []byte("k"), []byte(fmt.Sprint(i, " of very many values of a key")))
				}
			}
			several()
			late := append(protocol.Batch(nil), bad...)
			put64(27, now+600_000)(late)
			put64(35, now+600_000)(late)
			late.ResetCRC()
			res, err := l.AppendAsLeader(late, AppendOptions{Version: 9})
			if err != nil {
				t.Fatal(err)
			}
			several()
			if at, ok, err := l.MaxTimestampOffset(); !ok || err != nil || at.Offset < res.FirstOffset || at.Offset > res.LastOffset {
				t.Errorf("the greatest timestamp is at %+v, %v, %v", at, ok, err)
			}
			later := protocol.AppendBatch(nil, protocol.BatchParams{BaseTimestamp: now + 1200_000}, []protocol.Record{{Key: []byte("k")}})
			behind, err := l.AppendAsLeader(later, AppendOptions{Version: 9})
			if err != nil {
				t.Fatal(err)
			}
			l.SetHighWatermark(behind.LastOffset + 1)
			several()
			// Some of these batches have a first record that can be read.
			at, ok, err := l.OffsetForTimestamp(now+300_000, l.LogEndOffset())
			if !ok || err != nil || at.Offset != behind.FirstOffset && at.Offset > res.LastOffset || at.Offset < res.FirstOffset {
				t.Errorf("the first record of a later time is at %+v, %v, %v; behind the batch it is %d", at, ok, err, behind.FirstOffset)
			}
			cfg.Compact, cfg.Delete = true, false
			l.SetConfig(cfg)
			m.AwaitIdle()
			if n := m.Clean(stoppedClock()); n != 1 {
				t.Fatalf("%d logs cleaned, %+v", n, m.CleanerStats())
			}
			if s := m.CleanerStats(); s.UnreadableBatches != 1 || s.Uncleanable["/data"].Logs != 0 {
				t.Errorf("%+v", s)
			}
			var left []int64
			for _, s := range (*l.segs.Load())[:l.Segments()-1] {
				h, err := s.acquire()
				if err != nil {
					t.Fatal(err)
				}
				_, err = logfile.ScanBatches(h.File, 0, s.size.Load(), func(b protocol.Batch, _ int64) error {
					left = append(left, b.BaseOffset())
					return nil
				})
				h.Release()
				if err != nil {
					t.Fatal(err)
				}
			}
			if len(left) != 2 || left[0] != res.FirstOffset {
				t.Errorf("left are the batches at %v, unreadable is the one at %d", left, res.FirstOffset)
			}
			if err := m.Close(context.Background()); err != nil {
				t.Fatal(err)
			}
		})
	}
}

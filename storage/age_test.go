package storage

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/logconfig"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// TestUncheckedTimestampsDeleteNothing: where nobody compared the headers with the records, as in a relaxed topic, on a
// follower, or in a log that a former process wrote, records live for retention.ms by their own time.
func TestUncheckedTimestampsDeleteNothing(t *testing.T) {
	const retention = 60 * time.Second
	for _, how := range []string{"relaxed topic", "follower", "after a restart", "after a switch"} {
		for codec := protocol.Gzip; codec <= protocol.Zstd; codec++ {
			for name, claim := range claims(stoppedClock()) {
				t.Run(fmt.Sprint(how, " ", codec, " ", name), func(t *testing.T) {
					now := stoppedClock()
					cfg := logconfig.Default()
					cfg.RetentionMs, cfg.Validation = retention.Milliseconds(), logconfig.Relaxed
					fsys := vfs.NewMem()
					m, l := openCompact(t, fsys, "/d", cfg, CleanerConfig{})
					b := claiming(codec, now, claim)
					var err error
					if how == "follower" {
						b.SetLeaderEpoch(0)
						_, err = l.AppendAsFollower(b, 0)
					} else {
						_, err = l.AppendAsLeader(b, AppendOptions{Version: 9, Now: now})
					}
					if err != nil {
						t.Fatal(err)
					}
					l.SetHighWatermark(3)
					if how == "after a restart" {
						if err := m.Close(t.Context()); err != nil {
							t.Fatal(err)
						}
						_, l = openCompact(t, fsys, "/d", cfg, CleanerConfig{})
					}
					if how == "after a switch" {
						cfg.Validation, cfg.StrictSinceMs = logconfig.Strict, now.UnixMilli()+1
						l.SetConfig(cfg)
					}
					retain(t, l, now.Add(retention/2))
					if start := l.LogStartOffset(); start != 0 {
						t.Fatalf("records of half the time are gone: the log starts at %d", start)
					}
					if name == "the year 2100" {
						return // a follower believes it, which keeps the records
					}
					retain(t, l, now.Add(retention+5*time.Second))
					if start := l.LogStartOffset(); start != 3 {
						t.Errorf("after retention.ms the log starts at %d", start)
					}
				})
			}
		}
	}
}

// TestOldRecordsThatCameLate: a follower that copies old records deletes them when they are old, not when they were with it
// for retention.ms. It looks into each batch once.
func TestOldRecordsThatCameLate(t *testing.T) {
	now := stoppedClock()
	cfg := logconfig.Default()
	cfg.RetentionMs, cfg.SegmentBytes = 3600_000, 1000
	_, l := openCompact(t, vfs.NewMem(), "/d", cfg, CleanerConfig{})
	const batches = 40
	for i := range batches {
		b := protocol.Batch(protocol.AppendBatch(nil, protocol.BatchParams{
			Codec: protocol.LZ4, BaseOffset: int64(i), BaseTimestamp: now.Add(-59 * time.Minute).Add(time.Duration(i) * time.Minute).UnixMilli(),
		}, []protocol.Record{{Value: bytes.Repeat([]byte("x"), 100)}}))
		if _, err := l.AppendAsFollower(b, 0); err != nil {
			t.Fatal(err)
		}
	}
	l.SetHighWatermark(batches)
	if l.Segments() < 4 {
		t.Fatalf("%d segments", l.Segments())
	}
	for minute := range batches + 2 {
		at := now.Add(time.Duration(minute)*time.Minute + time.Second)
		retain(t, l, at)
		segs := *l.segs.Load()
		for i, s := range segs {
			end := l.LogEndOffset()
			if i+1 < len(segs) {
				end = segs[i+1].base
			}
			if expired := end <= int64(minute); expired && end < batches {
				t.Fatalf("after %d minutes there are still the records from %d to %d", minute, s.base, end)
			}
		}
		if start := l.LogStartOffset(); start > int64(minute) {
			t.Fatalf("after %d minutes the log starts at %d", minute, start)
		}
	}
	if start := l.LogStartOffset(); start != batches {
		t.Errorf("at the end the log starts at %d", start)
	}
}

// TestRecordsWithoutTimestamps are as old as they are in the log, however long ago their segment was begun.
func TestRecordsWithoutTimestamps(t *testing.T) {
	now := stoppedClock()
	cfg := logconfig.Default()
	cfg.RetentionMs, cfg.SegmentMs = 3600_000, 1<<40
	_, l := openCompact(t, vfs.NewMem(), "/d", cfg, CleanerConfig{})
	for i := range 2 {
		b := protocol.AppendBatch(nil, protocol.BatchParams{BaseTimestamp: -1}, []protocol.Record{{Value: []byte("v")}})
		if _, err := l.AppendAsLeader(b, AppendOptions{Version: 9, Now: now.Add(time.Duration(i) * 2 * time.Hour)}); err != nil {
			t.Fatal(err)
		}
	}
	l.SetHighWatermark(2)
	retain(t, l, now.Add(2*time.Hour+time.Second))
	if start := l.LogStartOffset(); start != 0 {
		t.Errorf("a record that came a second ago is gone: the log starts at %d", start)
	}
	retain(t, l, now.Add(3*time.Hour+time.Second))
	if start := l.LogStartOffset(); start != 2 {
		t.Errorf("after an hour the log starts at %d", start)
	}
}

// TestStopEndsExamination: a stop does not wait until old batches were unpacked. They go after the next start.
func TestStopEndsExamination(t *testing.T) {
	now := stoppedClock()
	cfg := logconfig.Default()
	cfg.RetentionMs = 3600_000
	fsys := vfs.NewMem()
	m, l := openCompact(t, fsys, "/d", cfg, CleanerConfig{})
	const batches = 10
	for i := range batches {
		b := protocol.AppendBatch(nil, protocol.BatchParams{
			Codec: protocol.LZ4, BaseOffset: int64(i), BaseTimestamp: now.Add(-2 * time.Hour).UnixMilli(),
		}, []protocol.Record{{Value: []byte("old")}})
		if _, err := l.AppendAsFollower(b, 0); err != nil {
			t.Fatal(err)
		}
	}
	l.SetHighWatermark(batches)
	m.background.stopped.Store(true)
	retain(t, l, now)
	if pos := (*l.segs.Load())[0].age.pos; pos != 0 || l.LogStartOffset() != 0 {
		t.Errorf("a stop waited for %d bytes of old batches; the log starts at %d", pos, l.LogStartOffset())
	}
	if err := m.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	_, l = openCompact(t, fsys, "/d", cfg, CleanerConfig{})
	retain(t, l, now)
	if start := l.LogStartOffset(); start != batches {
		t.Errorf("after the next start the log starts at %d", start)
	}
}

package storage

import (
	"slices"
	"strings"
	"testing"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/logconfig"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// TestTruncateDropsEpochsWithoutRecords: a leader that wrote nothing in its
// epoch forgets the epoch when it has to truncate to where it ends already.
func TestTruncateDropsEpochsWithoutRecords(t *testing.T) {
	m, err := openStopped(Options{FS: vfs.NewMem(), Dirs: []string{"d"}, NodeID: 1})
	if err != nil {
		t.Fatal(err)
	}
	l, err := m.CreateLog(TopicPartition{Topic: "t", Partition: 0}, TopicID{1}, logconfig.Default())
	if err != nil {
		t.Fatal(err)
	}
	b := protocol.AppendBatch(nil, protocol.BatchParams{BaseTimestamp: stoppedClock().UnixMilli()}, three())
	if _, err := l.AppendAsLeader(b, AppendOptions{LeaderEpoch: 3, Version: 9}); err != nil {
		t.Fatal(err)
	}
	if err := l.AssignEpoch(5, l.LogEndOffset()); err != nil {
		t.Fatal(err)
	}
	if err := l.TruncateTo(l.LogEndOffset()); err != nil {
		t.Fatal(err)
	}
	if e := l.LatestEpoch(); e != 3 {
		t.Errorf("the latest epoch is %d", e)
	}
}

// TestStoppedBeforeGranted: a process that ends cleanly before it got a broker
// epoch leaves the proof that it found.
func TestStoppedBeforeGranted(t *testing.T) {
	fs := vfs.NewMem()
	for life, want := range []int64{-1, 5, 5} {
		m, err := openStopped(Options{FS: fs, Dirs: []string{"d"}, NodeID: 1})
		if err != nil {
			t.Fatal(err)
		}
		if got := m.PreviousBrokerEpoch(); got != want {
			t.Errorf("previous epoch %d in life %d", got, life)
		}
		if life == 0 {
			m.SetBrokerEpoch(5)
		}
		if err := m.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
}

// TestShortenedLogIsNoCleanShutdown: whatever the marker says, a log that ends below its
// high watermark has lost committed records (rule 17 of design/invariants.md).
func TestShortenedLogIsNoCleanShutdown(t *testing.T) {
	for _, hw := range []int64{3, 4} {
		fs := vfs.NewMem()
		open := func() *Manager {
			m, err := openStopped(Options{FS: fs, Dirs: []string{"d"}, NodeID: 1, BrokerEpoch: 7})
			if err != nil {
				t.Fatal(err)
			}
			return m
		}
		m := open()
		tp := TopicPartition{Topic: "t", Partition: 0}
		l, err := m.CreateLog(tp, TopicID{1}, logconfig.Default())
		if err != nil {
			t.Fatal(err)
		}
		b := protocol.AppendBatch(nil, protocol.BatchParams{BaseTimestamp: stoppedClock().UnixMilli()}, three())
		if _, err := l.AppendAsLeader(b, AppendOptions{Version: 9}); err != nil {
			t.Fatal(err)
		}
		if err := m.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
		if err := vfs.WriteFileAtomic(fs, "d/"+format.HighWatermarkFile, format.EncodeOffsets(map[TopicPartition]int64{tp: hw})); err != nil {
			t.Fatal(err)
		}
		want := int64(7)
		if hw > 3 {
			want = -1
		}
		if m := open(); m.PreviousBrokerEpoch() != want {
			t.Errorf("high watermark %d of 3 records: previous epoch %d", hw, m.PreviousBrokerEpoch())
		}
	}
}

// TestMissingLogIsNoCleanShutdown: a log is not complete either if somebody has removed its directory. If it was moved to
// another log directory, nothing is lost (rule 17 of design/invariants.md).
func TestMissingLogIsNoCleanShutdown(t *testing.T) {
	for name, want := range map[string]int64{"nothing": 7, "removed": -1, "removed without records": 7, "moved": 7} {
		fs := vfs.NewMem()
		open := func() *Manager {
			m, err := openStopped(Options{FS: fs, Dirs: []string{"a", "b"}, NodeID: 1, BrokerEpoch: 7})
			if err != nil {
				t.Fatal(err)
			}
			return m
		}
		m := open()
		for n, records := range [][]protocol.Record{three(), nil} { // t-0 in a, t-1 in b
			l, err := m.CreateLog(TopicPartition{Topic: "t", Partition: int32(n)}, TopicID{1}, logconfig.Default())
			if err != nil {
				t.Fatal(err)
			}
			if records == nil {
				continue
			}
			b := protocol.AppendBatch(nil, protocol.BatchParams{BaseTimestamp: stoppedClock().UnixMilli()}, records)
			if _, err := l.AppendAsLeader(b, AppendOptions{Version: 9}); err != nil {
				t.Fatal(err)
			}
			l.SetHighWatermark(l.LogEndOffset())
		}
		if err := m.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
		var err error
		switch name {
		case "removed":
			err = fs.Rename("a/t-0", "elsewhere")
		case "removed without records":
			err = fs.Rename("b/t-1", "elsewhere")
		case "moved":
			err = fs.Rename("a/t-0", "b/t-0")
		}
		if err != nil {
			t.Fatal(err)
		}
		if m := open(); m.PreviousBrokerEpoch() != want {
			t.Errorf("%s: previous epoch %d", name, m.PreviousBrokerEpoch())
		}
	}
}

// TestFollowerAcrossLargeGap: the leader of a compacted topic has cleaned away more offsets in a row than an index can span.
func TestFollowerAcrossLargeGap(t *testing.T) {
	const far = 3_000_000_000
	for name, offsets := range map[string][]int64{
		"behind nothing": {far, far + 1, far + 7}, "behind a record": {0, far, far + 1, far + 7},
		"behind two":   {0, 1, far, far + 1, far + 7, 2 * far, 2*far + 1},
		"just too far": {0, 1 << 31, 1<<31 + 1}, "just near enough": {0, 1<<31 - 1, 1 << 31},
	} {
		t.Run(name, func(t *testing.T) {
			fs := vfs.NewMem()
			cfg := logconfig.Default()
			cfg.Compact, cfg.Delete, cfg.IndexIntervalBytes = true, false, 1
			m, l := openCompact(t, fs, "d", cfg, CleanerConfig{})
			for _, off := range offsets {
				b := protocol.Batch(oneRecord("k", strings.Repeat("v", 100), 1))
				b.SetBaseOffset(off)
				if _, err := l.AppendAsFollower(b, 1); err != nil {
					t.Fatal(err)
				}
			}
			check := func(when string, l *Log) {
				t.Helper()
				var got []int64
				batches, err := readAll(l, 120)
				for _, b := range batches {
					got = append(got, b.BaseOffset())
				}
				if last := offsets[len(offsets)-1]; err != nil || !slices.Equal(got, offsets) || l.LogEndOffset() != last+1 {
					t.Errorf("%s: offsets %v of %v up to %d, %v", when, got, offsets, l.LogEndOffset(), err)
				}
			}
			check("running", l)
			killed := fs.KillClone()
			if err := m.Close(t.Context()); err != nil {
				t.Fatal(err)
			}
			stopped := fs.CrashClone(1)
			_, l = openCompact(t, killed, "d", cfg, CleanerConfig{})
			check("killed", l)
			_, l = openCompact(t, stopped, "d", cfg, CleanerConfig{})
			check("stopped", l)
		})
	}
}

package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/logconfig"
	"github.com/gregor-broker/gregor/storage/vfs"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// fewFiles has only so many files open at a time, as a process has descriptors.
type fewFiles struct {
	vfs.FS
	limit, open, most atomic.Int64
}

type countedFile struct {
	vfs.File
	of     *fewFiles
	closed atomic.Bool
}

func (d *fewFiles) file(name string, open func(string) (vfs.File, error)) (vfs.File, error) {
	n := d.open.Add(1)
	if n > d.limit.Load() {
		d.open.Add(-1)
		return nil, &fs.PathError{Op: "open", Path: name, Err: syscall.EMFILE}
	}
	d.most.Store(max(d.most.Load(), n))
	f, err := open(name)
	if err != nil {
		d.open.Add(-1)
		return nil, err
	}
	return &countedFile{File: f, of: d}, nil
}

func (d *fewFiles) Create(name string) (vfs.File, error) { return d.file(name, d.FS.Create) }

func (d *fewFiles) Open(name string) (vfs.File, error) { return d.file(name, d.FS.Open) }

func (d *fewFiles) OpenOrCreate(name string) (vfs.File, error) {
	return d.file(name, d.FS.OpenOrCreate)
}

func (f *countedFile) Close() error {
	if !f.closed.Swap(true) {
		f.of.open.Add(-1)
	}
	return f.File.Close()
}

// TestFewDescriptors: a broker that was killed starts with far fewer descriptors than it has logs and segments, makes durable
// what it found, stops in order, and starts again from the marker.
func TestFewDescriptors(t *testing.T) {
	const limit = 150
	logs := testutil.Size[int32](200, 600)
	cfg := logconfig.Default()
	cfg.SegmentBytes = 2000
	disk := &fewFiles{FS: vfs.NewMem()}
	disk.limit.Store(1 << 20)
	open := func(disk vfs.FS) *Manager {
		t.Helper()
		m, err := openStopped(Options{FS: disk, Dirs: []string{"a", "b"}, NodeID: 1, BrokerEpoch: 7, Defaults: cfg})
		if err != nil {
			t.Fatal(err)
		}
		return m
	}
	m := open(disk)
	for i := range logs {
		l, err := m.CreateLog(TopicPartition{Topic: "t", Partition: i}, TopicID{1}, cfg)
		if err != nil {
			t.Fatal(err)
		}
		for range 1 + i%4 {
			b := protocol.AppendBatch(nil, protocol.BatchParams{BaseTimestamp: stoppedClock().UnixMilli()}, three())
			if _, err := l.AppendAsLeader(b, AppendOptions{Version: 9}); err != nil {
				t.Fatal(err)
			}
			if i%3 == 0 {
				l.housekeepingMu.Lock()
				_, err := l.forceRoll(l.LogEndOffset(), stoppedClock())
				l.housekeepingMu.Unlock()
				if err != nil {
					t.Fatal(err)
				}
			}
		}
	}
	for _, flush := range []bool{false, true} {
		killed := &fewFiles{FS: disk.FS.(*vfs.Mem).KillClone()}
		killed.limit.Store(limit)
		again := open(killed)
		for _, d := range again.Dirs() {
			if d.Err != nil {
				t.Fatal(d.Err)
			}
		}
		for i := range logs {
			l := again.Log(TopicPartition{Topic: "t", Partition: i})
			if l == nil || l.LogEndOffset() != 3*int64(1+i%4) {
				t.Fatalf("log %d after the kill: %+v", i, l)
			}
			if !flush {
				continue
			}
			if err := l.Flush(); err != nil {
				t.Fatalf("flush log %d: %v", i, err)
			}
		}
		if err := again.Close(t.Context()); err != nil {
			t.Fatalf("stop (flushed before: %v): %v", flush, err)
		}
		if n := killed.open.Load(); n != 0 {
			t.Errorf("%d files are open after the stop", n)
		}
		again = open(killed)
		if got := again.PreviousBrokerEpoch(); got != 7 {
			t.Errorf("the mark says broker epoch %d, want 7", got)
		}
		if err := again.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
		t.Logf("at most %d files open for %d logs", killed.most.Load(), logs)
	}
	if err := m.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// TestMomentWithoutDescriptors: whatever is done while the process has no descriptor left fails or waits. No log directory goes
// offline, and the same works a moment later.
func TestMomentWithoutDescriptors(t *testing.T) {
	hour := stoppedClock().Add(time.Hour)
	for name, c := range map[string]struct {
		change func(*LogConfig)
		do     func(m *Manager, l *Log) error
		end    int64 // of the log afterwards, if it says
	}{
		"retention": {func(c *LogConfig) { c.RetentionMs = 1000 }, func(_ *Manager, l *Log) error { return second(l.applyRetention(hour)) }, 10},
		"rolls": {nil, func(m *Manager, l *Log) error {
			for l.LogEndOffset() < 14 {
				if _, err := l.AppendAsLeader(oneRecord("k", strings.Repeat("x", 900), 1), AppendOptions{Version: 9}); err != nil {
					return err
				}
			}
			m.AwaitIdle()
			return nil
		}, 14},
		"flush": {nil, func(_ *Manager, l *Log) error {
			_, err := l.AppendAsLeader(oneRecord("k", "v", 1), AppendOptions{Version: 9})
			return errors.Join(err, l.Flush())
		}, 0},
		"clean": {func(c *LogConfig) { c.Compact, c.Delete, c.MinCleanableRatio = true, false, 0 }, func(m *Manager, _ *Log) error {
			m.Clean(hour)
			return nil
		}, 10},
		"truncation":   {nil, func(_ *Manager, l *Log) error { return l.TruncateTo(5) }, 5},
		"reset":        {nil, func(_ *Manager, l *Log) error { return l.TruncateFullyAndStartAt(20) }, 20},
		"preallocated": {func(c *LogConfig) { c.Preallocate = true }, func(_ *Manager, l *Log) error { return l.TruncateTo(4) }, 4},
		"read": {nil, func(_ *Manager, l *Log) error {
			s, err := l.Read(0, 1000, 10, true)
			s.Release()
			return err
		}, 10},
		"search": {nil, func(_ *Manager, l *Log) error { return third(l.OffsetForTimestamp(5, 10)) }, 10},
		"duties": {nil, func(m *Manager, _ *Log) error {
			m.Tick(hour)
			return nil
		}, 10},
		"stop": {nil, func(m *Manager, _ *Log) error { return m.Close(t.Context()) }, 10},
	} {
		t.Run(name, func(t *testing.T) {
			for n := 0; momentWithoutDescriptors(t, n, c.change, c.do, c.end); n += testutil.Size(3, 1) {
			}
		})
	}
}

// momentWithoutDescriptors has the nth file that is opened fail to be, and the next one. It says whether there was one.
func momentWithoutDescriptors(t *testing.T, n int, change func(*LogConfig), do func(*Manager, *Log) error, end int64) (hit bool) {
	disk := vfs.NewFaulty(vfs.NewMem(), nil)
	cfg := logconfig.Default()
	cfg.SegmentBytes = 3000
	if change != nil {
		change(&cfg)
	}
	m, l := openCompact(t, disk, "d", cfg, CleanerConfig{})
	for i := range 10 {
		appendKeyed(t, l, fmt.Append(nil, i%2), []byte(strings.Repeat("x", 900)))
	}
	m.AwaitIdle()
	if err := m.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	m, l = openCompact(t, disk, "d", cfg, CleanerConfig{})
	l.SetHighWatermark(10)
	var what string
	opened := 0
	disk.SetRule(func(op vfs.Op) *vfs.Fault {
		switch op.Kind {
		case vfs.OpOpen, vfs.OpCreate, vfs.OpList, vfs.OpSyncDir:
			if opened++; opened == n+1 || opened == n+2 {
				what += fmt.Sprint(" ", op.Kind, " ", op.Name)
				return &vfs.Fault{Err: syscall.EMFILE}
			}
		}
		return nil
	})
	err := do(m, l)
	disk.SetRule(nil)
	if err != nil && !errors.Is(err, kerr.KafkaStorageError) {
		t.Errorf("%s: %v", what, err)
	}
	if err := m.DirErr("d"); err != nil {
		t.Errorf("%s: %v", what, err)
		return what != ""
	}
	if err != nil {
		if err := do(m, l); err != nil {
			t.Errorf("%s, and again: %v", what, err)
		}
	}
	if got := l.LogEndOffset(); end > 0 && got != end {
		t.Errorf("%s: the log ends at %d, want %d", what, got, end)
	}
	if err := m.Close(t.Context()); err != nil {
		t.Error(err)
	}
	if m, l = openCompact(t, disk, "d", cfg, CleanerConfig{}); !m.dirs[0].clean || end > 0 && l.LogEndOffset() != end {
		t.Errorf("%s: after the next start the log ends at %d, clean stop: %v", what, l.LogEndOffset(), m.dirs[0].clean)
	}
	return what != ""
}

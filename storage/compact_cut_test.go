package storage

import (
	"fmt"
	"io"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/logconfig"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// TestCleanOfATruncatedLog: an unclean election truncates a log between two steps of a clean, and its keys are written anew.
// What the clean knows of them is of the log before.
func TestCleanOfATruncatedLog(t *testing.T) {
	disk := vfs.NewFaulty(vfs.NewMem(), nil)
	cfg := logconfig.Default()
	cfg.Compact, cfg.Delete, cfg.SegmentBytes, cfg.MinCleanableRatio = true, false, 3000, 0
	m, l := openCompact(t, disk, "/d", cfg, CleanerConfig{})
	value := func(s string, i int) []byte { return fmt.Append(nil, s, i, strings.Repeat("x", 900)) }
	for i := range 12 { // three records a segment
		appendKeyed(t, l, fmt.Append(nil, "key", i%6), value("old", i))
	}
	m.AwaitIdle()
	reached, release := holdOps(disk, func(op vfs.Op) bool {
		return op.Kind == vfs.OpCreate && strings.HasSuffix(op.Name, format.CleanedSuffix)
	})
	done := make(chan struct{})
	go func() {
		defer close(done)
		m.Clean(stoppedClock())
	}()
	<-reached
	if err := l.TruncateTo((*l.segs.Load())[1].base + 1); err != nil {
		t.Fatal(err)
	}
	want := map[string]string{}
	for i := range 8 {
		k, v := fmt.Sprint("key", i), value("new", i)
		appendKeyed(t, l, []byte(k), v)
		want[k] = string(v)
	}
	m.AwaitIdle()
	release()
	<-done
	for _, when := range []string{"after the clean", "after the next one"} {
		if when == "after the next one" && m.Clean(stoppedClock()) == 0 {
			t.Error("the log was not cleaned anew")
		}
		records, err := readCommitted(l, 1<<20)
		if err != nil {
			t.Fatal(err)
		}
		got := map[string]string{}
		for _, r := range records {
			got[string(r.key)] = string(r.value)
		}
		for k, v := range want {
			if got[k] != v {
				t.Errorf("%s: %s is %.8q, the last value written is %.8q", when, k, got[k], v)
			}
		}
	}
}

// The cleaner reads without the log's lock, so a truncation may shorten a file under it. That says nothing about the disk.
func TestErrorOfACleanAfterATruncationFailsNoDirectory(t *testing.T) {
	disk := vfs.NewFaulty(vfs.NewMem(), nil)
	m, l := openCompact(t, disk, "/d", compactConfig(3000), CleanerConfig{})
	for i := range 12 {
		appendKeyed(t, l, fmt.Append(nil, "key", i%6), make([]byte, 900))
	}
	m.AwaitIdle()
	reached, release := holdOps(disk, func(op vfs.Op) bool {
		return op.Kind == vfs.OpCreate && strings.HasSuffix(op.Name, format.CleanedSuffix)
	})
	done := make(chan struct{})
	go func() {
		defer close(done)
		m.Clean(stoppedClock())
	}()
	<-reached
	must(t, l.TruncateTo((*l.segs.Load())[1].base+1))
	var failed atomic.Bool
	disk.SetRule(func(op vfs.Op) *vfs.Fault {
		if op.Kind == vfs.OpRead && strings.HasSuffix(op.Name, format.LogSuffix) && !failed.Swap(true) {
			return &vfs.Fault{Err: io.ErrUnexpectedEOF}
		}
		return nil
	})
	release()
	<-done
	if !failed.Load() || l.Err() != nil {
		t.Errorf("a read has failed: %t; the log's error is %v", failed.Load(), l.Err())
	}
}

// The cleaner looks for overdue logs without their locks, and may have to wait for a file that a truncation is shortening.
func TestSearchForOverdueLogsBesideATruncation(t *testing.T) {
	disk := vfs.NewFaulty(vfs.NewMem(), nil)
	cfg := compactConfig(3000)
	cfg.MaxCompactionLagMs = 24 * time.Hour.Milliseconds()
	m, l := openCompact(t, disk, "/d", cfg, CleanerConfig{})
	for i := range 12 {
		appendKeyed(t, l, fmt.Append(nil, "key", i%6), make([]byte, 900))
	}
	m.AwaitIdle()
	reached, release := holdOps(disk, func(op vfs.Op) bool {
		return op.Kind == vfs.OpTruncate && strings.HasSuffix(op.Name, format.LogSuffix)
	})
	l.hw.Store(1) // no stray is needed, so the file is shortened in place
	truncated, read := make(chan error), make(chan error)
	first := (*l.segs.Load())[0]
	go func() { truncated <- l.TruncateTo(1) }()
	<-reached
	// A wait for a mutex is no event. With one processor, this goroutine continues when the search has begun to wait.
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	searching := make(chan struct{})
	go func() {
		close(searching)
		_, err := l.overdue([]*segment{first}, stoppedClock())
		read <- err
	}()
	<-searching
	release()
	must(t, <-truncated)
	must(t, <-read)
}

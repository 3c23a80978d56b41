package storage

import (
	"context"
	"io"
	"math"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/logconfig"
	"github.com/gregor-broker/gregor/storage/vfs"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// busyDisk takes a while for each fsync, in which it takes others.
type busyDisk struct {
	vfs.FS
	fsync time.Duration
}

type busyFile struct {
	vfs.File
	fsync time.Duration
}

func (d busyDisk) file(f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return busyFile{f, d.fsync}, nil
}

func (d busyDisk) Create(name string) (vfs.File, error) { return d.file(d.FS.Create(name)) }

func (d busyDisk) Open(name string) (vfs.File, error) { return d.file(d.FS.Open(name)) }

func (d busyDisk) OpenOrCreate(name string) (vfs.File, error) { return d.file(d.FS.OpenOrCreate(name)) }

func (d busyDisk) SyncDir(dir string) error {
	time.Sleep(d.fsync)
	return d.FS.SyncDir(dir)
}

func (f busyFile) Sync() error {
	time.Sleep(f.fsync)
	return f.File.Sync()
}

// TestCloseOnABusyDisk: a broker with many logs that were written to has flushed
// and marked them clean within seconds, though each fsync takes long: what kills a
// process that is slow to end waits no longer.
func TestCloseOnABusyDisk(t *testing.T) {
	testutil.OnlyInFull(t, "creates, closes and opens 1,200 logs")
	synctest.Test(t, func(t *testing.T) {
		mem := vfs.NewMem()
		m, err := openStopped(Options{FS: busyDisk{mem, 20 * time.Millisecond}, Dirs: []string{"a", "b"}, NodeID: 1, BrokerEpoch: 7})
		if err != nil {
			t.Fatal(err)
		}
		for i := range int32(1200) {
			l, err := m.CreateLog(TopicPartition{Topic: "t", Partition: i}, TopicID{1}, logconfig.Default())
			if err != nil {
				t.Fatal(err)
			}
			b := protocol.AppendBatch(nil, protocol.BatchParams{BaseTimestamp: stoppedClock().UnixMilli()}, three())
			if _, err := l.AppendAsLeader(b, AppendOptions{Version: 9}); err != nil {
				t.Fatal(err)
			}
		}
		began := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		if err := m.Close(ctx); err != nil {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
		again, err := openStopped(Options{FS: mem, Dirs: []string{"a", "b"}, NodeID: 1})
		if err != nil {
			t.Fatal(err)
		}
		if got := again.PreviousBrokerEpoch(); got != 7 {
			t.Errorf("the mark says broker epoch %d, want 7", got)
		}
		if err := again.Close(t.Context()); err != nil {
			t.Error(err)
		}
	})
}

// TestFirstFlushAfterACleanStop: of a log that was never used a clean stop syncs nothing, so that the first flush after it
// has to sync all of it, its name and its topic id too. Without the id it would be set aside as stray.
func TestFirstFlushAfterACleanStop(t *testing.T) {
	tp, id := TopicPartition{Topic: "t", Partition: 0}, TopicID{1}
	open := func(fs vfs.FS) *Manager {
		m, err := openStopped(Options{FS: fs, Dirs: []string{"data"}, NodeID: 1})
		if err != nil {
			t.Fatal(err)
		}
		return m
	}
	for stops := 1; stops <= 2; stops++ {
		mem := vfs.NewMem()
		m := open(mem)
		if _, err := m.CreateLog(tp, id, logconfig.Default()); err != nil {
			t.Fatal(err)
		}
		for range stops {
			if err := m.Close(t.Context()); err != nil {
				t.Fatal(err)
			}
			m = open(mem)
		}
		l, err := m.CreateLog(tp, id, logconfig.Default())
		if err != nil {
			t.Fatal(err)
		}
		b := protocol.AppendBatch(nil, protocol.BatchParams{BaseTimestamp: stoppedClock().UnixMilli()}, three())
		if _, err := l.AppendAsLeader(b, AppendOptions{Version: 9}); err != nil {
			t.Fatal(err)
		}
		if err := l.Flush(); err != nil {
			t.Fatal(err)
		}
		for seed := range uint64(100) {
			again := open(mem.CrashClone(seed))
			if l := again.Log(tp); l == nil || l.ID() != id || l.LogEndOffset() != 3 {
				t.Errorf("%d stops, seed %d: the flushed log is %+v", stops, seed, l)
			}
			if err := again.Close(t.Context()); err != nil {
				t.Fatal(err)
			}
			if t.Failed() {
				break
			}
		}
		if err := m.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
}

// A kill may interrupt the creation of a log at any step. The first flush after the next start has to sync all that was left.
func TestFirstFlushAfterAnInterruptedCreation(t *testing.T) {
	tp, id := TopicPartition{Topic: "t", Partition: 0}, TopicID{1}
	open := func(fs vfs.FS) *Manager {
		m, err := openStopped(Options{FS: fs, Dirs: []string{"data"}, NodeID: 1})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = m.Close(context.Background()) }) // the files of a killed process may be in any state
		return m
	}
	for step, interrupted := 0, true; interrupted; step++ {
		mem, left := vfs.NewMem(), atomic.Int64{}
		left.Store(math.MaxInt64)
		killed := open(vfs.NewFaulty(sharedLocks{mem}, func(vfs.Op) *vfs.Fault {
			if left.Add(-1) < 0 {
				return &vfs.Fault{Err: syscall.EIO}
			}
			return nil
		}))
		left.Store(int64(step))
		_, err := killed.CreateLog(tp, id, logconfig.Default())
		interrupted = err != nil
		left.Store(0)

		l, err := open(sharedLocks{mem}).CreateLog(tp, id, logconfig.Default())
		if err != nil {
			t.Fatal(err)
		}
		b := protocol.AppendBatch(nil, protocol.BatchParams{BaseTimestamp: stoppedClock().UnixMilli()}, three())
		if _, err := l.AppendAsLeader(b, AppendOptions{Version: 9}); err != nil {
			t.Fatal(err)
		}
		if err := l.Flush(); err != nil {
			t.Fatal(err)
		}
		for seed := range uint64(20) {
			if l := open(mem.CrashClone(seed)).Log(tp); l == nil || l.ID() != id || l.LogEndOffset() != 3 {
				t.Fatalf("killed after %d file operations, seed %d: a power cut took the flushed log or its topic id", step, seed)
			}
		}
	}
}

// sharedLocks grants every lock, as the system does when the former holder was killed.
type sharedLocks struct{ vfs.FS }

func (s sharedLocks) Lock(name string) (io.Closer, error) { return s.OpenOrCreate(name) }

package storage

import (
	"errors"
	"runtime"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/logconfig"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// TestProducersTakeLittleMemory: clients may make up producer ids without end. Each takes at most 90 bytes until
// producer.id.expiration.ms have passed, and nothing after.
func TestProducersTakeLittleMemory(t *testing.T) {
	const n, most = 61_000, 90 // the map has just doubled, so this is the worst case
	now := stoppedClock()
	m, err := openStopped(Options{FS: vfs.OS{}, Dirs: []string{t.TempDir()}, NodeID: 1, Now: func() time.Time { return now }})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = m.Close(t.Context()) })
	l, err := m.CreateLog(TopicPartition{Topic: "t", Partition: 0}, TopicID{1}, logconfig.Default())
	if err != nil {
		t.Fatal(err)
	}
	record := []protocol.Record{{Value: []byte("v")}}
	produce := func(id int64) {
		b := protocol.AppendBatch(nil, protocol.BatchParams{BaseTimestamp: now.UnixMilli(), Producer: &protocol.Producer{ID: id}}, record)
		if _, err := l.AppendAsLeader(b, AppendOptions{Version: 9, Now: now}); err != nil {
			t.Fatal(err)
		}
	}
	produce(0)
	before := inUse()
	for id := range int64(n) {
		produce(id + 1)
	}
	took := inUse() - before
	t.Logf("%d bytes for each producer", took/n)
	if took > n*most {
		t.Errorf("%d bytes for each producer, at most %d may be", took/n, most)
	}
	now = now.Add(48 * time.Hour)
	m.Tick(now)
	if took := inUse() - before; took > 1<<20 {
		t.Errorf("%d KiB stay of producers that expired", took>>10)
	}
	produce(n + 1)
}

// inUse is what is live on the heap.
func inUse() int64 {
	runtime.GC()
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// TestProducersExpireBySilence: what counts is how long nothing came of a producer, not what timestamps it writes.
func TestProducersExpireBySilence(t *testing.T) {
	const day = 24 * time.Hour
	_, l := openCompact(t, vfs.NewMem(), "d", logconfig.Default(), CleanerConfig{})
	now := stoppedClock()
	write := func(seq int32, ts time.Time) AppendResult {
		t.Helper()
		b := protocol.AppendBatch(nil, protocol.BatchParams{BaseTimestamp: ts.UnixMilli(), Producer: &protocol.Producer{ID: 7, BaseSequence: seq}},
			[]protocol.Record{{Value: []byte("v")}})
		res, err := l.AppendAsLeader(b, AppendOptions{Version: 9, Now: now})
		if err != nil {
			t.Fatal(err)
		}
		return res
	}
	for seq, ts := range []time.Time{now.Add(-365 * day), now.Add(-366 * day)} {
		write(int32(seq), ts)
		now = now.Add(day - time.Minute)
		l.expireProducers(now, day.Milliseconds())
		if !write(int32(seq), ts).Duplicate {
			t.Fatalf("batch %d was sent twice, and is there twice", seq)
		}
	}
	l.expireProducers(now.Add(time.Minute), day.Milliseconds())
	if n, _ := l.Producers(); n != 0 {
		t.Errorf("%d producers are known after a day of silence", n)
	}
}

func TestProducersAreCountedDuringAnAppend(t *testing.T) {
	_, l := openCompact(t, vfs.NewMem(), "d", logconfig.Default(), CleanerConfig{})
	b := protocol.AppendBatch(nil, protocol.BatchParams{Producer: &protocol.Producer{ID: 7}}, []protocol.Record{{Value: []byte("v")}})
	if _, err := l.AppendAsLeader(b, AppendOptions{Version: 9, Now: stoppedClock()}); err != nil {
		t.Fatal(err)
	}
	l.mu.Lock() // as during a write to a slow disk
	defer l.mu.Unlock()
	if known, oldestTxnMs := l.Producers(); known != 1 || oldestTxnMs != -1 {
		t.Errorf("%d producers, and a transaction of the time %d", known, oldestTxnMs)
	}
}

// A write may wait for a slow coordinator for longer than a short producer.id.expiration.ms. Its guard has to last, because
// clients do not recover from INVALID_TXN_STATE.
func TestGuardOutlastsAShortExpiration(t *testing.T) {
	_, l := openCompact(t, vfs.NewMem(), "d", logconfig.Default(), CleanerConfig{})
	guard := l.StartVerification(7, 0, 0, true)
	l.expireProducers(stoppedClock().Add(time.Minute), time.Second.Milliseconds())
	if err := l.CheckTransactional(7, 0, guard, true); err != nil {
		t.Errorf("after a minute: %v", err)
	}
	l.expireProducers(stoppedClock().Add(2*time.Hour), time.Second.Milliseconds())
	if l.CheckTransactional(7, 0, guard, true) == nil {
		t.Error("a guard that no write has used is kept for ever")
	}
}

type testGate struct {
	closed bool
	noted  int
}

func (g *testGate) AdmitsProducer(TopicPartition) bool { return !g.closed }

func (g *testGate) NoteProducers(added int) { g.noted += added }

func TestClosedGateRejectsOnlyNewProducersOfClients(t *testing.T) {
	gate, now := &testGate{}, stoppedClock()
	m, err := openStopped(Options{FS: vfs.NewMem(), Dirs: []string{"/logs"}, NodeID: 1, Now: func() time.Time { return now }, ProducerGate: gate})
	must(t, err)
	t.Cleanup(func() { _ = m.Close(t.Context()) })
	l, err := m.CreateLog(TopicPartition{Topic: "t"}, TopicID{1}, logconfig.Default())
	must(t, err)
	batch := func(offset int64, p *protocol.Producer) []byte {
		params := protocol.BatchParams{BaseOffset: offset, BaseTimestamp: now.UnixMilli(), Producer: p}
		return protocol.AppendBatch(nil, params, []protocol.Record{{Value: []byte("v")}})
	}
	produce := func(p *protocol.Producer) error {
		_, err := l.AppendAsLeader(batch(0, p), AppendOptions{Version: 9})
		return err
	}
	must(t, produce(&protocol.Producer{ID: 1}))
	gate.closed = true
	if err := produce(&protocol.Producer{ID: 2}); !errors.Is(err, ErrNoMemoryForProducer) {
		t.Errorf("a new producer got %v", err)
	}
	must(t, produce(&protocol.Producer{ID: 1})) // a duplicate
	must(t, produce(&protocol.Producer{ID: 1, BaseSequence: 1}))
	must(t, produce(&protocol.Producer{ID: 1, Epoch: 1}))
	must(t, produce(nil))
	_, err = l.AppendAsFollower(batch(l.LogEndOffset(), &protocol.Producer{ID: 3}), 0)
	must(t, err)
	if l.LogEndOffset() != 5 || gate.noted != 2 {
		t.Errorf("%d records and %d producers, want 5 and 2", l.LogEndOffset(), gate.noted)
	}

	now = now.Add(2 * time.Minute)
	m.SetProducerIDExpiration(time.Minute.Milliseconds())
	m.Tick(now)
	if known, _ := l.Producers(); known != 0 {
		t.Errorf("%d producers wait for the periodic check, although the expiration was lowered", known)
	}
}

// Operators lower the expiration to free memory, and then restore it. If the producers came back, the gate would close again.
func TestExpiredProducersDoNotReturnAtTheNextStart(t *testing.T) {
	for name, test := range map[string]struct{ restartsFirst, crashes bool }{
		"crash":                       {crashes: true},
		"crash without new records":   {restartsFirst: true, crashes: true},
		"restart without new records": {restartsFirst: true},
	} {
		t.Run(name, func(t *testing.T) {
			now, fs, tp := stoppedClock(), vfs.NewMem(), TopicPartition{Topic: "t"}
			open := func() *Manager {
				m, err := openStopped(Options{FS: fs, Dirs: []string{"/logs"}, NodeID: 1, Now: func() time.Time { return now }})
				must(t, err)
				t.Cleanup(func() { _ = m.Close(t.Context()) })
				return m
			}
			m := open()
			must(t, second(m.CreateLog(tp, TopicID{1}, logconfig.Default())))
			produce := func(id int64) AppendResult {
				params := protocol.BatchParams{BaseTimestamp: now.UnixMilli(), Producer: &protocol.Producer{ID: id}}
				result, err := m.Logs()[0].AppendAsLeader(protocol.AppendBatch(nil, params, []protocol.Record{{}}), AppendOptions{Version: 9})
				must(t, err)
				return result
			}
			const idle, recent = 100, 1000
			for id := range int64(idle) {
				produce(id)
			}
			now = now.Add(2 * time.Hour)
			produce(recent)
			if test.restartsFirst {
				must(t, m.Close(t.Context()))
				m = open()
			}

			now = now.Add(2 * time.Hour)
			m.SetProducerIDExpiration((3 * time.Hour).Milliseconds())
			m.Tick(now)
			must(t, m.Logs()[0].Flush())
			if test.crashes {
				must(t, fs.SyncDir(m.Logs()[0].path))
				fs = fs.CrashClone(1)
			} else {
				must(t, m.Close(t.Context()))
			}

			m = open()
			if known, _ := m.Logs()[0].Producers(); known != 1 {
				t.Errorf("%d producers, want only the recent one", known)
			}
			if !produce(recent).Duplicate {
				t.Error("the retry of the recent producer was written again")
			}
		})
	}
}

package storage

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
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

// TestEverythingAtOnce has writers, retention, DeleteRecords, cleans, truncations of what was not committed and flushes work on one
// log at the same time, while the process now and then has no file descriptor left. In between the process is killed, the power
// cut, or the log closed. What a plain list of records says must be kept is there each time.
func TestEverythingAtOnce(t *testing.T) {
	runs := max(*crashRuns/100, 1)
	for seed := *crashSeed; seed < *crashSeed+uint64(runs) && !t.Failed(); seed++ {
		everythingAtOnce(t, seed)
	}
}

// written is a record that was acknowledged.
type written struct {
	key, value string // value "": a tombstone
	ts         int64
}

// ledger is the plain list.
type ledger struct {
	// cutting is held by truncations alone, and by writers together.
	cutting sync.RWMutex

	mu      sync.Mutex
	records map[int64]written
	deleted int64 // by DeleteRecords: nothing below has to be there
	now     atomic.Int64
}

const togetherRetention = 3600_000

func everythingAtOnce(t *testing.T, seed uint64) {
	rng := rand.New(rand.NewPCG(seed, 11))
	cfg := logconfig.Default()
	cfg.SegmentBytes = int64(800 + rng.IntN(3000))
	cfg.IndexIntervalBytes = int32(rng.IntN(600))
	cfg.RetentionMs, cfg.RetentionBytes = togetherRetention, -1
	cfg.Preallocate = rng.IntN(4) == 0
	cfg.FileDeleteDelayMs = int64(rng.IntN(2)) * 60_000
	if rng.IntN(2) == 0 {
		cfg.Compact, cfg.Delete, cfg.MinCleanableRatio = true, false, 0
	}
	led := &ledger{records: map[int64]written{}}
	led.now.Store(stoppedClock().UnixMilli())
	mem := vfs.NewMem()
	for life := range testutil.Size(2, 5) {
		disk := vfs.NewFaulty(mem, nil)
		m, err := openStopped(Options{FS: disk, Dirs: []string{"d"}, NodeID: 1, Defaults: cfg, Now: led.time, thresholds: tinyThresholds(1)})
		if err != nil {
			t.Fatalf("seed %d, life %d: %v", seed, life, err)
		}
		l, err := m.CreateLog(TopicPartition{Topic: "t", Partition: 0}, TopicID{1}, cfg)
		if err != nil {
			t.Fatalf("seed %d, life %d: %v", seed, life, err)
		}
		where := fmt.Sprintf("seed %d, life %d, compacted %v", seed, life, cfg.Compact)
		l.SetHighWatermark(l.LogEndOffset())
		led.check(t, where+", at its start", l)
		mem = led.live(t, where, rng, mem, disk, m, l)
		if t.Failed() {
			return
		}
	}
}

func (led *ledger) time() time.Time { return time.UnixMilli(led.now.Load()) }

// live does everything at once for a while, and returns the disk for the next life.
func (led *ledger) live(t *testing.T, where string, rng *rand.Rand, mem *vfs.Mem, disk *vfs.Faulty, m *Manager, l *Log) (next *vfs.Mem) {
	var wg sync.WaitGroup
	var writing sync.WaitGroup
	var done atomic.Bool
	chance := rand.New(rand.NewPCG(rng.Uint64(), 1))
	disk.SetRule(func(op vfs.Op) *vfs.Fault { // it is called by one at a time
		switch op.Kind {
		case vfs.OpOpen, vfs.OpCreate, vfs.OpList, vfs.OpSyncDir:
			if chance.IntN(300) == 0 {
				return &vfs.Fault{Err: syscall.EMFILE}
			}
		}
		return nil
	})
	for range 2 {
		r := rand.New(rand.NewPCG(rng.Uint64(), 2))
		writing.Go(func() {
			for range 150 {
				led.write(t, where, r, l)
			}
		})
	}
	beside := func(do func(r *rand.Rand) error) {
		r := rand.New(rand.NewPCG(rng.Uint64(), 3))
		wg.Go(func() {
			for !done.Load() {
				if err := do(r); err != nil && !errors.Is(err, kerr.KafkaStorageError) {
					t.Errorf("%s: %v", where, err)
					return
				}
			}
		})
	}
	beside(func(r *rand.Rand) error {
		led.now.Add(r.Int64N(togetherRetention / 3))
		return second(l.applyRetention(led.time()))
	})
	beside(func(*rand.Rand) error {
		m.AwaitIdle()
		m.Clean(led.time())
		return nil
	})
	beside(func(r *rand.Rand) error {
		if r.IntN(20) > 0 {
			return l.Flush()
		}
		led.mu.Lock()
		defer led.mu.Unlock()
		off := l.LogStartOffset() + r.Int64N(l.HighWatermark()-l.LogStartOffset()+1)
		led.deleted = max(led.deleted, off)
		return l.SetLogStartOffset(off)
	})
	beside(func(r *rand.Rand) error {
		led.cutting.Lock()
		defer led.cutting.Unlock()
		if done.Load() || r.IntN(4) > 0 {
			return nil
		}
		return led.truncate(r, l)
	})
	writing.Wait()
	kind := rng.IntN(3)
	led.cutting.Lock()
	switch kind {
	case 0:
		next = mem.KillClone()
	case 1:
		if err := l.fs.Insist(l.Flush); err != nil && !errors.Is(err, kerr.KafkaStorageError) {
			t.Errorf("%s: %v", where, err)
		}
		if l.RecoveryPoint() >= l.LogEndOffset() {
			next = mem.CrashClone(rng.Uint64())
		} else {
			next = mem.KillClone()
		}
	}
	done.Store(true) // what is truncated from here on is on the next disk
	led.cutting.Unlock()
	wg.Wait()
	disk.SetRule(nil)
	if err := m.DirErr("d"); err != nil {
		t.Errorf("%s: %v", where, err)
		return nil
	}
	led.check(t, where+", at its end", l)
	if err := m.Close(t.Context()); err != nil {
		t.Errorf("%s: %v", where, err)
	}
	if next == nil {
		next = mem
	}
	return next
}

func (led *ledger) write(t *testing.T, where string, r *rand.Rand, l *Log) {
	led.cutting.RLock()
	defer led.cutting.RUnlock()
	now := led.time()
	w := written{key: fmt.Sprint("k", r.IntN(12)), value: fmt.Sprint(r.Uint32(), strings.Repeat("x", r.IntN(300))), ts: now.UnixMilli()}
	rec := protocol.Record{Key: []byte(w.key), Value: []byte(w.value)}
	if r.IntN(8) == 0 {
		rec.Value, w.value = nil, ""
	}
	b := protocol.AppendBatch(nil, protocol.BatchParams{BaseTimestamp: w.ts}, []protocol.Record{rec})
	res, err := l.AppendAsLeader(b, AppendOptions{Version: 9, Now: now})
	if err != nil {
		if !errors.Is(err, kerr.KafkaStorageError) {
			t.Errorf("%s: %v", where, err)
		}
		return
	}
	led.mu.Lock()
	led.records[res.FirstOffset] = w
	if r.IntN(4) == 0 {
		l.SetHighWatermark(max(l.HighWatermark(), res.FirstOffset+1))
	}
	led.mu.Unlock()
}

// truncate removes some of what is not committed, as a follower does after an election.
func (led *ledger) truncate(r *rand.Rand, l *Log) error {
	off := l.HighWatermark() + r.Int64N(l.LogEndOffset()-l.HighWatermark()+1)
	if err := l.TruncateTo(off); err != nil {
		return err
	}
	for o := range led.records {
		if o >= off {
			delete(led.records, o)
		}
	}
	return nil
}

// check reads the log. Each record that is there was written, and those that must be kept are there.
func (led *ledger) check(t *testing.T, where string, l *Log) {
	t.Helper()
	batches, err := readAll(l, 1500)
	if err != nil {
		t.Errorf("%s: %v", where, err)
		return
	}
	there := map[int64]bool{}
	for _, b := range batches {
		if b.Count() == 0 {
			continue // a clean left it for its offsets
		}
		r := protocol.NewRecordReader(b[protocol.BatchHeaderLen:], b.Count())
		rec, _ := r.Next()
		off := b.BaseOffset() + int64(rec.OffsetDelta)
		there[off] = true
		if w, ok := led.records[off]; !ok || w.key != string(rec.Key) || w.value != string(rec.Value) {
			t.Errorf("%s: at %d is %s=%.12q, written was %s=%.12q", where, off, rec.Key, rec.Value, w.key, w.value)
		}
	}
	last := map[string]int64{}
	for off, w := range led.records {
		last[w.key] = max(last[w.key], off)
	}
	cfg := l.Config()
	for off, w := range led.records {
		keep := off >= led.deleted
		if cfg.Compact {
			keep = keep && last[w.key] == off && w.value != ""
		} else {
			keep = keep && w.ts >= led.now.Load()-togetherRetention
		}
		if keep && !there[off] {
			t.Errorf("%s: %s=%.12q at %d is gone; deleted up to %d, the log is [%d, %d)", where, w.key, w.value, off, led.deleted, l.LogStartOffset(), l.LogEndOffset())
		}
	}
}

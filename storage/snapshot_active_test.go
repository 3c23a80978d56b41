package storage

import (
	"errors"
	"fmt"
	"math"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// snapshotRig is a log of one segment that takes a snapshot only when the test asks for one.
func snapshotRig(t *testing.T, seed uint64, change func(*LogConfig)) *crashRig {
	t.Helper()
	r := newCrashRig(seed)
	r.cfg.SegmentBytes, r.cfg.RetentionBytes, r.cfg.FlushMessages = 64<<10, -1, math.MaxInt64
	r.thresholds.snapshotBytes, r.thresholds.leastTailBytes = math.MaxInt64, 1
	if change != nil {
		change(&r.cfg)
	}
	must(t, r.open(r.faulty))
	r.appendSome(t, 20)
	must(t, r.l.snapshotAfterAppends())
	return r
}

func (r *rig) appendSome(t *testing.T, batches int) {
	t.Helper()
	for range batches {
		r.now = r.now.Add(time.Second)
		must(t, r.append())
	}
}

// survivesPowerCuts checks several outcomes of a power cut, and leaves the rig as it is.
func (r *crashRig) survivesPowerCuts(t *testing.T) {
	t.Helper()
	for seed := range uint64(12) {
		again, s := *r.rig, survivor{before: r.model, after: r.model, floor: r.l.RecoveryPoint()}
		must(t, again.open(r.mem.CrashClone(seed)))
		must(t, second(s.judge(again.l)))
	}
}

// rewriteEnd replaces the records from an offset on by as many batches of one record, so that a batch ends at every former offset.
func (r *rig) rewriteEnd(t *testing.T, from int64) {
	t.Helper()
	end := r.model.end
	r.l.SetHighWatermark(from)
	must(t, r.apply(r.l.TruncateTo(from), func(m *model) { m.truncate(from) }))
	for r.epoch++; r.model.end < end; {
		b := oneRecord("k", "v", 1)
		must(t, second(r.l.AppendAsLeader(b, AppendOptions{LeaderEpoch: r.epoch, Version: 9, Now: r.now})))
		r.model.append(b)
	}
}

func TestNoSnapshotSurvivesATruncation(t *testing.T) {
	for seed := range uint64(8) {
		r := snapshotRig(t, seed, nil)
		must(t, r.mem.SyncDir(r.l.path))
		r.rewriteEnd(t, r.model.batches[len(r.model.batches)-1].BaseOffset())
		r.survivesPowerCuts(t)
	}
}

// Each action runs inside each fsync of a snapshot, so it would block forever if the snapshot held a lock.
func TestNothingWaitsForTheSyncsOfASnapshot(t *testing.T) {
	for name, action := range map[string]func(*testing.T, *crashRig){
		"append with a flush": func(t *testing.T, r *crashRig) { r.appendSome(t, 1); must(t, r.l.Flush()) },
		"truncation":          func(t *testing.T, r *crashRig) { r.rewriteEnd(t, r.model.batches[len(r.model.batches)-1].BaseOffset()) },
		"roll":                func(t *testing.T, r *crashRig) { r.now = r.now.AddDate(0, 1, 0); r.appendSome(t, 1) },
		"deletion":            func(t *testing.T, r *crashRig) { must(t, r.m.DeleteLog(rigPartition)) },
	} {
		t.Run(name, func(t *testing.T) {
			for n := int32(1); ; n++ {
				r := snapshotRig(t, uint64(n), nil)
				r.appendSome(t, 10)
				r.m.advanceRecoveryPoints(r.l.dir, r.now)
				syncs, paused, resume, done := new(atomic.Int32), make(chan struct{}), make(chan struct{}), make(chan error)
				r.faulty.SetRule(func(op vfs.Op) *vfs.Fault {
					if (op.Kind == vfs.OpSync || op.Kind == vfs.OpSyncDir) && syncs.Add(1) == n {
						close(paused)
						return &vfs.Fault{Until: resume}
					}
					return nil
				})
				go func() { done <- r.l.snapshotActive() }()
				select {
				case <-paused:
				case err := <-done:
					if must(t, err); n <= 5 {
						t.Errorf("a snapshot makes only %d fsyncs", n-1)
					}
					return
				}
				action(t, r)
				close(resume)
				err := <-done
				if must(t, r.l.Err()); name != "deletion" {
					must(t, err)
					r.survivesPowerCuts(t)
				}
			}
		})
	}
}

// After a roll at the offset of a snapshot, that snapshot looks like the one that says that the roll is complete.
func TestRollAtASnapshot(t *testing.T) {
	for seed := range uint64(12) {
		r := snapshotRig(t, seed, func(cfg *LogConfig) { cfg.Preallocate = seed%2 == 0 })
		if end := r.model.end; !r.cfg.Preallocate { // leaves entries of truncated records in the index files
			r.appendSome(t, 20)
			r.m.AwaitIdle()
			must(t, r.apply(r.l.TruncateTo(end), func(m *model) { m.truncate(end) }))
		}
		r.now = r.now.AddDate(0, 1, 0)
		r.appendSome(t, 3)
		r.survivesPowerCuts(t)
	}
}

func TestSnapshotsStayUntilTheHighWatermarkPassesALaterOne(t *testing.T) {
	r := snapshotRig(t, 1, nil)
	snapshotWith := func(hw int64) (end int64) {
		r.appendSome(t, 3)
		r.l.SetHighWatermark(hw)
		must(t, r.l.snapshotActive())
		return r.model.end
	}
	expect := func(want ...int64) {
		t.Helper()
		files, err := r.mem.List(r.l.path)
		must(t, err)
		var got []int64
		for _, f := range files {
			if offset, suffix, _ := format.ParseFileName(f.Name); strings.HasPrefix(suffix, format.SnapshotSuffix) {
				got = append(got, offset)
			}
		}
		if fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("snapshots at %v, want %v", got, want)
		}
	}
	committed := snapshotWith(math.MaxInt64)
	ahead := snapshotWith(committed)
	expect(committed, ahead)
	r.mem = r.mem.KillClone()
	must(t, r.open(r.mem))
	expect(committed, ahead)
	expect(ahead, snapshotWith(ahead))
}

// In a compacted log, recovery reads the transactions that were open at the snapshot. That must not lead it into the torn tail.
func TestRecoveryOfACompactedLogWithAnOpenTransaction(t *testing.T) {
	for seed := range uint64(6) {
		r := snapshotRig(t, seed, func(cfg *LogConfig) { cfg.Compact = true })
		for r.model.facts().unstable < 0 {
			r.appendSome(t, 1)
		}
		must(t, errors.Join(r.l.snapshotActive(), r.mem.SyncDir(r.l.path)))
		r.appendSome(t, 3)
		r.survivesPowerCuts(t)
	}
}

func TestRecoveryBeginsEarlierIfItMeetsDamageBelowTheSnapshot(t *testing.T) {
	r := snapshotRig(t, 1, func(cfg *LogConfig) { cfg.Compact = true })
	for r.model.facts().unstable < 0 {
		r.appendSome(t, 1)
	}
	damaged, pos := r.model.end, r.l.Size()
	for range 50 {
		r.now = r.now.Add(time.Second)
		must(t, r.replicate())
	}
	must(t, r.l.snapshotActive())
	spoilByte(t, r.mem, r.l.active.name(format.LogSuffix), pos+magicAt)
	must(t, r.open(r.mem.KillClone()))
	r.model.truncate(damaged)
	must(t, r.model.compare(r.l))
}

package storage

import (
	"context"
	"math"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// The cache may close a durable segment, and the next read opens the segment by its name.
func TestSegmentsThatRollDuringAFlushStayReadable(t *testing.T) {
	fs := vfs.NewFaulty(vfs.NewMem(), nil)
	m, l := openCompact(t, fs, "/data", compactConfig(200), CleanerConfig{})
	appendSegments := func(n int) {
		for want := l.Segments() + n; l.Segments() < want; {
			appendKeyed(t, l, []byte("key"), []byte("value"))
		}
	}
	l.housekeepingMu.Lock()
	appendSegments(1)
	var once atomic.Bool
	renaming, rolled, flushed := make(chan struct{}), make(chan struct{}), make(chan error)
	fs.SetRule(func(op vfs.Op) *vfs.Fault {
		if op.Kind != vfs.OpRename || !once.CompareAndSwap(false, true) {
			return nil
		}
		close(renaming)
		return &vfs.Fault{Until: rolled}
	})
	go func() { flushed <- l.flush(false) }()
	<-renaming
	appendSegments(2)
	close(rolled)
	err := <-flushed
	for _, s := range *l.segs.Load() {
		s.evict()
	}
	_, readErr := readCommitted(l, 3000)
	l.housekeepingMu.Unlock()
	if err != nil || readErr != nil {
		t.Fatalf("the flush gives %v and the read %v", err, readErr)
	}
	if err := m.Close(context.Background()); err != nil {
		t.Fatal(err)
	}
}

// followUntil appends as a follower until the log has so many segments. Each batch leaves out gap offsets.
func followUntil(l *Log, segments int, gap int64) error {
	for l.Segments() < segments {
		if _, err := l.AppendAsFollower(protocol.AppendBatch(nil, protocol.BatchParams{BaseOffset: l.LogEndOffset() + gap}, three()), 0); err != nil {
			return err
		}
	}
	return nil
}

// The fsync of a full segment takes seconds. A follower that waited for it would hold up its other partitions, and count as stalled.
func TestFollowerFlushesRolledSegmentsWithoutWaiting(t *testing.T) {
	for _, gap := range []int64{0, 1} {
		r := newCrashRig(1)
		r.cfg.RetentionBytes, r.cfg.SegmentBytes, r.cfg.FlushMessages = -1, 600, math.MaxInt64
		must(t, r.open(r.faulty))
		must(t, followUntil(r.l, 2, gap))
		syncing, idle, seen := make(chan chan struct{}), make(chan struct{}), map[string]bool{}
		r.faulty.SetRule(func(op vfs.Op) *vfs.Fault {
			if op.Kind != vfs.OpSync || !strings.HasSuffix(op.Name, format.LogSuffix) || seen[op.Name] {
				return nil
			}
			seen[op.Name] = true // a second fsync has nothing to write
			done := make(chan struct{})
			syncing <- done
			return &vfs.Fault{Until: done}
		})
		go func() {
			r.m.AwaitIdle()
			close(idle)
		}()
		for segment := range 3 {
			done := <-syncing
			if !r.l.housekeepingMu.TryLock() {
				t.Fatalf("gap %d: the log is locked during the fsync of segment %d", gap, segment)
			}
			r.l.housekeepingMu.Unlock()
			segs := *r.l.segs.Load()
			if r.l.RecoveryPoint() != segs[segment].base || r.l.hasSnapshot(segs[segment+1].base) {
				t.Errorf("gap %d: during the fsync of segment %d, the recovery point is %d, or a snapshot follows", gap, segment, r.l.RecoveryPoint())
			}
			must(t, followUntil(r.l, min(segment+3, 4), gap))
			close(done)
		}
		<-idle
		if base := r.l.active.base; r.l.RecoveryPoint() < base || !r.l.hasSnapshot(base) {
			t.Errorf("gap %d: the recovery point is %d, and the last segment begins at %d", gap, r.l.RecoveryPoint(), base)
		}
	}
}

func TestKillAfterAFollowersRollsLosesNothing(t *testing.T) {
	r := newCrashRig(1)
	r.cfg.RetentionBytes, r.cfg.SegmentBytes, r.cfg.FlushMessages = -1, 600, math.MaxInt64
	must(t, r.open(r.faulty))
	for _, gap := range []int64{0, 0, 1, 0, 1, 1, 0} {
		must(t, followUntil(r.l, r.l.Segments()+1, gap))
		after := newCrashRig(1)
		must(t, after.open(r.mem.KillClone()))
		if got, want := after.l.LogEndOffset(), r.l.LogEndOffset(); got != want {
			t.Fatalf("with %d segments, the log ends at %d, want %d", r.l.Segments(), got, want)
		}
	}
}

// Recovery would name the segment after that batch, and then take the gap in front of the segment for a loss.
func TestBatchAfterAGapIsWrittenToANamedSegment(t *testing.T) {
	r := newCrashRig(1)
	r.cfg.RetentionBytes, r.cfg.SegmentBytes, r.cfg.Preallocate = -1, 600, false
	must(t, r.open(r.faulty))
	renames := 0
	r.faulty.SetRule(func(op vfs.Op) *vfs.Fault {
		if op.Kind == vfs.OpRename && r.l.active.pendingName != "" {
			if renames++; r.l.active.size.Load() > 0 {
				t.Errorf("%s has a batch", r.l.active.pendingName)
			}
		}
		return nil
	})
	must(t, followUntil(r.l, 3, 1))
	if renames != 2 {
		t.Errorf("%d segments were named, want 2", renames)
	}
}

// Retention and compaction may come before the background loop has flushed a follower's backlog.
func TestCleanupHoldsNoLockWhileItSyncsABacklog(t *testing.T) {
	for name, cleanup := range map[string]func(*crashRig) error{
		"retention": func(r *crashRig) error {
			_, err := r.l.applyRetention(r.now)
			return err
		},
		"compaction": func(r *crashRig) error {
			r.cfg.Compact = true
			r.l.SetConfig(r.cfg)
			return (&compaction{l: r.l}).makeDurable()
		},
	} {
		r := newCrashRig(1)
		r.cfg.RetentionBytes, r.cfg.SegmentBytes, r.cfg.FlushMessages = 600, 600, math.MaxInt64
		must(t, r.open(r.faulty))
		must(t, followUntil(r.l, 4, 0))
		r.l.SetHighWatermark(r.l.LogEndOffset())
		unlocked := 0
		r.faulty.SetRule(func(op vfs.Op) *vfs.Fault {
			if op.Kind == vfs.OpSync && strings.HasSuffix(op.Name, format.LogSuffix) && r.l.housekeepingMu.TryLock() {
				r.l.housekeepingMu.Unlock()
				unlocked++
			}
			return nil
		})
		if err := cleanup(r); err != nil || unlocked != 3 {
			t.Errorf("%s has synced %d of 3 segments without the lock: %v", name, unlocked, err)
		}
	}
}

// A full directory applies retention to one log after the other, so a needless fsync delays the space of the next log.
func TestRetentionSyncsNothingIfItDeletesNothing(t *testing.T) {
	r := newCrashRig(1)
	r.cfg.RetentionBytes, r.cfg.RetentionMs, r.cfg.SegmentBytes, r.cfg.FlushMessages = -1, -1, 600, math.MaxInt64
	must(t, r.open(r.faulty))
	must(t, followUntil(r.l, 4, 0))
	r.faulty.SetRule(func(op vfs.Op) *vfs.Fault {
		if op.Kind == vfs.OpSync {
			t.Errorf("%s is synced", op.Name)
		}
		return nil
	})
	_, err := r.l.applyRetention(r.now)
	must(t, err)
}

func TestRolledSegmentIsFlushedAlthoughTheNextFileCannotBeCreated(t *testing.T) {
	r := newCrashRig(1)
	r.cfg.SegmentBytes, r.cfg.FlushMessages = 600, math.MaxInt64
	must(t, r.open(r.faulty))
	must(t, followUntil(r.l, 2, 0))
	r.cfg.SegmentBytes = r.l.tail.size // so that the log wants a spare
	r.l.SetConfig(r.cfg)
	r.faulty.SetRule(func(op vfs.Op) *vfs.Fault {
		if op.Kind == vfs.OpCreate && strings.HasSuffix(op.Name, format.NextSuffix) {
			return &vfs.Fault{Err: syscall.EMFILE}
		}
		return nil
	})
	if err := r.l.housekeep(); err == nil || r.l.RecoveryPoint() != r.l.active.base {
		t.Errorf("flushed up to %d of %d: %v", r.l.RecoveryPoint(), r.l.active.base, err)
	}
}

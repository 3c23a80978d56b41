package storage

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"syscall"
	"testing"

	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/vfs"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// outgrownLog returns a flushed log whose next clean keeps several times as much of a group of segments as a segment may hold.
func outgrownLog(t *testing.T) (*compactRig, *vfs.Mem, *vfs.Faulty) {
	t.Helper()
	r := newCompactRig(rand.New(rand.NewPCG(3, 2)).IntN)
	r.cfg.MinCleanableRatio, r.cfg.MinCompactionLagMs, r.cfg.DeleteRetentionMs = 0, 0, 5000
	r.cfg.SegmentBytes, r.opts.DedupeBufferBytes, r.segmentLimit = 1000, 1<<12, 250
	mem := vfs.NewMem()
	faulty := vfs.NewFaulty(mem, nil)
	must(t, r.openOn(faulty))
	for range 25 {
		must(t, r.append())
	}
	for id := int64(10); id < 13; id++ {
		if r.open[id] {
			must(t, r.appendMarker(id, id%2 == 0))
		}
	}
	for sealed := r.end; r.l.active.base < sealed; {
		must(t, r.appendData(-1, false))
	}
	r.m.AwaitIdle()
	must(t, r.l.Flush())
	r.l.SetHighWatermark(r.end)
	r.cfg.SegmentBytes = 1 << 20 // all sealed segments are one group
	r.l.SetConfig(r.cfg)
	return r, mem, faulty
}

// checkStart opens a copy of the disk and checks the log, also for segments that overlap and for leftovers of the clean.
func (r *compactRig) checkStart(fs vfs.FS) error {
	if err := r.openOn(fs); err != nil {
		return err
	}
	r.l.SetHighWatermark(r.end)
	files, err := fs.List(r.l.path)
	if err != nil {
		return err
	}
	end := int64(0)
	for _, f := range files {
		base, suffix, _ := format.ParseFileName(f.Name)
		if strings.HasSuffix(suffix, format.CleanedSuffix) || strings.HasSuffix(suffix, format.SwapSuffix) {
			return fmt.Errorf("%s is left", f.Name)
		}
		if suffix != format.LogSuffix {
			continue
		}
		if base < end {
			return fmt.Errorf("%s follows a segment that ends at %d", f.Name, end)
		}
		if end, err = r.l.endOfFile(r.l.path+"/"+f.Name, f.Size); err != nil {
			return err
		}
	}
	if err := r.check(); err != nil {
		return err
	}
	return r.checkProducers()
}

func TestCleanedSegmentIsSplitAtTheLimit(t *testing.T) {
	r, mem, _ := outgrownLog(t)
	if n := r.m.Clean(r.now); n != 1 {
		t.Fatalf("%d logs were cleaned: %+v", n, r.m.CleanerStats())
	}
	segs := *r.l.segs.Load()
	if len(segs) < 4 {
		t.Errorf("%d segments, want at least three cleaned ones and the active one", len(segs))
	}
	for _, s := range segs[:len(segs)-1] {
		if size := s.size.Load(); size == 0 || size > 2*r.segmentLimit { // one batch may exceed the small limit
			t.Errorf("segment %d has %d bytes", s.base, size)
		}
	}
	must(t, r.check())
	must(t, r.checkStart(mem.KillClone()))
}

// The power fails before each change of the clean, and again before each change of the start that follows a kill there.
func TestSplitSurvivesPowerCuts(t *testing.T) {
	r, mem, faulty := outgrownLog(t)
	var cuts, kills []*vfs.Mem
	cutBeforeChanges := func(disk *vfs.Mem, also func()) vfs.Rule {
		return func(op vfs.Op) *vfs.Fault {
			if op.Kind == vfs.OpRename || op.Kind == vfs.OpRemove || op.Kind == vfs.OpSyncDir || op.Kind == vfs.OpCreate {
				cuts = append(cuts, disk.CrashClone(uint64(len(cuts))), disk.CrashClone(uint64(len(cuts)+1)))
				also()
			}
			return nil
		}
	}
	faulty.SetRule(cutBeforeChanges(mem, func() { kills = append(kills, mem.KillClone()) }))
	r.m.Clean(r.now)
	faulty.SetRule(nil)
	step := testutil.Size(15, 1)
	for i := 0; i < len(kills); i += step {
		killed := kills[i]
		rule := cutBeforeChanges(killed, func() {})
		starting := vfs.NewFaulty(killed, func(op vfs.Op) *vfs.Fault {
			if !strings.HasPrefix(op.Name, "/data/"+compactPartition.String()) {
				return nil
			}
			return rule(op)
		})
		if err := r.checkStart(starting); err != nil {
			t.Fatalf("kill %d: %v", i, err)
		}
		starting.SetRule(nil)
	}
	for i := 0; i < len(cuts); i += testutil.Size(3, 1) {
		if err := r.checkStart(cuts[i]); err != nil {
			t.Fatalf("power cut %d of %d: %v", i, len(cuts), err)
		}
	}
}

func TestSplitSurvivesFailedOperations(t *testing.T) {
	for n, fired := 0, true; fired; n += testutil.Size(3, 1) {
		r, mem, faulty := outgrownLog(t)
		rule := vfs.FailNth(n, vfs.Fault{Err: syscall.ENOSPC}, vfs.OpCreate, vfs.OpRename, vfs.OpSyncDir)
		fired = false
		faulty.SetRule(func(op vfs.Op) *vfs.Fault {
			fault := rule(op)
			fired = fired || fault != nil
			return fault
		})
		r.m.Clean(r.now)
		if err := r.checkStart(mem.KillClone()); err != nil {
			t.Fatalf("operation %d: %v", n, err)
		}
	}
}

// A .cleaned file that stayed would make a start remove the .swap file of a later clean.
func TestCleanedFileThatCannotBeRemovedFailsTheDirectory(t *testing.T) {
	r, _, faulty := outgrownLog(t)
	faulty.SetRule(func(op vfs.Op) *vfs.Fault {
		if strings.HasSuffix(op.Name, format.CleanedSuffix) && (op.Kind == vfs.OpWrite || op.Kind == vfs.OpRemove) {
			return &vfs.Fault{Err: syscall.ENOSPC}
		}
		return nil
	})
	r.m.Clean(r.now)
	if r.l.Err() == nil {
		t.Error("the directory is still in use")
	}
}

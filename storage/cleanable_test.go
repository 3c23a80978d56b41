package storage

import (
	"math"
	"slices"
	"syscall"
	"testing"
	"time"

	agreed "github.com/gregor-broker/gregor/internal/compaction"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/space"
	"github.com/gregor-broker/gregor/storage/vfs"
)

func (r *rulesRig) putNow(key string, value []byte) {
	r.t.Helper()
	r.put(protocol.BatchParams{BaseTimestamp: r.now.UnixMilli()}, key, value)
}

func (r *rulesRig) hasOffset(offset int64) bool {
	return slices.Contains(offsetsFrom(r.t, batchesOf(r.t, r.l), r.l.LogStartOffset()), offset)
}

func TestPausedCompactionRemovesNoTombstone(t *testing.T) {
	r, others := newPendingRig(t)
	others.clean = math.MaxInt64
	r.putNewKeys(100, nil)
	r.wantCleans("at first", 1)
	r.now, r.cfg.MinCompactionLagMs = r.now.Add(time.Minute), math.MaxInt64
	r.restart(others)
	r.wantCleans("during the pause", 0)
	r.cfg.MinCompactionLagMs = 0
	r.restart(others)
	r.wantCleans("after the pause", 1)
}

func TestAKillAfterACleanBringsNoDeletedKeyBack(t *testing.T) {
	r, others := newPendingRig(t)
	r.putNow("deleted", []byte("v"))
	r.putNow("deleted", nil)
	r.putNewKeys(100, []byte("v"))
	must(t, r.l.SetLogStartOffset(2))
	r.wantCleans("after DeleteRecords", 1)
	if r.restart(others); r.l.LogStartOffset() != 2 {
		t.Errorf("the log begins at %d", r.l.LogStartOffset())
	}
}

func TestMaxCompactionLagHoldsWithoutFurtherRecords(t *testing.T) {
	r, others := newPendingRig(t)
	r.cfg.MaxCompactionLagMs = time.Hour.Milliseconds()
	r.restart(others)
	r.putNow("erased", []byte("v"))
	r.putNow("erased", nil)
	r.write(0)
	r.wantCleans("within the lag", 0)
	r.now = r.l.active.created.Add(2 * time.Hour)
	if r.wantCleans("after the lag", 1); r.hasOffset(0) {
		t.Error("the value is still there")
	}
}

// The leader's basis is its high watermark, which min.compaction.lag.ms keeps the cleaner from reaching for a while.
func TestCopiedRecordsCostOneClean(t *testing.T) {
	r, _ := newPendingRig(t)
	r.cfg.MinCompactionLagMs = (10 * time.Minute).Milliseconds()
	r.start(vfs.NewMem())
	r.putNewKeys(1000, []byte("v"))
	r.now = r.now.Add(time.Hour)
	r.wantCleans("at first", 1)
	basis := r.end + 100
	must(t, r.l.ChangeCompaction(func(s agreed.State) agreed.State { s.Basis.Offset = basis; return s }))
	cleans := 0
	for range 20 {
		r.putNewKeys(20, []byte("v"))
		cleans += r.m.Clean(r.now)
	}
	if clean := r.l.Compaction().Clean; cleans != 1 || clean < basis {
		t.Errorf("%d cleans have reached offset %d of %d", cleans, clean, basis)
	}
}

func TestEarlierCleansOutlastARestart(t *testing.T) {
	r := newRulesRig(t, 1)
	var cleans []int64
	for range 4 {
		r.putNewKeys(30, []byte("v"))
		r.m.Clean(r.now)
		cleans = append(cleans, r.l.Compaction().Clean)
	}
	if r.restart(onlyReplica{}); r.l.CleanBeforeLastTwo() != cleans[1] || cleans[1] == cleans[2] {
		t.Errorf("got %d after the clean offsets %v", r.l.CleanBeforeLastTwo(), cleans)
	}
}

func TestAFullFollowerCleansBeforeItHasReachedTheBasis(t *testing.T) {
	r := newRulesRig(t, 1)
	r.putNewKeys(1000, []byte("v"))
	r.m.Clean(r.now)
	must(t, r.l.ChangeCompaction(func(s agreed.State) agreed.State { s.Basis.Offset = r.end + 100; return s }))
	r.putNewKeys(1, nil)
	r.wantCleans("with room", 0)
	r.l.dir.space = space.NewDir(r.l.Dir(), space.Options{FS: &fullVolume{r.fs}, Limits: &r.m.spaceLimits, Running: &r.m.started, Now: time.Now})
	_ = space.WatchFS(&fullVolume{r.fs}, []*space.Dir{r.l.dir.space}).MkdirAll(r.l.Dir()) // fails, which makes the directory full
	if r.m.Clean(r.now); r.l.Compaction().Clean != r.end {
		t.Errorf("%+v, the log ends at %d", r.l.Compaction(), r.end)
	}
	r.wantCleans("without new records", 0)
}

// fullVolume has no space for a directory.
type fullVolume struct{ vfs.FS }

func (*fullVolume) MkdirAll(string) error { return syscall.ENOSPC }

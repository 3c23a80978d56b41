package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	agreed "github.com/gregor-broker/gregor/internal/compaction"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/cleaner"
	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/vfs"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// onlyReplica is a leader without followers.
type onlyReplica struct{}

func (onlyReplica) LowestClean() int64 { return math.MaxInt64 }

func (onlyReplica) Cleaned() {}

// rulesRig is a compactRig whose log follows the rules of internal/compaction.
type rulesRig struct {
	*compactRig
	t      *testing.T
	mem    *vfs.Mem
	faulty *vfs.Faulty
}

func newRulesRig(t *testing.T, seed uint64) *rulesRig {
	t.Helper()
	r := &rulesRig{compactRig: newCompactRig(rand.New(rand.NewPCG(seed, 4)).IntN), t: t}
	r.cfg.SegmentBytes, r.cfg.DeleteRetentionMs, r.cfg.MinCleanableRatio, r.cfg.MinCompactionLagMs = 900, 5000, 0, 0
	r.opts.DedupeBufferBytes, r.dirs = 100*cleaner.BytesPerKey, []string{"a", "b"}
	r.start(vfs.NewMem())
	return r
}

// load opens the log as a broker does before it knows the feature level.
func (r *rulesRig) load(mem *vfs.Mem) {
	r.t.Helper()
	r.mem, r.faulty = mem, vfs.NewFaulty(mem, nil)
	must(r.t, r.openOn(r.faulty))
	r.l.SetReplicas(onlyReplica{})
	r.l.SetHighWatermark(min(r.end, r.l.LogEndOffset()))
}

func (r *rulesRig) start(mem *vfs.Mem) {
	r.t.Helper()
	r.load(mem)
	must(r.t, r.l.EnableCompactionRules())
}

// write appends batches, commits them, and lets all delete horizons pass.
func (r *rulesRig) write(batches int) {
	r.t.Helper()
	for range batches {
		must(r.t, r.append())
	}
	for id := int64(10); id <= 12; id++ {
		if r.open[id] {
			must(r.t, r.appendMarker(id, r.pick(2) == 0))
		}
	}
	r.m.AwaitIdle()
	must(r.t, r.l.Flush())
	r.l.SetHighWatermark(r.end)
	r.now = r.now.Add(time.Minute)
}

// compactUntilRemoval cleans often enough to remove tombstones and markers, and returns the state.
func (r *rulesRig) compactUntilRemoval() agreed.State {
	r.t.Helper()
	for range 3 {
		r.write(20)
		r.m.Clean(r.now)
	}
	s := *r.l.Compaction()
	if s.Removal == 0 || s.Foreign != 0 {
		r.t.Fatalf("the state is %+v after three cleans", s)
	}
	return s
}

func (r *rulesRig) stateFile() string { return path.Join(r.l.path, format.CompactionFile) }

func (r *rulesRig) wantState(want agreed.State) {
	r.t.Helper()
	if got := r.l.Compaction(); got == nil || *got != want {
		r.t.Fatalf("the state is %+v, want %+v", got, want)
	}
}

// picturesDuring returns what a kill and a power cut leave before each file operation of a function, and after the last one.
func (r *rulesRig) picturesDuring(operation func()) (pictures []*vfs.Mem) {
	var mu sync.Mutex
	ops, step := 0, testutil.Size(3, 1)
	takeNow := func() { pictures = append(pictures, r.mem.KillClone(), r.mem.CrashClone(uint64(len(pictures)))) }
	take := func(op vfs.Op) *vfs.Fault {
		mu.Lock()
		defer mu.Unlock()
		if op.Kind == vfs.OpRead {
			return nil
		}
		if ops++; (ops-1)%step == 0 {
			takeNow()
		}
		return nil
	}
	r.faulty.SetRule(take)
	operation()
	r.faulty.SetRule(nil)
	mu.Lock()
	defer mu.Unlock()
	takeNow()
	return pictures
}

// batchesOf returns all batches of a log.
func batchesOf(t *testing.T, l *Log) (batches []protocol.Batch) {
	t.Helper()
	for offset := l.LogStartOffset(); offset < l.LogEndOffset(); {
		s, err := l.Read(offset, 1<<20, l.LogEndOffset(), true)
		must(t, err)
		data, err := s.AppendTo(nil)
		s.Release()
		if must(t, err); len(data) == 0 {
			break
		}
		for b, rest, err := protocol.NextBatch(data); err == nil; b, rest, err = protocol.NextBatch(rest) {
			batches, offset = append(batches, b), b.LastOffset()+1
		}
	}
	return batches
}

// checkState compares the log with what its state claims.
func (r *rulesRig) checkState() error {
	s, next := *r.l.Compaction(), int64(0)
	for _, b := range batchesOf(r.t, r.l) {
		if from, to := gapAt(b, next); from < to && to > s.Basis.Offset {
			return fmt.Errorf("the gap [%d, %d) is above the basis of %+v", from, to, s)
		}
		if next = b.LastOffset() + 1; next <= s.Clean && b.IsTransactional() && !b.IsControl() {
			return fmt.Errorf("the batch at %d is transactional in spite of %+v", b.BaseOffset(), s)
		}
	}
	got, err := r.read()
	if err != nil {
		return err
	}
	latest := map[string]compactRecord{}
	for _, rec := range r.all {
		if rec.txn == "" || r.fate[rec.txn] {
			latest[string(rec.key)] = rec
		}
	}
	for key, rec := range latest {
		if rec.offset >= s.Removal && !slices.ContainsFunc(got, func(g compactRecord) bool { return g.offset == rec.offset }) {
			return fmt.Errorf("the last record of key %s, at %d, is gone in spite of %+v", key, rec.offset, s)
		}
	}
	return r.compare(got, r.end, s.Clean)
}

func TestCompactionStateCoversACleanAtEachCrash(t *testing.T) {
	for name, earlierCleans := range map[string]int{"the first clean": 0, "a clean that removes tombstones": 2} {
		t.Run(name, func(t *testing.T) {
			r := newRulesRig(t, 1)
			for r.write(15); earlierCleans > 0; earlierCleans-- {
				r.m.Clean(r.now)
				r.write(10)
			}
			pictures := r.picturesDuring(func() { r.m.Clean(r.now) })
			after, states := *r.l.Compaction(), map[agreed.State]bool{}
			for i, picture := range pictures {
				r.start(picture)
				if err := errors.Join(r.checkState(), r.checkProducers()); err != nil {
					t.Fatalf("picture %d: %v", i, err)
				}
				states[*r.l.Compaction()] = true
			}
			if r.wantState(after); len(states) != 4 {
				t.Errorf("want the states before, during and after the clean, and with the new removal offset, got %v", states)
			}
		})
	}
}

// putStrayBack follows docs/emergencies/stray-logs.md, and reports whether there was a whole stray.
func putStrayBack(t *testing.T, mem *vfs.Mem) bool {
	t.Helper()
	files, err := mem.List("a")
	must(t, err)
	for _, f := range files {
		stray, log := path.Join("a", f.Name), path.Join("a", compactPartition.String())
		if _, err := mem.Stat(path.Join(stray, format.PartitionMetaFile)); err == nil && strings.HasSuffix(f.Name, "-stray") {
			must(t, mem.RemoveAll(log), mem.Rename(stray, log))
			return true
		}
	}
	return false
}

// Records that remain keep their state: without the basis, rule C5 would not notice that they are only a part of the log.
func TestCompactionStateOutlivesTheRecordsOfAStartOver(t *testing.T) {
	for _, keepStray := range []bool{false, true} {
		t.Run(fmt.Sprint("keepStray=", keepStray), func(t *testing.T) {
			r := newRulesRig(t, 2)
			before, wholeStrays := r.compactUntilRemoval(), 0
			offsets := offsetsOnDisk(t, r.mem, compactPartition.String())
			for i, picture := range r.picturesDuring(func() { must(t, r.l.StartOver("of a test", keepStray)) }) {
				r.start(picture.KillClone())
				if s := *r.l.Compaction(); r.l.LogEndOffset() > 0 && s != before {
					t.Fatalf("picture %d: a log that ends at %d has the state %+v, want %+v", i, r.l.LogEndOffset(), s, before)
				}
				left := slices.Concat(offsetsOnDisk(t, r.mem, compactPartition.String()), offsetsOnDisk(t, r.mem, "-stray"))
				if slices.Sort(left); keepStray && !slices.Equal(slices.Compact(left), offsets) {
					t.Fatalf("picture %d: the log and the stray have the batches %v, want %v", i, left, offsets)
				}
				if other := *r.compactRig; putStrayBack(t, picture) {
					restored := &rulesRig{compactRig: &other, t: t}
					restored.start(picture)
					restored.wantState(before)
					must(t, restored.check())
					wholeStrays++
				}
			}
			if r.wantState(agreed.State{}); r.l.LogEndOffset() != 0 || (wholeStrays > 0) != keepStray {
				t.Errorf("the log ends at %d, and %d pictures have a whole stray", r.l.LogEndOffset(), wholeStrays)
			}
		})
	}
}

// The checkpoints are those of the new copy, so they do not say that the stray's gaps are the cleaner's.
func TestWholeStrayWithGapsIsPutBack(t *testing.T) {
	for _, cleanShutdown := range []bool{false, true} {
		t.Run(fmt.Sprint("cleanShutdown=", cleanShutdown), func(t *testing.T) {
			r := newRulesRig(t, 3)
			before := r.compactUntilRemoval()
			batches := batchesOf(t, r.l)
			if !slices.ContainsFunc((*r.l.segs.Load())[1:], func(s *segment) bool {
				return !slices.ContainsFunc(batches, func(b protocol.Batch) bool { return b.LastOffset()+1 == s.base })
			}) {
				t.Fatal("no segment ends with a gap")
			}
			must(t, r.l.StartOver("of a test", true))
			appendKeyed(t, r.l, []byte("of the new copy"), []byte("v"))
			if cleanShutdown {
				must(t, r.m.Close(t.Context()))
			}
			mem := r.mem.KillClone()
			if !putStrayBack(t, mem) {
				t.Fatal("there is no whole stray")
			}
			r.start(mem)
			r.wantState(before)
			must(t, r.check(), r.checkState(), r.checkProducers())
			r.compactUntilRemoval()
			must(t, r.check(), r.checkState())
		})
	}
}

func TestDamagedCompactionStateCountsAsMissing(t *testing.T) {
	r := newRulesRig(t, 4)
	good := string(cleaner.EncodeState(r.compactUntilRemoval(), cleaner.Notes{}))
	disk, name := r.mem, r.stateFile()
	for damage, contents := range map[string]string{
		"empty":           "",
		"cut off":         good[:len(good)/2],
		"zeros":           strings.Repeat("\x00", len(good)),
		"another version": strings.Replace(good, `"version":1`, `"version":2`, 1),
		"contradictory":   string(cleaner.EncodeState(agreed.State{Clean: 1, Removal: 2}, cleaner.Notes{})),
	} {
		mem := disk.KillClone()
		put(t, mem, name, []byte(contents))
		r.start(mem)
		if _, err := mem.Stat(name); !errors.Is(err, fs.ErrNotExist) || *r.l.Compaction() != (agreed.State{Foreign: r.end}) {
			t.Errorf("%s: the state is %+v, and the file: %v", damage, r.l.Compaction(), err)
		}
		must(t, r.check())
	}
	r.m.Clean(r.now) // although the checkpoint says that there is nothing to do
	if s := r.l.Compaction(); s.Clean == 0 || s.Foreign == 0 {
		t.Errorf("after a clean the state is %+v", s)
	}
	must(t, r.checkState())
}

// dropRules makes the log one that Apache Kafka or an older release works on.
func (r *rulesRig) dropRules() {
	r.l.notes.Store(&cleaner.Notes{})
	r.l.compaction.Store(nil)
}

// An older release ignores the file, and compacts the log.
func TestCompactionStateOlderThanTheCheckpointHasForeignGaps(t *testing.T) {
	r := newRulesRig(t, 5)
	old := r.compactUntilRemoval()
	r.dropRules()
	r.write(30)
	r.m.Clean(r.now)
	must(t, r.m.Close(t.Context()))
	put(t, r.mem, r.stateFile(), cleaner.EncodeState(old, cleaner.Notes{}))
	r.start(r.mem)
	old.Foreign = r.end
	r.wantState(old)
	r.write(10)
	r.m.Clean(r.now)
	if s := r.l.Compaction(); s.Foreign <= old.Basis.Offset {
		t.Errorf("a clean has forgotten the foreign gaps above %d: %+v", old.Basis.Offset, s)
	}
	must(t, r.check(), r.checkState())
}

func TestCompactionStateMovesWithTheLog(t *testing.T) {
	r := newRulesRig(t, 6)
	before := r.compactUntilRemoval()
	mv, err := r.m.BeginMove(r.l, "b")
	must(t, err, mv.Copy(t.Context()))
	must(t, r.l.ChangeCompaction(func(s agreed.State) agreed.State { return s.NewOrigin(3) })) // after the files were copied
	before = before.NewOrigin(3)
	pictures := r.picturesDuring(func() {
		r.l, err = mv.Switch()
		must(t, err, mv.Finish())
	})
	r.wantState(before)
	if after := r.compactUntilRemoval(); after.Removal <= before.Clean {
		t.Errorf("the moved log has lost its replicas: %+v became %+v", before, after)
	}
	for _, picture := range pictures {
		r.load(picture)
		r.wantState(before)
	}
	if r.l.Dir() != "b" {
		t.Errorf("the log is in %s", r.l.Dir())
	}
}

// Without markers and transactional flags, a replay of the batches must still find each producer's sequence, and no open transaction.
func TestProducersSurviveClearedFlagsAndRemovedMarkers(t *testing.T) {
	for seed := range seedCount(40) {
		r := newRulesRig(t, seed)
		r.write(40)
		transactionsEnd := r.end
		for range 4 {
			for range 12 {
				must(t, r.appendData(-1, false))
			}
			r.write(0)
			r.m.Clean(r.now)
		}
		for _, b := range batchesOf(t, r.l) {
			if b.LastOffset() < transactionsEnd && b.IsTransactional() && b.Count() > 0 {
				t.Fatalf("seed %d: a marker or a transactional batch is left at %d", seed, b.BaseOffset())
			}
		}
		mem := r.mem.KillClone()
		files, err := mem.List(r.l.path)
		must(t, err)
		for _, f := range files {
			if strings.HasSuffix(f.Name, format.SnapshotSuffix) {
				must(t, mem.Remove(path.Join(r.l.path, f.Name)))
			}
		}
		for _, disk := range []*vfs.Mem{r.mem.KillClone(), mem} {
			r.start(disk)
			if stable := r.l.LastStableOffset(); stable != r.end {
				t.Fatalf("seed %d: a transaction is open at %d", seed, stable)
			}
			for id, next := range r.seq {
				if !slices.ContainsFunc(r.l.ActiveProducers(), func(p ProducerState) bool { return p.ProducerID == id && p.LastSequence == next-1 }) {
					t.Fatalf("seed %d: producer %d does not continue at %d: %+v", seed, id, next, r.l.ActiveProducers())
				}
			}
		}
		r.write(20)
		must(t, r.check(), r.checkState())
	}
}

// The producer snapshot of a shutdown does not say that a transaction's marker is above the high watermark. An election can still
// replace that marker by the opposite one.
func TestCleanerIgnoresUncommittedMarkersAfterARestart(t *testing.T) {
	for _, commits := range []bool{false, true} {
		t.Run(fmt.Sprint("commits=", commits), func(t *testing.T) {
			r := newRulesRig(t, 8)
			must(t, r.appendData(10, true))
			for len(*r.l.segs.Load()) < 2 {
				must(t, r.appendData(11, true))
			}
			must(t, r.appendMarker(11, true))
			highWatermark := r.end
			r.l.SetHighWatermark(highWatermark)
			must(t, r.appendMarker(10, !commits), r.m.Close(t.Context()), r.openOn(r.mem))
			r.l.SetHighWatermark(highWatermark)
			r.l.SetReplicas(onlyReplica{})
			must(t, r.l.EnableCompactionRules())
			r.m.Clean(r.now)
			must(t, r.l.TruncateTo(highWatermark), r.appendMarker(10, commits))
			if first := batchesOf(t, r.l)[0]; first.BaseOffset() != 0 || !first.IsTransactional() || first.Count() == 0 {
				t.Fatal("the cleaner has decided the transaction by a marker that was not committed")
			}
			r.compactUntilRemoval()
			must(t, r.check(), r.checkState())
		})
	}
}

func TestDeleteHorizonDoesNotOverflow(t *testing.T) {
	for name, test := range map[string]struct {
		retentionMs     int64
		negativeHorizon bool
		cleans          int // that the tombstone survives, of 4
	}{
		"the largest delete.retention.ms":                     {math.MaxInt64, false, 4},
		"a negative horizon, the largest delete.retention.ms": {math.MaxInt64, true, 4},
		"a negative horizon is set again":                     {1000, true, 1},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := compactConfig(100)
			cfg.DeleteRetentionMs = test.retentionMs
			m, l := openCompact(t, vfs.NewMem(), "/data", cfg, CleanerConfig{})
			now := stoppedClock()
			params := protocol.BatchParams{BaseTimestamp: now.UnixMilli()}
			if test.negativeHorizon {
				params.BaseTimestamp, params.DeleteHorizon = now.UnixMilli()+test.retentionMs|math.MinInt64, true
			}
			tombstone := protocol.Record{Key: []byte("deleted"), TimestampDelta: now.UnixMilli() - params.BaseTimestamp}
			_, err := l.AppendAsFollower(protocol.AppendBatch(nil, params, []protocol.Record{tombstone}), 0)
			must(t, err)
			for clean := 1; clean <= 4; clean++ {
				appendKeyed(t, l, []byte("filler"), []byte("v"))
				appendKeyed(t, l, []byte("filler"), []byte("v"))
				m.AwaitIdle()
				cleaned := m.Clean(now.Add(time.Duration(clean) * time.Hour))
				records, err := readCommitted(l, 1<<20)
				must(t, err)
				if stays := records[0].offset == 0; cleaned != 1 || stays != (clean <= test.cleans) || stays && records[0].ts != now.UnixMilli() {
					t.Fatalf("after clean %d of %d logs, the first record is %+v", clean, cleaned, records[0])
				}
			}
		})
	}
}

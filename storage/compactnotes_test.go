package storage

import (
	"fmt"
	"math"
	"slices"
	"testing"
	"time"

	agreed "github.com/gregor-broker/gregor/internal/compaction"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/logconfig"
	"github.com/gregor-broker/gregor/storage/space"
)

// otherReplicas are clean below an offset that the test sets.
type otherReplicas struct{ clean int64 }

func (o *otherReplicas) LowestClean() int64 { return o.clean }

func (*otherReplicas) Cleaned() {}

// put appends one record, which the rig's model does not learn of.
func (r *rulesRig) put(p protocol.BatchParams, key string, value []byte) {
	r.t.Helper()
	b := protocol.AppendBatch(nil, p, []protocol.Record{{Key: []byte(key), Value: value}})
	res, err := r.l.AppendAsLeader(b, AppendOptions{Version: 9, Now: r.now, LeaderEpoch: r.epoch})
	must(r.t, err)
	r.end = res.LastOffset + 1
}

// newPendingRig has the default min.cleanable.dirty.ratio, and replicas that have compacted nothing.
func newPendingRig(t *testing.T) (*rulesRig, *otherReplicas) {
	t.Helper()
	r, others := newRulesRig(t, 1), &otherReplicas{}
	r.cfg.MinCleanableRatio, r.cfg.LogAppendTime, r.cfg.MaxCompactionLagMs = 0.5, false, math.MaxInt64
	r.opts.DedupeBufferBytes = 1 << 20
	r.start(r.mem.KillClone())
	r.l.SetReplicas(others)
	return r, others
}

// putNewKeys writes records with keys that the log does not have, and lets all delete horizons pass.
func (r *rulesRig) putNewKeys(n int, value []byte) {
	r.t.Helper()
	for range n {
		r.put(protocol.BatchParams{BaseTimestamp: r.now.UnixMilli()}, fmt.Sprint("key", r.end), value)
	}
	r.write(0)
}

func (r *rulesRig) wantCleans(when string, want int) {
	r.t.Helper()
	if got := r.m.Clean(r.now); got != want {
		r.t.Fatalf("%s: %d cleans, want %d", when, got, want)
	}
}

func (r *rulesRig) restart(others Replicas) {
	r.t.Helper()
	r.start(r.mem.KillClone())
	r.l.SetReplicas(others)
}

func TestTombstonesDoNotOutgrowTheCleaner(t *testing.T) {
	t.Run("without restarts", func(t *testing.T) { streamTombstones(t, false) })
	t.Run("with restarts", func(t *testing.T) { streamTombstones(t, true) })
}

func streamTombstones(t *testing.T, restarts bool) {
	r, others := newPendingRig(t)
	var written int64
	for round := range 40 {
		r.putNewKeys(20, nil)
		if restarts {
			written += r.m.CleanerStats().RecordsRetained
			r.restart(others)
		}
		r.m.Clean(r.now)
		others.clean = r.l.Compaction().Clean
		if n := len(batchesOf(t, r.l)); n > 120 {
			t.Fatalf("round %d: the log has %d of %d tombstones", round, n, r.end)
		}
	}
	if written += r.m.CleanerStats().RecordsRetained; written > 4*r.end {
		t.Errorf("the cleaner has written %d records for %d", written, r.end)
	}
}

func TestEndOfAHoldFreesAnIdleLog(t *testing.T) {
	r, others := newPendingRig(t)
	r.putNewKeys(200, nil)
	r.wantCleans("at first", 1)
	clean := r.l.Compaction().Clean
	r.now = r.now.Add(time.Hour)
	r.wantCleans("during the hold", 0)
	others.clean = clean - 20 // the segments of replicas end at different offsets
	r.wantCleans("after the hold, within delete.retention.ms", 0)
	r.now = r.now.Add(time.Hour)
	r.l.KeepRemovalsFrom(func() int64 { return 0 })
	r.wantCleans("while the tombstones are needed", 0)
	r.l.KeepRemovalsFrom(func() int64 { return math.MaxInt64 })
	r.wantCleans("after delete.retention.ms", 1)
	if first := batchesOf(t, r.l)[0].BaseOffset(); first != others.clean || r.l.Compaction().Clean != clean {
		t.Errorf("the log begins at %d, want %d; its state is %+v", first, others.clean, r.l.Compaction())
	}
}

func TestTombstonesThatFreeLittleCauseNoClean(t *testing.T) {
	for name, test := range map[string]struct {
		values      int
		retentionMs int64
	}{"most records have values": {150, 5000}, "tombstones stay for ever": {0, math.MaxInt64}} {
		t.Run(name, func(t *testing.T) {
			r, others := newPendingRig(t)
			r.cfg.DeleteRetentionMs = test.retentionMs
			r.l.SetConfig(r.cfg)
			r.putNewKeys(100, nil)
			r.putNewKeys(test.values, []byte("v"))
			r.wantCleans("at first", 1)
			others.clean = r.end
			r.wantCleans("when all replicas have compacted", 0)
		})
	}
}

// The two tombstones share a run, and the second one must not delay the first.
func TestOverdueTombstoneCausesOneClean(t *testing.T) {
	const lag, retention = time.Minute, time.Hour
	r, others := newPendingRig(t)
	r.cfg.MaxCompactionLagMs, r.cfg.DeleteRetentionMs = lag.Milliseconds(), retention.Milliseconds()
	r.l.SetConfig(r.cfg)
	others.clean = math.MaxInt64
	r.putNewKeys(100, []byte("v"))
	var tombstones []int64
	var released []time.Time
	for _, key := range []string{"ada", "bob"} {
		tombstones = append(tombstones, r.end)
		r.put(protocol.BatchParams{BaseTimestamp: r.now.UnixMilli()}, key, nil)
		r.l.SetHighWatermark(r.end)
		r.now = r.now.Add(retention / 4)
		for range 3 { // a roll, a clean, and the release
			r.m.Clean(r.now)
		}
		released = append(released, r.now)
	}
	for i, offset := range tombstones {
		r.now = released[i].Add(retention + lag - time.Millisecond)
		r.wantCleans("before the deadline", 0)
		r.restart(others)
		r.now = r.now.Add(time.Millisecond)
		r.wantCleans("at the deadline", 1)
		r.wantCleans("after the removal", 0)
		if left := offsetsFrom(t, batchesOf(t, r.l), tombstones[0]); !slices.Equal(left, tombstones[i+1:]) {
			t.Errorf("after the deadline of offset %d, the tombstones %v are left", offset, left)
		}
	}
}

// kafka-go, aiokafka and kafka-python fail at a control batch without a record.
func TestMarkerThatStaysForItsProducerStaysWhole(t *testing.T) {
	r := newRulesRig(t, 1)
	r.put(protocol.BatchParams{BaseTimestamp: r.now.UnixMilli(), Transactional: true, Producer: &protocol.Producer{ID: 20}}, "a", []byte("v"))
	marker := protocol.ControlParams{TimestampMs: r.now.UnixMilli(), ProducerID: 20, ProducerEpoch: 1, Type: protocol.ControlCommit}
	_, err := r.l.AppendAsLeader(protocol.AppendControlBatch(nil, marker), AppendOptions{Origin: Coordinator, Now: r.now})
	must(t, err)
	for range 4 {
		r.putNewKeys(20, []byte("v"))
		r.m.Clean(r.now)
	}
	if b := batchesOf(t, r.l)[1]; !b.IsControl() || b.Count() != 1 || b.LastOffset() >= r.l.removalLimits(&r.cfg, true, r.now.UnixMilli()).RemoveBelow {
		t.Errorf("the batch at %d has %d records, want the expired marker; the notes are %+v", b.BaseOffset(), b.Count(), r.l.notes.Load())
	}
}

func TestHeldTombstonesGoAfterARestartOrAMove(t *testing.T) {
	for name, interrupt := range map[string]func(*rulesRig, Replicas){
		"restart": (*rulesRig).restart,
		"move": func(r *rulesRig, _ Replicas) {
			mv, err := r.m.BeginMove(r.l, map[string]string{"a": "b", "b": "a"}[r.l.Dir()])
			must(r.t, err, mv.Copy(r.t.Context()))
			r.l, err = mv.Switch()
			must(r.t, err, mv.Finish())
		},
	} {
		t.Run(name, func(t *testing.T) {
			r, others := newPendingRig(t)
			r.putNewKeys(200, nil)
			r.wantCleans("at first", 1)
			interrupt(r, others)
			others.clean = r.end
			r.wantCleans("after the hold", 0)
			r.now = r.now.Add(time.Duration(r.cfg.DeleteRetentionMs-1) * time.Millisecond)
			interrupt(r, others)
			r.wantCleans("within delete.retention.ms", 0)
			r.now = r.now.Add(time.Millisecond)
			r.wantCleans("after delete.retention.ms", 1)
			if left := offsetsFrom(t, batchesOf(t, r.l), 0); left[0] != r.l.Compaction().Clean {
				t.Errorf("the tombstones %v are left", left)
			}
		})
	}
}

func TestEndOfAHoldFreesAFullDisk(t *testing.T) {
	v, others := newSmallVolume(t, space.DefaultReserve), &otherReplicas{}
	cfg := logconfig.Default()
	cfg.Compact, cfg.Delete, cfg.SegmentBytes, cfg.DeleteRetentionMs, cfg.MinCleanableRatio = true, false, smallReserve, 1000, 0
	v.l.SetConfig(cfg)
	v.l.SetReplicas(others)
	must(t, v.l.EnableCompactionRules())
	for v.l.Full() == nil {
		tombstone := protocol.Record{Key: fmt.Appendf(nil, "%030000d", v.l.LogEndOffset())}
		b := protocol.AppendBatch(nil, protocol.BatchParams{BaseTimestamp: v.now.UnixMilli()}, []protocol.Record{tombstone})
		if _, err := v.l.AppendAsLeader(b, AppendOptions{Version: 9}); v.l.Full() == nil {
			must(t, err)
		}
		v.l.SetHighWatermark(v.l.LogEndOffset())
		if v.l.Compaction().Clean == 0 || v.l.Segments() < 3 {
			v.m.Clean(v.now)
		}
	}
	if v.m.Clean(v.now); v.m.CleanerStats().Uncleanable["/d"].Logs != 1 {
		t.Fatalf("the cleaner has room for a segment: %+v", v.m.Space("/d"))
	}
	others.clean = v.l.LogEndOffset()
	for range 5 {
		v.m.Clean(v.now)
		v.tick()
	}
	if err := v.l.Full(); err != nil {
		t.Errorf("%v: %+v, %+v", err, v.l.Compaction(), v.m.Space("/d"))
	}
}

// Offsets that were truncated get other tombstones, whose delete.retention.ms has not begun.
func TestTruncationTakesReleasesBack(t *testing.T) {
	r, others := newPendingRig(t)
	r.putNewKeys(200, nil)
	others.clean = r.end
	r.wantCleans("at first", 1)
	must(t, r.l.ChangeCompaction(func(s agreed.State) agreed.State { return s.Truncated(50) }))
	for range 2 {
		if got := r.l.notes.Load().ExpiredBelow(math.MaxInt64, 0); got != 50 {
			t.Errorf("tombstones below %d may go, want 50", got)
		}
		r.restart(others)
	}
}

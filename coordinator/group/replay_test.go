package group

import (
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/coordinator/group/streams"
	"github.com/gregor-broker/gregor/coordinator/runtime"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// lives has, for each kind of group, what happens to g from its first member until it is empty again. They call pause where a
// coordinator could change.
var lives = map[string]func(w *world, pause func()){
	"classic": func(w *world, pause func()) {
		m := w.form("classic")
		w.commit(m.id, m.epoch, 5)
		pause()
		m.leave()
	},
	"consumer": func(w *world, pause func()) {
		a, b := newClient("a", "t"), newClient("b")
		b.regex = new("t|u")
		settle(w, a, b)
		w.commit("a", a.epoch, 6)
		for _, id := range []string{"before", "after"} {
			w.beat(consumerJoin(id, func(r *consumerRequest) { r.InstanceID = new("i") }))
			pause()
			w.beat(&consumerRequest{MemberID: id, InstanceID: new("i"), MemberEpoch: epochLeaveStatic})
		}
		w.beat(&consumerRequest{MemberID: "b", MemberEpoch: epochLeave})
		settle(w, a)
		pause()
		w.advance(time.Minute)
	},
	"migrating": func(w *world, pause func()) {
		old := w.form("classic")
		w.beat(consumerJoin("a"))
		pause()
		w.beat(&consumerRequest{MemberID: "a", MemberEpoch: epochLeave})
		pause()
		old.leave()
	},
	"share": func(w *world, pause func()) {
		w.shareBeat("a", 0, false, "t")
		w.advance(time.Second)
		w.shareBeat("b", 0, false, "t", "u")
		pause()
		w.shareBeat("a", epochLeave, false)
		pause()
		w.advance(time.Minute)
		w.apply(w.s.DeleteShareState(w.now, w.ticket(), "g", []metadata.ID{testID("t")}))
	},
	"streams": func(w *world, pause func()) {
		a := newThread("a", "p1")
		for _, id := range []string{"before", "after"} {
			b := newThread(id, "p2")
			b.instance = new("i")
			for range 3 {
				a.mustBeat(w)
				b.mustBeat(w)
				w.advance(time.Second)
			}
			pause()
			b.stop(w, epochLeaveStatic, false)
		}
		w.commit("a", a.epoch, 7)
		a.stop(w, epochLeave, false)
		pause()
		w.advance(time.Minute)
	},
	"transactions": func(w *world, pause func()) {
		for i, commit := range []bool{true, false} {
			w.apply(w.s.TxnOffsetCommit(w.now, w.ticket(), txnCommitOf(int64(10+i))))
			pause()
			w.apply(w.s.EndTransaction(w.now, w.ticket(), runtime.Marker{Producer: runtime.Producer{ID: 9, Epoch: 2}, Commit: commit}))
		}
	},
}

// playLives plays all lives in a random order. Between two of them the group is deleted, or changes its kind if it can.
func playLives(t *testing.T, seed uint64, pause func(*world)) *world {
	r, w, names := rand.New(rand.NewPCG(seed, 0)), worldWithTopics(t), sortedKeys(lives)
	for _, i := range r.Perm(len(names)) {
		converts := w.s.classic("g") != nil && names[i] != "share" || w.s.share("g") == nil && names[i] == "classic"
		if !converts || r.IntN(4) == 0 {
			w.apply(w.s.DeleteGroup(w.now, w.ticket(), "g"))
			pause(w)
		}
		lives[names[i]](w, func() { pause(w) })
		pause(w)
	}
	return w
}

// compacted returns the log after the cleaner has removed what it may among the records from start to end. As in storage, the
// cleaner stops at an open transaction, and an aborted record replaces nothing.
func compacted(log []logged, start, end int, keepTombstones bool) []logged {
	outcome := func(i int) *runtime.Marker {
		for _, later := range log[i:] {
			if later.marker != nil && later.marker.Producer.ID == log[i].producer.ID {
				return later.marker
			}
		}
		return nil
	}
	last := map[string]int{}
	for i, r := range log[:end] {
		if r.producer != nil && outcome(i) == nil {
			end = i
			break
		}
		if r.producer == nil || outcome(i).Commit {
			last[string(r.Key)] = i + 1
		}
	}
	var out []logged
	for i, r := range log {
		if i < start || i >= end || r.marker != nil || last[string(r.Key)] == i+1 && (r.Value != nil || keepTombstones) {
			out = append(out, r)
		}
	}
	return out
}

// loadedState is what a new coordinator knows about g.
type loadedState struct {
	group     anyGroup
	committed map[topicPartition]offset
	unstable  []topicPartition
	timers    map[string]time.Time
}

func (w *world) loadFrom(log []logged) (_ loadedState, dump func() string) {
	next := &world{t: w.t, cfg: w.cfg, now: w.now, img: w.img, log: log}
	next.load()
	state := loadedState{group: next.s.groups["g"], timers: next.timers}
	if g := next.s.classic("g"); g != nil && g.isSimple() {
		state.group = nil // it has no record of its own, and nothing but its offsets
	}
	if g := next.s.streams("g"); g != nil {
		for _, holders := range g.holders {
			slices.Sort(holders)
		}
	}
	if g := next.s.offsets["g"]; g != nil {
		state.committed, state.unstable = maps.Collect(g.committed.all), inOrder(slices.Collect(maps.Keys(g.unstable)))
	}
	return state, next.dump
}

// wantSameAfterCompaction compares the whole log with what the cleaner leaves of it at each stride-th record.
func (w *world) wantSameAfterCompaction(stride int) {
	w.t.Helper()
	want, dumpWanted := w.loadFrom(w.log)
	check := func(start, end int, keepTombstones bool) {
		w.t.Helper()
		if got, dump := w.loadFrom(compacted(w.log, start, end, keepTombstones)); !reflect.DeepEqual(got, want) {
			w.t.Fatalf("records %d to %d of %d compacted, tombstones %t:\n%s%+v\nwant\n%s%+v", start, end, len(w.log), keepTombstones, dump(), got, dumpWanted(), want)
		}
	}
	for at := len(w.log); at > 0; at -= stride {
		check(0, at, true)
		// The tombstones of one deletion are in one batch, so they expire together.
		if at == len(w.log) || w.log[at-1].Value != nil || w.log[at].Value != nil {
			check(0, at, false)
		}
		check(at, len(w.log), true) // the cleaner has overtaken a coordinator that loads, or a follower
	}
}

func TestEveryCompactedLogLoadsToTheSameState(t *testing.T) {
	for seed := range uint64(testutil.Cases(1, 30)) {
		playLives(t, seed, func(w *world) { w.wantSameAfterCompaction(11) }).wantSameAfterCompaction(1)
	}
}

// The tombstones are all that is left of a member if the cleaner has run since it went.
func TestTombstonesOfUnknownGroupsAndMembersChangeNothing(t *testing.T) {
	tombstones := []runtime.Record{offsetTombstone("g", topicPartition{Topic: "t"})}
	for _, group := range []string{"g", "other"} {
		for _, kind := range []int16{typeCurrentMember, typeTargetMember, typeConsumerMember, typeRegex, typeShareCurrent, typeShareTarget, typeShareMember} {
			tombstones = append(tombstones, tombstone(kind, group, "gone"))
		}
		for _, kind := range []streams.RecordType{streams.TypeCurrent, streams.TypeTargetAssignment, streams.TypeMember} {
			tombstones = append(tombstones, streamsTombstone(kind, group, "gone"))
		}
	}
	forKinds(t, watchedKinds, func(t *testing.T, w *world, _ string, _ soleMember) {
		before := w.dump()
		w.apply(runtime.Result{Records: tombstones})
		wantEqual(t, "the group", w.dump(), before)
		wantEqual(t, "groups", len(w.s.groups), 1)
	})
}

// The records of a removal may take several appends, and the coordinator may change after the first.
func TestMemberWithoutItsCurrentAssignmentIsFenced(t *testing.T) {
	forKinds(t, []string{"consumer", "share", "streams"}, func(t *testing.T, w *world, kind string, m soleMember) {
		written := len(w.log)
		m.leave()
		w.log = w.log[:written+1]
		w.load()
		code, _ := w.bareHeartbeat(kind, "g", m.id, m.epoch)
		wantCode(t, "heartbeat", code, kerr.FencedMemberEpoch)
	})
}

func TestReplayRejectsCorruptRecordsOfEveryType(t *testing.T) {
	for i, r := range playLives(t, 0, func(*world) {}).log {
		if r.Value == nil {
			continue
		}
		for what, corrupt := range map[string]runtime.Record{
			"a key without a type":        {Key: r.Key[:1], Value: r.Value},
			"a truncated key":             {Key: r.Key[:len(r.Key)-1], Value: r.Value},
			"a tombstone's truncated key": {Key: r.Key[:len(r.Key)-1]},
			"a truncated value":           {Key: r.Key, Value: r.Value[:2]},
			"a value of a later version":  {Key: r.Key, Value: slices.Concat([]byte{0, 99}, r.Value[2:], make([]byte, 20))},
		} {
			if err := NewShard(testConfig(), nil, nil, nil).Replay(0, nil, corrupt); err == nil {
				t.Errorf("record %d of type %d is accepted with %s", i, r.Key[1], what)
			}
		}
	}
}

func TestReplaySkipsAndReportsRecordsOfALaterVersion(t *testing.T) {
	w := newWorld(t)
	_, skipped := w.s.UnknownType()
	wantEqual(t, "skipped at first", skipped, false)
	w.apply(runtime.Result{Records: []runtime.Record{{Key: []byte{0, 99}, Value: []byte{1}}}})
	kind, _ := w.s.UnknownType()
	wantEqual(t, "the skipped type", kind, 99)
}

func TestReplayRejectsAClassicGroupOfALaterVersion(t *testing.T) {
	v := kmsg.GroupMetadataValue{Version: 5}
	if err := newWorld(t).s.Replay(0, nil, runtime.Record{Key: groupKey("g"), Value: v.AppendTo(nil)}); err == nil {
		t.Error("the record is read as one of version 4")
	}
}

func TestStoredMemberWithoutARebalanceTimeoutUsesItsSessionTimeout(t *testing.T) {
	v := kmsg.GroupMetadataValue{Version: 3, Members: []kmsg.GroupMetadataValueMember{{MemberID: "a", SessionTimeoutMillis: 7000, RebalanceTimeoutMillis: -1}}}
	w := newWorld(t)
	w.apply(runtime.Result{Records: []runtime.Record{{Key: groupKey("g"), Value: v.AppendTo(nil)}}})
	wantEqual(t, "the rebalance timeout", w.s.classic("g").rebalanceTimeout(), 7*time.Second)
}

package share

import (
	"math/rand/v2"
	"reflect"
	"testing"

	"github.com/gregor-broker/gregor/coordinator/runtime"
)

// The topic is pruned and not compacted. Pruning deletes whole segments, so the log may begin at any offset up to the reported one,
// also with updates and tombstones whose snapshots are gone.
func TestEveryPrunedLogLoadsToTheSameState(t *testing.T) {
	for seed := range uint64(10) {
		r, w := rand.New(rand.NewPCG(seed, 2)), newWorld(t)
		for step := range int64(80) {
			k := Key{"g", topicID, r.Int32N(3)}
			switch st, n := w.s.states[k], r.IntN(10); {
			case st == nil:
				w.succeeds(w.s.Create(w.now, 1, k, step))
			case n == 0:
				w.succeeds(w.s.Delete(w.now, 1, k))
			case n == 1:
				w.succeeds(w.s.Reset(w.now, 1, k, st.stateEpoch, step))
			case n == 2:
				w.succeeds(w.s.Read(w.now, 1, k, st.leaderEpoch+1))
			default:
				batches := []Batch{{step + 20, step + 22, 2, 1}}
				w.succeeds(w.s.Write(w.now, 1, k, &Update{LeaderEpoch: st.leaderEpoch, StateEpoch: st.stateEpoch, Start: step, Batches: batches}))
			}
		}
		want := w.s.states
		effects := w.s.Timeout(w.now, timerPrune).Effects
		if len(effects) != 1 {
			t.Fatalf("seed %d: the effects are %v", seed, effects)
		}
		for w.start < effects[0].(Prune).Before {
			w.log, w.start = w.log[1:], w.start+1
			w.reload()
			if !reflect.DeepEqual(w.s.states, want) {
				t.Fatalf("seed %d: the log from offset %d on gives other states", seed, w.start)
			}
		}
	}
}

func TestSnapshotFollowsTheConfiguredNumberOfUpdates(t *testing.T) {
	w := newWorld(t)
	k := Key{"g", topicID, 0}
	w.succeeds(w.s.Initialize(w.now, 1, k, 1, 0))
	for i := range w.cfg.UpdatesPerSnapshot + 1 {
		w.succeeds(w.s.Write(w.now, 1, k, &Update{StateEpoch: 1}))
		if got, want := w.s.states[k].at > 0, i == w.cfg.UpdatesPerSnapshot; got != want {
			t.Errorf("after %d writes, there is a new snapshot: %t", i+1, got)
		}
	}
}

func TestOnlyOldSnapshotsOfALongLogAreWrittenAgain(t *testing.T) {
	w := newWorld(t)
	cold, busy := Key{"cold", topicID, 0}, Key{"busy", topicID, 0}
	w.succeeds(w.s.Initialize(w.now, 1, cold, 0, 0))
	w.succeeds(w.s.Initialize(w.now, 1, busy, 0, 0))
	if r := w.s.Timeout(w.now, timerPrune); len(r.Records) > 0 {
		t.Errorf("a short log gets %d snapshots", len(r.Records))
	}
	for range 2 * slack {
		w.succeeds(w.s.Write(w.now, 1, busy, &Update{}))
	}
	if r := w.s.Timeout(w.now, timerPrune); len(r.Records) != 1 || !reflect.DeepEqual(r.Records[0].Key, snapshotKey(cold)) {
		t.Errorf("a long log gets %q, want one snapshot of the cold state", r.Records)
	}
}

// Kafka does not keep the leader epoch in the snapshot of a reset.
func TestSnapshotDoesNotLowerTheLeaderEpoch(t *testing.T) {
	w := newWorld(t)
	k := Key{"g", topicID, 0}
	w.succeeds(runtime.Result{Records: []runtime.Record{snapshotRecord(k, &state{leaderEpoch: 3}), snapshotRecord(k, &state{stateEpoch: 1})}})
	if got := w.s.states[k].leaderEpoch; got != 3 {
		t.Errorf("the leader epoch is %d, want 3", got)
	}
}

func TestReplayRejectsCorruptRecords(t *testing.T) {
	k := Key{"g", topicID, 0}
	good := snapshotRecord(k, &state{})
	for name, r := range map[string]runtime.Record{
		"truncated key":      {Key: good.Key[:5], Value: good.Value},
		"truncated value":    {Key: good.Key, Value: good.Value[:5]},
		"overlapping ranges": snapshotRecord(k, &state{batches: []Batch{{First: 0, Last: 5}, {First: 5, Last: 9}}}),
	} {
		if err := newWorld(t).s.Replay(0, nil, r); err == nil {
			t.Errorf("a record with a %s is accepted", name)
		}
	}
}

func TestReplaySkipsAndReportsRecordsOfALaterVersion(t *testing.T) {
	w := newWorld(t)
	if kind, skipped := w.s.UnknownType(); skipped {
		t.Errorf("an empty shard reports the type %d", kind)
	}
	w.succeeds(runtime.Result{Records: []runtime.Record{{Key: []byte{0, 9, 1}, Value: []byte{1}}}})
	if kind, skipped := w.s.UnknownType(); !skipped || kind != 9 || len(w.s.states) > 0 {
		t.Errorf("type %d, skipped %t, %d states", kind, skipped, len(w.s.states))
	}
}

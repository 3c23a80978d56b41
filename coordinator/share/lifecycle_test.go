package share

import (
	"reflect"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/coordinator/runtime"
)

// TestStateEpochsAreNotReused: also within one second, and after the log was pruned.
func TestStateEpochsAreNotReused(t *testing.T) {
	w := newWorld(t)
	w.now = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	k, last := Key{"g", topicID, 0}, int32(0)
	begins := func(what string, r runtime.Result) {
		t.Helper()
		if _, err := w.do(r); err != nil || w.s.states[k].stateEpoch <= last {
			t.Fatalf("%s: %+v after epoch %d, %v", what, w.s.states[k], last, err)
		}
		w.refused(what+", late write", w.s.Write(w.now, 1, k, &Update{StateEpoch: last}), kerr.FencedStateEpoch)
		w.refused(what+", late reset", w.s.Reset(w.now, 1, k, last, 0), kerr.FencedStateEpoch)
		w.refused(what+", late deletion", w.s.DeleteVersion(w.now, 1, k, Version{last, w.s.version(k).Claim}), kerr.FencedStateEpoch)
		last = w.s.states[k].stateEpoch
	}
	begins("created", w.s.Create(w.now, 1, k, -1))
	begins("reset", w.s.Reset(w.now, 1, k, last, 5))
	w.do(w.s.DeleteVersion(w.now, 1, k, w.s.version(k)))
	w.reload()
	begins("created again", w.s.Create(w.now, 1, k, -1))
	w.do(w.s.DeleteVersion(w.now, 1, k, w.s.version(k)))
	w.now = w.now.Add(w.cfg.PruneInterval)
	w.do(w.s.Timeout(w.now, timerPrune))
	w.reload()
	begins("created after pruning", w.s.Create(w.now, 1, k, -1))
}

// TestLateDeletionSparesAClaimedState: the group was told that the state exists after the deletion
// had been prepared.
func TestLateDeletionSparesAClaimedState(t *testing.T) {
	k := Key{"g", topicID, 0}
	create := func(w *world) { w.do(w.s.Create(w.now, 1, k, -1)) }
	failOver := func(w *world) {
		w.reload()
		w.s.Loaded(w.now.Add(time.Millisecond))
	}
	for name, claim := range map[string]func(*world){
		"at the same coordinator": create,
		"before a failover":       func(w *world) { create(w); failOver(w) },
		"after a failover":        func(w *world) { failOver(w); create(w) },
		"by Kafka's request":      func(w *world) { w.do(w.s.Initialize(w.now, 1, k, w.s.states[k].stateEpoch, -1)) },
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.s.Loaded(w.now)
			create(w)
			prepared := w.s.version(k)
			claim(w)
			w.refused("late deletion", w.s.DeleteVersion(w.now, 1, k, prepared), kerr.FencedStateEpoch)
			if _, err := w.do(w.s.Write(w.now, 1, k, &Update{StateEpoch: prepared.StateEpoch})); err != nil {
				t.Errorf("the leader cannot write: %v", err)
			}
			if _, err := w.do(w.s.DeleteVersion(w.now, 1, k, w.s.version(k))); err != nil || w.s.states[k] != nil {
				t.Errorf("a new deletion leaves %+v: %v", w.s.states[k], err)
			}
		})
	}
}

func TestLoadLowers(t *testing.T) {
	k := Key{"g", topicID, 0}
	stored := state{stateEpoch: 7, leaderEpoch: 2, start: 100, batches: []Batch{{110, 119, 2, 1}}}
	for name, c := range map[string]struct {
		anchored         bool
		epochEnd, logEnd int64
		want             State
	}{
		"nothing lost":            {true, 120, 500, State{7, 100, stored.batches}},
		"lost within the ranges":  {true, 115, 500, State{7, 100, []Batch{{110, 114, 2, 1}}}},
		"lost below the start":    {true, 40, 500, State{7, 40, nil}},
		"a reset by Kafka":        {false, 40, 500, State{7, 100, stored.batches}},
		"such a reset, now short": {false, 40, 60, State{7, 60, nil}},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			stored.anchored = c.anchored
			w.do(runtime.Result{Records: snapshotRecords(k, &stored)})
			w.refused("ends of another epoch", w.s.Load(w.now, 1, k, 5, LogEnds{1, 0, 0}), kerr.FencedStateEpoch)
			for range 2 { // the leader repeats its request at the next coordinator
				got, err := w.do(w.s.Load(w.now, 1, k, 5, LogEnds{2, c.epochEnd, c.logEnd}))
				if err != nil || got.(*State).Start != c.want.Start || len(c.want.Batches)+len(got.(*State).Batches) > 0 && !reflect.DeepEqual(*got.(*State), c.want) {
					t.Errorf("%+v, %v", got, err)
				}
				w.reload()
			}
			w.refused("write of the old leader", w.s.Write(w.now, 1, k, &Update{LeaderEpoch: 2, StateEpoch: 7, Start: 200}), kerr.FencedLeaderEpoch)
			w.refused("write of a leader that has not loaded", w.s.Write(w.now, 1, k, &Update{LeaderEpoch: 6, StateEpoch: 7}), kerr.FencedStateEpoch)
		})
	}
}

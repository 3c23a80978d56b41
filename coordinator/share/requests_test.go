package share

import (
	"reflect"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/coordinator/runtime"
	"github.com/gregor-broker/gregor/metadata"
)

// succeeds applies a result that must not be an error, and returns its response.
func (w *world) succeeds(r runtime.Result) any {
	w.t.Helper()
	response, err := w.do(r)
	if err != nil {
		w.t.Fatal(err)
	}
	return response
}

func TestNegativePartitionIsInvalidInEveryRequest(t *testing.T) {
	w := newWorld(t)
	k := Key{"g", topicID, -1}
	for name, r := range map[string]runtime.Result{
		"Create":      w.s.Create(w.now, 1, k, 0),
		"Reset":       w.s.Reset(w.now, 1, k, 0, 0),
		"Initialize":  w.s.Initialize(w.now, 1, k, 1, 0),
		"Read":        w.s.Read(w.now, 1, k, 0),
		"Load":        w.s.Load(w.now, 1, k, 0, LogEnds{}),
		"Write":       w.s.Write(w.now, 1, k, &Update{}),
		"ReadSummary": w.s.ReadSummary(w.now, 1, k),
		"Delete":      w.s.Delete(w.now, 1, k),
	} {
		w.refused(name, r, kerr.InvalidRequest)
	}
}

func TestStatesOfADeletedTopicAreUnusableAndThenForgotten(t *testing.T) {
	w := newWorld(t)
	gone, kept := Key{"g", topicID, 0}, Key{"g", metadata.ID{9}, 0}
	w.succeeds(w.s.Initialize(w.now, 1, gone, 1, 0))
	w.img = imageWith(t, "u", kept.Topic, 1)
	w.succeeds(w.s.Initialize(w.now, 1, kept, 1, 0))
	for name, r := range map[string]runtime.Result{
		"Read":        w.s.Read(w.now, 1, gone, 1),
		"Load":        w.s.Load(w.now, 1, gone, 1, LogEnds{}),
		"Write":       w.s.Write(w.now, 1, gone, &Update{StateEpoch: 1}),
		"ReadSummary": w.s.ReadSummary(w.now, 1, gone),
	} {
		w.refused(name, r, kerr.UnknownTopicOrPartition)
	}
	for range w.s.Keys() {
		break // panics if the iterator continues with the second key
	}
	w.succeeds(w.s.ForgetTopics(w.now, 1, map[metadata.ID]bool{topicID: true}))
	w.reload()
	if got := slices.Collect(w.s.Keys()); !slices.Equal(got, []string{kept.CoordinatorKey()}) {
		t.Errorf("the shard has %v", got)
	}
}

func TestMalformedRangesAreNotWritten(t *testing.T) {
	w := newWorld(t)
	k := Key{"g", topicID, 0}
	w.succeeds(w.s.Initialize(w.now, 1, k, 1, 0))
	for name, batches := range map[string][]Batch{
		"overlapping": {{First: 5, Last: 9}, {First: 0, Last: 5}},
		"reversed":    {{First: 9, Last: 5}},
		"negative":    {{First: -1, Last: 5}},
	} {
		w.refused(name, w.s.Write(w.now, 1, k, &Update{StateEpoch: 1, Batches: batches}), kerr.InvalidRequest)
	}
}

func TestRequestsThatChangeNothingWriteNothing(t *testing.T) {
	w := newWorld(t)
	k, absent := Key{"g", topicID, 0}, Key{"g", topicID, 1}
	w.succeeds(w.s.Initialize(w.now, 1, k, 1, 10))
	w.succeeds(w.s.Read(w.now, 1, k, 3))
	for name, r := range map[string]runtime.Result{
		"a second read of the same leader": w.s.Read(w.now, 1, k, 3),
		"the deletion of a missing state":  w.s.Delete(w.now, 1, absent),
		"the creation of an existing one":  w.s.Create(w.now, 1, k, 0),
	} {
		if len(r.Records) > 0 || r.Replies[0].Err != nil {
			t.Errorf("%s: %d records, %v", name, len(r.Records), r.Replies[0].Err)
		}
	}
}

func TestSummaryOfAMissingStateHasNoStartOffset(t *testing.T) {
	w := newWorld(t)
	if got := w.succeeds(w.s.ReadSummary(w.now, 1, Key{"g", topicID, 0})).(*Summary); *got != (Summary{Start: unknown}) {
		t.Errorf("the summary is %+v", got)
	}
}

func TestResetFencesOldLeadersAfterTheLogIsPruned(t *testing.T) {
	w := newWorld(t)
	k := Key{"g", topicID, 0}
	w.succeeds(w.s.Initialize(w.now, 1, k, 1, 0))
	w.succeeds(w.s.Read(w.now, 1, k, 3))
	w.succeeds(w.s.Reset(w.now, 1, k, 1, 0))
	w.succeeds(w.s.Timeout(w.now, timerPrune))
	w.reload()
	w.refused("an older leader reads", w.s.Read(w.now, 1, k, 2), kerr.FencedLeaderEpoch)
}

func TestResetOffsetRefersToTheLogOfThePresentLeader(t *testing.T) {
	w := newWorld(t)
	k := Key{"g", topicID, 0}
	w.succeeds(w.s.Reset(w.now, 1, k, 0, 100))
	w.reload()
	if got := w.succeeds(w.s.Load(w.now, 1, k, 1, LogEnds{EpochEnd: 40, LogEnd: 500})).(*State); got.Start != 40 {
		t.Errorf("the group starts at %d, although the records from 40 on are new", got.Start)
	}
}

func TestLowerChangesOnlyStatesBeyondAKnownEnd(t *testing.T) {
	w := newWorld(t)
	ends := map[int32]int64{0: 40, 1: 100}
	for p := range int32(3) {
		w.succeeds(w.s.Create(w.now, 1, Key{"g", topicID, p}, 100))
	}
	changed := w.succeeds(w.s.Lower(w.now, 1, func(k Key) (int64, bool) {
		end, known := ends[k.Partition]
		return end, known
	}))
	if changed != 1 {
		t.Errorf("%v states are lowered, want 1", changed)
	}
	for p, want := range []int64{40, 100, 100} {
		if got := w.s.states[Key{"g", topicID, int32(p)}].start; got != want {
			t.Errorf("partition %d starts at %d, want %d", p, got, want)
		}
	}
}

func TestEqualNeighborsBecomeOneRange(t *testing.T) {
	got := combine([]Batch{{0, 4, 2, 1}, {10, 14, 2, 2}}, []Batch{{5, 9, 2, 1}}, 0)
	if want := []Batch{{0, 9, 2, 1}, {10, 14, 2, 2}}; !reflect.DeepEqual(got, want) {
		t.Errorf("the ranges are %v, want %v", got, want)
	}
}

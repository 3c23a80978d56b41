package txn

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/coordinator/runtime"
)

// missPartitions has the log ask for a survey, which is incomplete. As during a rolling upgrade, the metadata has no recovery epoch.
func (w *world) missPartitions() Survey {
	w.apply(runtime.Result{Records: []runtime.Record{{Key: recordKey(surveyDueID)}}})
	w.s.SetEpochs(3, 0)
	asked := w.s.Loaded(w.now).Effects[0].(Survey)
	w.call(func(t runtime.Ticket) runtime.Result { return w.s.Release(w.now, t, asked, false) })
	return asked
}

func TestSurveyThatOnlyTheLogAsksForProtectsEpochs(t *testing.T) {
	w := newWorld(t)
	old := w.mustInit("x")
	w.missPartitions()
	if next := w.mustInit("x"); next.id == old.id {
		t.Errorf("%v follows %v, although partitions may have any epoch", next, old)
	}
}

// New producers move on while a survey runs, so that no verdict about them would be taken.
func TestRepeatedSurveyJudgesOnlyWaitingProducers(t *testing.T) {
	w := newWorld(t)
	old := w.mustInit("x")
	w.missPartitions()
	fresh := w.mustInit("y")
	if f := w.s.Examine(nil, map[int64]int16{old.id: 5, fresh.id: 5}, true); !slices.Equal(f.Disputed, []int64{old.id}) {
		t.Errorf("disputed: %v", f.Disputed)
	}
}

func TestCompleteSurveyIsNotedOnceTheISRHasGrown(t *testing.T) {
	w := newWorld(t)
	w.mustInit("x")
	asked := w.missPartitions()
	w.s.writable = func() error { return kerr.NotEnoughReplicas }
	w.call(func(t runtime.Ticket) runtime.Result { return w.s.Release(w.now, t, asked, true) })
	w.advance(2 * surveyPause)
	w.s.writable = w.writable
	if w.advance(surveyPause); w.s.surveyDue {
		t.Error("the next leader would survey again")
	}
}

// The markers of a restored commit are those of an earlier coordinator. If they did not count, a partition's next transaction
// would be taken for this one.
func TestRestoredCommitKeepsItsCoordinatorEpochThroughCompaction(t *testing.T) {
	w := newWorld(t)
	p := w.mustInit("x")
	want(t, w.add("x", p, 0, a0), nil)
	seen := w.s.ids["x"].past()
	seen.CoordinatorEpoch = 2
	restored := w.s.Settle(w.now, 1, &Verdict{Running: true, Seen: map[int64]Past{p.id: seen}, Committed: map[int64]bool{p.id: true}})
	h := History{p.id: nil}
	h.AddWrittenIn(5, restored.Records[0].Value)
	if got := h[p.id][0]; got.State != PrepareCommit || got.CoordinatorEpoch != 2 {
		t.Errorf("%+v", got)
	}
}

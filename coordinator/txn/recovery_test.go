package txn

import (
	"testing"

	"github.com/gregor-broker/gregor/coordinator/runtime"
)

// During a rolling upgrade, the metadata may not have the epoch of the recovery.
func TestSurveyThatOnlyTheLogAsksForProtectsEpochs(t *testing.T) {
	w := newWorld(t)
	old := w.mustInit("x")
	w.apply(runtime.Result{Records: []runtime.Record{{Key: recordKey(surveyDueID)}}})
	w.s.SetEpochs(3, 0)
	asked := w.s.Loaded(w.now).Effects[0].(Survey)
	w.call(func(t runtime.Ticket) runtime.Result { return w.s.Release(w.now, t, asked, false) })
	if next := w.mustInit("x"); next.id == old.id {
		t.Errorf("%v follows %v, although partitions may have any epoch", next, old)
	}
}

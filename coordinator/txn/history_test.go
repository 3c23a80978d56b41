package txn

import (
	"reflect"
	"slices"
	"testing"
)

// exhaustEpochs has the producer of "x" commit in its last epoch. The markers are outstanding.
func (w *world) exhaustEpochs() (former, next producer) {
	w.t.Helper()
	former = w.begin("x", V2)
	former.epoch = maxEpoch - 1
	w.s.ids["x"].epoch = former.epoch
	return former, w.mustEnd("x", former, V2, true)
}

func TestCompletionUnderANewIDBelongsToTheHistoryOfTheFormerID(t *testing.T) {
	w := newWorld(t)
	former, _ := w.exhaustEpochs()
	w.completeAll()
	h := History{former.id: nil}
	h.Add(w.log[len(w.log)-1].Value)
	if past := h[former.id]; len(past) != 1 || past[0].State != PrepareCommit || past[0].Epoch != former.epoch || !past[0].Completed {
		t.Errorf("the history is %+v", past)
	}
}

func TestNextProducerIDIsKnownBeforeTheCompletion(t *testing.T) {
	w := newWorld(t)
	former, next := w.exhaustEpochs()
	wantLatest := func(id int64, epoch int16) {
		t.Helper()
		if past := w.s.Latest([]int64{id})[id]; len(past) != 1 || past[0].State != Empty || past[0].Epoch != epoch {
			t.Errorf("the history of %d is %+v, want the epoch %d", id, past, epoch)
		}
	}
	wantLatest(next.id, noEpoch)
	w.completeAll()
	wantLatest(former.id, maxEpoch)
}

func TestSearchForMarkersBeginsAtTheLastReceiptOfEachPartition(t *testing.T) {
	receipt := func(partition int32, offset int64) Receipt {
		return Receipt{LogID{Partition: partition}, Position{Offset: offset}}
	}
	past := []Past{
		{State: PrepareCommit, Completed: true, Receipts: []Receipt{receipt(0, 10), receipt(1, 10)}},
		{State: PrepareAbort, Completed: true, Receipts: []Receipt{receipt(0, 20)}},
		{State: Ongoing},
	}
	p, before := History{7: past}.LacksMarkers(7)
	if p != &past[2] || !slices.Equal(before, []Receipt{receipt(0, 20), receipt(1, 10)}) {
		t.Errorf("%+v lacks markers after %v", p, before)
	}
	if p, _ := (History{7: past[:2]}).LacksMarkers(7); p != nil {
		t.Errorf("the completed %+v lacks markers", p)
	}
}

func TestCompletedTransactionKeepsEarlierReceiptsOnlyForItsPartitions(t *testing.T) {
	w := newWorld(t)
	p := w.mustInit("x")
	w.commitIn(t, p, 10, 0, 1)
	w.commitIn(t, p, 20, 1)
	want := []Receipt{{LogID{[16]byte{'a'}, 1}, Position{1, 10}}}
	if got := w.s.Latest([]int64{p.id})[p.id][0].Earlier; !reflect.DeepEqual(got, want) {
		t.Errorf("the earlier receipts are %v, want %v", got, want)
	}
}

// The clock of the partition's leader is ahead, so the marker of the second transaction seems to follow the start of the third.
func TestMarkerOfThePreviousTransactionIsNoCommitOfTheLast(t *testing.T) {
	committed := func(ms int64) Past {
		return Past{State: PrepareCommit, UpdatedMs: ms, Partitions: []TopicPartition{a0}}
	}
	past := []Past{committed(1000), committed(2000), {State: Ongoing, UpdatedMs: 2050, Partitions: []TopicPartition{a0}}}
	trail := Trail{Partition: a0, Whole: true, Ends: []End{{Ms: 1100, Commit: true}, {Ms: 2100, Commit: true}}}
	if trail.commitsLast(past) {
		t.Error("the ongoing transaction counts as committed")
	}
}

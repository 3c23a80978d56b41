package txn

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/coordinator/runtime"
)

// missPartitions has the log ask for a recovery check, which is incomplete. As during a rolling upgrade, the metadata has no
// recovery epoch.
func (w *world) missPartitions() Survey {
	w.apply(runtime.Result{Records: []runtime.Record{{Key: recordKey(recoveryCheckDueID)}}})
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

func TestRecoverProtectsEpochsWithoutSetEpochs(t *testing.T) {
	w := newWorld(t)
	old := w.mustInit("x")
	for range 2 {
		ids := w.s.ids
		w.s = NewShard(w.cfg, w.writable)
		w.s.ids = ids
		w.s.Recover()
		asked := w.s.Loaded(w.now).Effects[0].(Survey)
		w.call(func(t runtime.Ticket) runtime.Result { return w.s.Release(w.now, t, asked, false) })
		next := w.mustInit("x")
		if next.id == old.id {
			t.Errorf("%v follows %v, although partitions may have any epoch", next, old)
		}
		old = next
	}
}

// Compaction removes a tombstone after delete.retention.ms, and a partition may be offline for longer.
func TestDueSurveyIsNotedAgain(t *testing.T) {
	w := newWorld(t)
	w.mustInit("x")
	w.missPartitions()
	notesAfter := func(d time.Duration) int {
		w.now = w.now.Add(d)
		r := w.s.Timeout(w.now, timerRecoveryCheck)
		if len(r.Effects) != 1 || len(r.Records) > 0 && !slices.Equal(r.Records[0].Key, recordKey(recoveryCheckDueID)) {
			t.Fatalf("%+v", r)
		}
		return len(r.Records)
	}
	if first, second := notesAfter(time.Hour), notesAfter(recoveryCheckPause); first != 1 || second != 0 {
		t.Errorf("%d records after an hour, and %d right afterwards", first, second)
	}
	w.s.writable = func() error { return kerr.NotEnoughReplicas }
	if notesAfter(time.Hour) > 0 {
		t.Error("a record is written although the ISR is too small")
	}
}

// New producers move on while a recovery check runs, so that no verdict about them would be taken.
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
	w.advance(2 * recoveryCheckPause)
	w.s.writable = w.writable
	if w.advance(recoveryCheckPause); w.s.recoveryCheckDue {
		t.Error("the next leader would survey again")
	}
}

// A verdict has restored a commit of version 1 and fenced its producer. Open records may also be those of a later transaction.
func TestLatePartitionCommitsOnlyWithProof(t *testing.T) {
	open := Open{Partition: a0, ProducerID: 7, Epoch: 1, FirstOffset: 50}
	marker := func(offset int64) End {
		return End{Epoch: 1, At: Position{Offset: offset}, Began: Position{Offset: offset}}
	}
	for name, c := range map[string]struct {
		ends                             []End
		receiptsMissing, history, commit bool
	}{
		"the previous transaction has the last marker": {ends: []End{marker(9)}, commit: true},
		"the previous epoch has the last marker":       {ends: []End{{At: Position{Offset: 20}}}, commit: true},
		"only the history has the receipt":             {ends: []End{marker(9)}, receiptsMissing: true, history: true, commit: true},
		"receipts are missing":                         {ends: []End{marker(9)}, receiptsMissing: true},
		"a later marker follows":                       {ends: []End{marker(9), marker(30)}},
		"no marker is in reach":                        {},
	} {
		e := Evidence{Open: []Open{open}, Epochs: map[int64]int16{7: 1}, Trails: []Trail{{Partition: a0, ProducerID: 7, Ends: c.ends}}, History: History{7: {
			{Epoch: 1, State: Empty, Completed: true},
			{Epoch: 1, State: PrepareCommit, Earlier: []Receipt{{open.Log(), Position{Offset: 10}}}, AllEarlier: !c.receiptsMissing},
			{Epoch: maxEpoch, State: PrepareAbort, Completed: true},
		}}}
		if past := e.History[7]; c.history {
			past[0].State, past[0].Receipts = PrepareCommit, past[1].Earlier
		} else {
			e.History.shortenTo(2, e.Open)
		}
		if got := e.Repair().Endings; len(got) != 1 || got[0].Commit != c.commit {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

// Partition a1 shows the commit. The coordinator has no receipt for a0, which has a marker before its open records.
func TestMarkerThatCannotBePlacedIsNoProof(t *testing.T) {
	commit := End{Ms: 101, Epoch: 1, Commit: true, Began: Position{Offset: 20}, At: Position{Offset: 21}}
	e := Evidence{
		Open: []Open{{Partition: a0, ProducerID: 7, Epoch: 1, FirstOffset: 50}}, Epochs: map[int64]int16{7: 1},
		Trails: []Trail{{Partition: a0, ProducerID: 7, Whole: true, Ends: []End{commit}}, {Partition: a1, ProducerID: 7, Whole: true, Ends: []End{commit}}},
		History: History{7: {
			{Epoch: 1, State: PrepareCommit, Completed: true, Receipts: []Receipt{{LogID{Partition: 1}, Position{Offset: 10}}}},
			{Epoch: 1, State: Ongoing, StartMs: 100, Partitions: []TopicPartition{a0, a1}},
		}},
	}
	if r := e.Repair(); !r.Verdict.Committed[7] || len(r.Endings) != 1 || r.Endings[0].Commit {
		t.Errorf("%+v", r)
	}
}

// The search has not come to the marker's records, which are those of the previous transaction.
func TestRepairedMarkerEndsNoLaterTransaction(t *testing.T) {
	at := Position{LeaderEpoch: 1, Offset: 9}
	e := Evidence{
		Open: []Open{{Partition: a0, ProducerID: 7, LeaderEpoch: 1, FirstOffset: 50}}, Epochs: map[int64]int16{7: 0},
		Trails:  []Trail{{Partition: a0, ProducerID: 7, Ends: []End{{Commit: true, Began: at, At: at}}}},
		History: History{7: {{State: Ongoing, Partitions: []TopicPartition{a0}, Earlier: []Receipt{{End: Position{Offset: 10}}}, AllEarlier: true}}},
	}
	if r := e.Repair(); len(r.Verdict.Seen) > 0 || len(r.Current) != 1 {
		t.Errorf("%+v", r)
	}
}

// A leader that the recovery check did not reach doubts nothing, so a marker would end whichever transaction is open there.
func TestMarkersOfVersion1WaitForUnreachedLeaders(t *testing.T) {
	w := newWorld(t)
	p := w.mustInit("x")
	want(t, w.add("x", p, 0, a0), nil)
	_, err := w.end("x", p, 0, false)
	want(t, err, nil)
	w.takeEffects()
	w.s.Recover()
	asked := w.s.Loaded(w.now).Effects[0].(Survey)
	for i, markers := range []int{0, 0, 1, 0} {
		asked.Unreached = i < 2
		w.call(func(t runtime.Ticket) runtime.Result { return w.s.Release(w.now, t, asked, false) })
		if got := w.takeEffects(); len(got) != markers {
			t.Errorf("after survey %d: %+v", i+1, got)
		}
	}
}

func TestTimeoutBeginsAgainWhenAProducerMustWait(t *testing.T) {
	w := newWorld(t)
	want(t, w.add("x", w.mustInit("x"), 0, a0), nil)
	timeout := time.Duration(w.s.ids["x"].timeoutMs) * time.Millisecond
	w.advance(timeout / 2)
	w.missPartitions()
	if tx := w.s.ids["x"]; tx.timedOut(w.now.Add(timeout)) || !tx.timedOut(w.now.Add(timeout+time.Second)) {
		t.Errorf("the timeout counts from %v before the wait", w.now.Sub(tx.began))
	}
}

func TestProducerEndsNoTransactionUntilTheSurveyIsComplete(t *testing.T) {
	for _, version := range []int16{0, V2} {
		w := newWorld(t)
		p := w.begin("x", version)
		asked := w.missPartitions()
		_, err := w.end("x", p, version, true)
		want(t, err, kerr.CoordinatorLoadInProgress)
		w.call(func(t runtime.Ticket) runtime.Result { return w.s.Release(w.now, t, asked, true) })
		w.mustEnd("x", p, version, true)
	}
}

func TestProducerIDThatARecoveryReplacedIsFenced(t *testing.T) {
	w := newWorld(t)
	old := w.mustInit("x")
	w.missPartitions()
	w.mustInit("x")
	want(t, w.add("x", old, 0, a0), kerr.ProducerFenced)
}

func TestIncompleteSurveyIsRepeated(t *testing.T) {
	w := newWorld(t)
	w.mustInit("x")
	w.missPartitions()
	if got := w.timers[timerRecoveryCheck]; !got.Equal(w.now.Add(recoveryCheckPause)) {
		t.Errorf("the next survey is at %v, and now is %v", got, w.now)
	}
}

func TestSurveyWaitsUntilItCanBeNoted(t *testing.T) {
	w := newWorld(t)
	w.mustInit("x")
	w.s.Recover()
	w.refused = kerr.NotEnoughReplicas
	if r := w.s.Loaded(w.now); len(r.Records)+len(r.Effects) > 0 || len(r.Timers) != 1 {
		t.Errorf("with a small ISR: %+v", r)
	}
	w.refused = nil
	if r := w.s.Timeout(w.now, timerHeld); len(r.Records) != 1 || len(r.Effects) != 1 {
		t.Errorf("once the ISR has grown: %+v", r)
	}
}

func FuzzRecoveryEpoch(f *testing.F) {
	f.Add([]byte{0, 0, 1, 2})
	f.Add([]byte{0xff, 0, 0, 0})
	f.Add([]byte{1})
	f.Fuzz(func(t *testing.T, field []byte) {
		var tags kmsg.Tags
		tags.Set(recoveryEpochTag, field)
		var tx transaction
		tx.readRecoveryEpoch(&tags)
		if again, err := parse("x", tx.record(1).Value); err != nil || tx.recoveryEpoch < 0 || again.recoveryEpoch != tx.recoveryEpoch {
			t.Errorf("%d became %+v: %v", tx.recoveryEpoch, again, err)
		}
	})
}

package txn

import (
	"slices"
	"testing"

	"github.com/gregor-broker/gregor/coordinator/runtime"
)

func TestVerdictEndsTransactionsAndFencesLostEpochs(t *testing.T) {
	const fenced = "CompleteAbort 1001/32767"
	for name, c := range map[string]struct {
		version                     int16
		decided, committed, running bool
		// movedOn says that the verdict is about an earlier transaction. highest is the producer's epoch in the partitions.
		movedOn bool
		highest int16
		want    string
	}{
		"ongoing":                                {want: fenced},
		"committed elsewhere":                    {committed: true, want: "CompleteCommit 1001/0"},
		"committed elsewhere with version 2":     {version: V2, committed: true, highest: 1, want: "CompleteCommit 1001/1"},
		"committed, and a later epoch":           {committed: true, highest: 3, want: fenced},
		"decided":                                {decided: true, want: "CompleteCommit 1001/0"},
		"running, ongoing":                       {running: true, want: "PrepareAbort 1001/32767"},
		"running, committed elsewhere":           {running: true, version: V2, committed: true, highest: 1, want: "CompleteCommit 1001/1"},
		"running, committed, and a later epoch":  {running: true, version: V2, committed: true, highest: 3, want: fenced},
		"running, the producer has moved on":     {running: true, movedOn: true, want: "Ongoing 1001/0"},
		"running, moved on, below a later epoch": {running: true, movedOn: true, highest: 3, want: "PrepareAbort 1001/32767"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			p := w.begin("x", c.version)
			if c.decided {
				w.mustEnd("x", p, c.version, true)
			}
			seen := w.s.ids["x"].past()
			if c.movedOn {
				seen.StartMs--
			}
			w.apply(w.s.Settle(w.now, 0, &Verdict{
				Running: c.running, Seen: map[int64]Past{p.id: seen},
				Committed: map[int64]bool{p.id: c.committed}, Epochs: map[int64]int16{p.id: c.highest},
			}))
			w.want("x", c.want)
		})
	}
}

func TestOnlyThePresentCoordinatorConfirmsAnUnknownProducer(t *testing.T) {
	w := newWorld(t)
	p := w.begin("x", V2)
	judge := func(id int64) runtime.Result {
		return w.s.Settle(w.now, 1, &Verdict{Running: true, Unknown: map[int64]bool{id: true}})
	}
	want(t, judge(p.id).Refused, errKnown)
	if r := judge(p.id + 1); r.Refused != nil || len(r.Records) != 1 {
		t.Errorf("%d records and %v, want the one record that a deposed coordinator cannot commit", len(r.Records), r.Refused)
	}
}

func TestOpenRecordsOfAnUnknownProducerWaitForAllShards(t *testing.T) {
	e := Evidence{Open: []Open{{Partition: a0, ProducerID: 7}}, Epochs: map[int64]int16{7: 0}}
	r := e.Repair()
	if some, all := r.Allowed(nil, false), r.Allowed(nil, true); len(some) != 0 || len(all) != 1 || all[0].Commit {
		t.Errorf("after some shards %+v, after all %+v", some, all)
	}
}

func TestExamineSaysNothingAboutProducersThatWereNotObserved(t *testing.T) {
	w := newWorld(t)
	observed := w.begin("x", V2)
	w.begin("y", V2)
	if f := w.s.Examine(nil, map[int64]int16{observed.id: 0}, false); !slices.Equal(f.Known, []int64{observed.id}) {
		t.Errorf("known: %v", f.Known)
	}
}

func TestOnlyACommitOfVersion1HasTheEpochOfItsRecords(t *testing.T) {
	for m, oldest := range map[runtime.Marker]int16{
		{Commit: true}: 5, {Commit: false}: 4, {Commit: true, Version: V2}: 4, {Commit: false, Version: V2}: 4,
	} {
		m.Producer.Epoch = 5
		if got := OldestEnded(m); got != oldest {
			t.Errorf("%+v ends the epoch %d, want %d", m, got, oldest)
		}
	}
}

func TestRepairWritesTheMarkerEpochOfTheCoordinator(t *testing.T) {
	open := Open{Partition: a0, ProducerID: 7, Epoch: 4}
	e := Evidence{
		Open: []Open{open}, Epochs: map[int64]int16{7: 4},
		History: History{7: {{Epoch: 4, Bumps: true, State: PrepareCommit, Completed: true}}},
	}
	if got := e.Repair().Endings; !slices.Equal(got, []Ending{{Open: open, Commit: true, MarkerEpoch: 5}}) {
		t.Errorf("the endings are %+v", got)
	}
}

// The coordinator has lost the commit of the epoch's first transaction, which has version 1.
func TestRestoredCommitFencesOnlyIfAMarkerIsMissing(t *testing.T) {
	trail := func(tp TopicPartition) Trail {
		return Trail{Partition: tp, ProducerID: 7, Whole: true, Ends: []End{{Ms: 101, Commit: true, At: Position{Offset: 1}}}}
	}
	for fenced, trails := range map[bool][]Trail{true: {trail(a0)}, false: {trail(a0), trail(a1)}} {
		e := Evidence{
			Epochs: map[int64]int16{7: 0}, Trails: trails,
			History: History{7: {{State: Ongoing, StartMs: 100, Partitions: []TopicPartition{a0, a1}, AllEarlier: true}}},
		}
		if v := e.Repair().Verdict; !v.Committed[7] || v.Fenced[7] != fenced {
			t.Errorf("with %d of 2 markers: %+v", len(trails), v)
		}
	}
}

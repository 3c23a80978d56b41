package metadata_test

import (
	"errors"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/metadata"
)

// move asks for a move of the balancer, or without replicas for its cancellation.
func (s *script) move(epochsBehind int32, replicas ...int32) error {
	results, plans := metadata.MoveReplicas(s.img, s.env, []metadata.Move{{
		PartitionID: metadata.PartitionID{Topic: s.img.Topic("t").ID}, PartitionEpoch: s.part().PartitionEpoch - epochsBehind, Replicas: replicas, Reason: "drain",
	}})
	s.carryOut(plans...)
	return results[0].Err
}

func TestTheBalancerChangesOnlyItsOwnMoves(t *testing.T) {
	s := threeBrokers(t, "2")
	s.start(4, "", 0)
	s.settle()
	expect := func(what string, got, want error) {
		t.Helper()
		if !errors.Is(got, want) {
			t.Errorf("%s: %v, want %v", what, got, want)
		}
	}
	expect("an old decision", s.move(1, 1, 2, 4), kerr.InvalidUpdateVersion)
	expect("fewer replicas", s.move(0, 1, 2), kerr.InvalidReplicaAssignment)
	expect("a broker twice", s.move(0, 1, 2, 2), kerr.InvalidReplicaAssignment)
	expect("an unknown broker", s.move(0, 1, 2, 9), kerr.InvalidReplicaAssignment)
	expect("a move", s.move(0, 1, 2, 4), nil)
	expect("a second move", s.move(0, 1, 3, 4), kerr.ReassignmentInProgress)

	_, plans := metadata.Reassign(s.img, s.env, []metadata.Reassignment{{Topic: "t", Replicas: []int32{1, 2, 4}}}, false)
	s.carryOut(plans...)
	expect("cancelling an operator's reassignment", s.move(0), kerr.ReassignmentInProgress)

	s.commit(metadata.Bury(s.img, 3))
	s.settle()
	s.alterISRTo(1, 2, 4)
	if p := s.part(); p.Reassigning() || p.Vacated != nil {
		t.Errorf("an operator's reassignment makes no log obsolete: %+v", p)
	}
}

func TestAMoveRecordsTheBrokersThatMissedIt(t *testing.T) {
	s := threeBrokers(t, "2")
	s.start(4, "", 0)
	s.commit(metadata.Bury(s.img, 3))
	s.settle()
	if err := s.move(0, 1, 2, 4); err != nil || s.part().MoveReason != "drain" {
		t.Fatal(err, s.part())
	}
	if s.alterISRTo(1, 2, 4); !slices.Equal(s.part().Vacated, []int32{3}) || s.part().MoveReason != "" {
		t.Fatalf("%+v", s.part())
	}
	s.start(3, "", 0)
	s.settle()
	if err := s.move(0, 1, 2, 3); err != nil || s.part().Vacated != nil {
		t.Fatalf("a broker that is a replica again has no obsolete log: %v, %+v", err, s.part())
	}
}

func (s *script) alterISRTo(ids ...int32) {
	s.t.Helper()
	r, plans := s.alterISR(s.part().Leader, s.change(ids...))
	if r.Err != nil {
		s.t.Fatal(r.Err)
	}
	s.carryOut(plans...)
}

// A replica that missed an election by log comparison may have the only copy of committed records.
func TestAMoveMakesNoBypassedLogObsolete(t *testing.T) {
	for name, tc := range map[string]struct {
		rejoins bool
		vacated []int32
	}{"it stays away": {false, nil}, "it has been in the ISR again": {true, []int32{1}}} {
		t.Run(name, func(t *testing.T) {
			d := newDay(t, "1")
			d.boot(4)
			d.kill(2, 3, 1)
			d.boot(2, 3)
			_, plans := metadata.ElectLeaders(d.img, d.env, metadata.UncleanElection, nil)
			d.carryOut(plans...)
			if d.alterISRTo(2, 3); tc.rejoins {
				d.boot(1)
				d.alterISRTo(1, 2, 3)
				d.kill(1)
			}
			if err := d.move(0, 4, 2, 3); err != nil {
				t.Fatal(err)
			}
			if d.alterISRTo(2, 3, 4); d.part().Reassigning() || !slices.Equal(d.part().Vacated, tc.vacated) {
				t.Errorf("%+v", d.part())
			}
		})
	}
}

func TestAnElectionThatCompletesAMoveMakesNoLogObsolete(t *testing.T) {
	d := newDay(t, "1")
	d.reassign(1)
	if err := d.move(0, 2); err != nil {
		t.Fatal(err)
	}
	d.kill(1)
	d.ends[2] = metadata.LogEnd{Offset: 100}
	_, plans := metadata.ElectLeaders(d.img, d.env, metadata.UncleanElection, nil)
	if d.carryOut(plans...); !slices.Equal(d.part().Replicas, []int32{2}) || d.part().Vacated != nil {
		t.Errorf("broker 1 has the only copy of 400 records: %+v", d.part())
	}
}

func TestAnOperatorWhoEndsAMoveMakesNoLogObsolete(t *testing.T) {
	d := newDay(t, "2")
	d.boot(4)
	d.kill(3)
	if err := d.move(0, 1, 2, 4); err != nil {
		t.Fatal(err)
	}
	if d.reassign(1, 2); d.part().Reassigning() || d.part().Vacated != nil {
		t.Errorf("nothing has rebuilt the replica of broker 3: %+v", d.part())
	}
}

// Neither the move nor its cancellation can end while the replica that stays is down.
func TestAMoveThatWaitsForALostReplicaTakesANewTarget(t *testing.T) {
	for _, cancelled := range []bool{false, true} {
		d := newDay(t, "2")
		d.boot(4)
		d.reassign(2, 1)
		if err := d.move(0, 2, 3); err != nil {
			t.Fatal(err)
		}
		d.kill(2)
		if d.alterISRTo(1, 3); cancelled {
			if err := d.move(0); err != nil {
				t.Fatal(err)
			}
		}
		if d.part().AwaitsHandover(2) || !d.part().Reassigning() {
			t.Fatalf("the move does not wait: %+v", d.part())
		}
		if err := d.move(0, 4, 3); err != nil {
			t.Fatalf("cancelled: %v: %v", cancelled, err)
		}
		d.alterISRTo(1, 3, 4)
		d.handOver()
		d.expectReplicas(4, 3)
	}
}

func TestACancelledMoveRestoresTheOrderOfTheReplicas(t *testing.T) {
	for who, cancel := range map[string]func(*day){
		"the balancer": func(d *day) {
			if err := d.move(0); err != nil {
				t.Error(err)
			}
		},
		"an operator": func(d *day) {
			_, plans := metadata.Reassign(d.img, d.env, []metadata.Reassignment{{Topic: "t"}}, false)
			d.carryOut(plans...)
		},
	} {
		d := newDay(t, "2")
		d.boot(4)
		if err := d.move(0, 3, 4, 2); err != nil {
			t.Fatal(err)
		}
		if cancel(d); !slices.Equal(d.part().Replicas, []int32{1, 2, 3}) || d.part().MovedFrom != nil {
			t.Errorf("%s: %+v", who, d.part())
		}
	}
}

func TestNewPartitionsDoNotCountTheReplicasOfAMove(t *testing.T) {
	d := newDay(t, "2")
	d.boot(4)
	if err := d.move(0, 4, 2, 3); err != nil {
		t.Fatal(err)
	}
	plan := metadata.CreatePartitions(d.img, d.env, []metadata.NewPartitions{{Topic: "t", Count: 2}}, false)[0].Plan
	d.commit(append(plan.Stage, plan.Commit...))
	if p := d.img.Topic("t").Partitions[1]; len(p.Replicas) != 3 {
		t.Errorf("%+v", p)
	}
}

func TestAFullLeaderHandsOverToAReplicaThatIsBeingMoved(t *testing.T) {
	for want, target := range map[int32][]int32{2: {1, 4, 5}, 3: {1, 4, 3}} {
		d := newDay(t, "2")
		d.boot(4, 5)
		if err := d.move(0, target...); err != nil {
			t.Fatal(err)
		}
		d.report(1, metadata.DegradedReplicas{All: metadata.DiskFull})
		if d.handOver(); d.part().Leader != want {
			t.Errorf("%+v", d.part())
		}
	}
}

func TestACancellationEndsPartialCopiesAndKeepsSpares(t *testing.T) {
	for _, tc := range []struct {
		minISR      string
		keepsSpares bool
		isr, want   []int32
	}{
		{"1", true, []int32{1, 4}, []int32{1, 4, 3}},
		{"2", true, []int32{1, 5}, []int32{1, 2, 5}},
		{"1", true, []int32{1, 2, 4}, []int32{1, 4, 2}},
		{"1", true, []int32{1, 2, 3, 4}, []int32{1, 2, 3}},
		{"1", true, []int32{1}, []int32{1, 2, 3}},
		{"2", false, []int32{1, 4}, []int32{1, 2, 3, 4}},
		{"3", true, []int32{1, 4}, []int32{1, 4, 3, 2}}, // 2 is eligible
	} {
		d := newDay(t, tc.minISR)
		d.boot(4, 5)
		if err := d.move(0, 1, 4, 5); err != nil {
			t.Fatal(err)
		}
		d.alterISRTo(tc.isr...)
		_, plans := metadata.MoveReplicas(d.img, d.env, []metadata.Move{{
			PartitionID: metadata.PartitionID{Topic: d.img.Topic("t").ID}, PartitionEpoch: d.part().PartitionEpoch, KeepsSpares: tc.keepsSpares,
		}})
		if d.carryOut(plans...); !slices.Equal(d.part().Replicas, tc.want) || d.part().Reassigning() != (len(tc.want) > 3) {
			t.Errorf("%+v: %+v", tc, d.part())
		}
	}
}

func TestARestoreTakesAnObsoleteLogOnlyIfNoNewerLogTakesPart(t *testing.T) {
	d := newDay(t, "2")
	d.boot(4)
	d.kill(1) // a backup of a stopped cluster has empty ISRs
	known := d.img.Topic("t").ID
	for _, tc := range []struct {
		topic   metadata.ID
		brokers []int32 // the first has the log
		want    bool
	}{
		{known, []int32{4, 1}, false},
		{known, []int32{4}, true},
		{known, []int32{1, 2, 3, 4}, false},
		{known, []int32{1, 4}, true},
		{metadata.ID{}, []int32{4, 1, 2, 3}, false},
		{metadata.ID{}, []int32{4, 1}, true},
	} {
		if (metadata.Restore{Brokers: tc.brokers}).NeedsObsoleteLog(d.img, metadata.PartitionID{Topic: tc.topic}, tc.brokers[0]) != tc.want {
			t.Errorf("%+v", tc)
		}
	}
}

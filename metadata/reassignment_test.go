package metadata_test

import (
	"slices"
	"testing"

	"github.com/gregor-broker/gregor/metadata"
)

// reassign begins a reassignment of t-0, or cancels it if there is no target.
func (d *day) reassign(target ...int32) {
	d.t.Helper()
	results, plans := metadata.Reassign(d.img, d.env, []metadata.Reassignment{{Topic: "t", Replicas: target}}, true)
	if results[0].Err != nil {
		d.t.Fatal(results)
	}
	d.carryOut(plans...)
	d.settle()
}

// handOver is the leader's request to complete a reassignment, and then its successor's.
func (d *day) handOver() {
	ch := d.change(d.part().ISR...)
	ch.Drained, ch.Synced = true, true
	_, plans := d.alterISR(d.part().Leader, ch)
	d.carryOut(plans...)
	d.reportSync()
}

func (d *day) reportSync() {
	ch := d.change(d.part().ISR...)
	ch.Synced = true
	_, plans := d.alterISR(d.part().Leader, ch)
	d.carryOut(plans...)
}

func (d *day) expectReplicas(want ...int32) {
	d.t.Helper()
	if p := d.part(); p.Reassigning() || !slices.Equal(p.Replicas, want) {
		d.t.Fatalf("%+v, want the replicas %v", p, want)
	}
}

// The controller repeats a request after a failover or a lost response, and so do clients.
func TestRepeatedCancellationRemovesTheAddedReplicas(t *testing.T) {
	d := newDay(t, "1")
	d.reassign(1)
	d.reassign(2, 3)
	d.mustAlter(1, 1, 2)
	_, plans := metadata.ElectLeaders(d.img, d.env, metadata.PreferredElection, nil)
	d.carryOut(plans...)
	d.handOver()
	d.expect("leader 2 ISR [1 2] ELR [] last known []")
	d.reassign()
	d.reassign()
	d.handOver()
	d.expectReplicas(1)
}

func TestChangedReassignmentKeepsTheOriginalReplicas(t *testing.T) {
	d := newDay(t, "2")
	d.reassign(1)
	d.reassign(2)
	d.reassign(3)
	if required := d.part().RequiredISR(2); required != 1 {
		t.Errorf("acks=all needs an ISR of %d, and the partition has one replica with records: %+v", required, d.part())
	}
	d.reassign()
	d.expectReplicas(1)

	d.reassign(2)
	d.reassign(3)
	d.mustAlter(1, 1, 3)
	d.handOver()
	d.expectReplicas(3)
}

// A broker cannot tell a lost disk from one that is not mounted.
func TestAddedReplicaDoesNotReplaceAMissingLog(t *testing.T) {
	for name, remedy := range map[string]func(*day) (leader int32){
		"the disk is mounted again": func(d *day) int32 {
			d.kill(1)
			d.ends[1] = metadata.LogEnd{Offset: 500}
			d.boot(1)
			return 1
		},
		"the operator elects uncleanly": func(d *day) int32 {
			_, plans := metadata.ElectLeaders(d.img, d.env, metadata.UncleanElection, nil)
			d.carryOut(plans...)
			return 2
		},
		"the operator unregisters the broker": func(d *day) int32 {
			d.kill(1)
			d.unregister(1)
			return 2
		},
	} {
		t.Run(name, func(t *testing.T) {
			d := newDay(t, "1")
			d.reassign(1)
			d.reassign(2)
			d.kill(1)
			d.ends[1], d.ends[2] = metadata.LostLog, metadata.LogEnd{Epoch: -1}
			process := newTestID(2000)
			d.commit(metadata.Register(d.img, metadata.Registration{ID: 1, Incarnation: process}))
			d.commit([]metadata.Change{metadata.Live(d.img, 1, metadata.Liveness{
				Incarnation: process, Ready: true, Serves: []metadata.FeatureRange{{Name: metadata.ElectionFeature, Max: 1}},
				Offline: metadata.Replicas{newTestID(99): {0}},
			}, 0)})
			d.settle()
			d.expect("leader -1 ISR [] ELR [] last known []")
			if want := remedy(d); d.part().Leader != want {
				t.Errorf("%+v, want leader %d", d.part(), want)
			}
		})
	}
}

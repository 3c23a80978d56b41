package metadata_test

import (
	"flag"
	"fmt"
	"slices"
	"testing"

	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// mayHappen are the events of a scenario besides writes, fetches and changes of the ISR.
type mayHappen uint16

const (
	mayStop mayHappen = 1 << iota
	mayKill
	mayCutPower
	mayEmpty
	mayRestore // a snapshot from an earlier run of the broker
	mayUnregister
	mayStall
	mayExpire
	mayLoseDirectory    // one of several log directories is replaced, so that the stamp stays valid
	mayOutdateDirectory // one of several log directories has an old stamp: the one of the log, or another one
	mayRestoreMetadata
	mayChangeMinISR
	mayRestoreHot // a snapshot from the last run, with a tail that was truncated since
	mayDegrade    // maintenance and stalled disks; also giving the partition back to its preferred leader
	mayTier       // leaders copy committed records to the bucket, and records expire on disk only when they are there
	mayOutrankELR
	// mayFail are all failures of brokers and disks that the promise covers.
	mayFail = mayLoseDirectory - 1
)

type scenario struct {
	name            string
	replicas, moved []int32 // moved is the target of a reassignment, which may be cancelled
	minISR, records int
	crashes         uint8 // how many stops and kills in all; 0 for any number
	may             mayHappen
	strict          bool // promises the same for records that a later leader committed
	syncs           bool // leaders commit only what they have synced, so no power cut may take a committed record. Otherwise write.caching is on
	without         mutation
	want            string // the search ends at the first finding that begins so; "": there is none
}

// mutation switches single parts of the rules off, mostly by giving the controller wrong facts.
type mutation struct {
	stamp, asking, rankedFirst, rankedWait, timeout, forgetting, lastEpoch, caughtUp, drain, tierFirst, tierEpoch bool
	// laterStamps gives all replicas the lowest stamp of their broker, as a controller of version 0.4.0 does.
	laterStamps bool
	// formerLeaders forgets a leader as soon as it is replaced.
	formerLeaders bool
	// waitOfLastLeader lets a last leader that returns with a current stamp, and had no former leaders, stop waiting after the timeout.
	waitOfLastLeader bool
}

func check(t *testing.T, scenarios ...scenario) {
	for _, sc := range scenarios {
		t.Run(sc.name, func(t *testing.T) {
			count, finding, trace := search(sc)
			if (finding == "") != (sc.want == "") {
				t.Errorf("%d states: found %q, want %q\n%s", count, finding, sc.want, trace)
			} else {
				t.Logf("%d states: %s\n%s", count, finding, trace)
			}
		})
	}
}

var r1, r2, r3 = []int32{1}, []int32{1, 2}, []int32{1, 2, 3}

var largeModel = flag.Bool("large-model", false, "search the large state spaces too; `make model` sets this")

// TestModel finds no state that breaks the promise.
func TestModel(t *testing.T) {
	t.Parallel()
	const disks = mayKill | mayCutPower | mayEmpty | mayRestore
	scenarios := []scenario{
		{name: "replaced", replicas: r3, records: 2, crashes: 2, may: mayKill | mayEmpty | mayUnregister},
		{name: "snapshot", replicas: r3, records: 2, crashes: 2, may: mayKill | mayRestore},
		{name: "stall", replicas: r2, records: 2, may: mayStall},
		{name: "move", replicas: r1, moved: []int32{2}, records: 2, crashes: 1, may: mayKill | mayStall},
		{name: "expiry", replicas: r2, records: 2, may: mayStop | mayKill | mayExpire},
		{name: "tiered", replicas: r2, records: 2, may: mayKill | mayCutPower | mayExpire | mayTier},
		{name: "unregistered", replicas: r2, records: 2, may: mayKill | mayCutPower | mayUnregister},
		{name: "directory", replicas: r2, records: 2, may: mayKill | mayCutPower | mayLoseDirectory},
		{name: "outdated-directory", replicas: r2, records: 2, may: mayStop | mayKill | mayCutPower | mayOutdateDirectory},
		{name: "restored-metadata", replicas: r2, records: 2, may: mayKill | mayCutPower | mayRestoreMetadata},
		{name: "changed-minimum", replicas: r2, records: 2, may: mayStop | mayKill | mayStall | mayChangeMinISR},
		{name: "degraded", replicas: r2, records: 2, crashes: 1, may: mayKill | mayDegrade},
		{name: "degraded-rf3", replicas: r3, records: 1, may: mayDegrade},
		{name: "durable", replicas: r2, records: 2, syncs: true, may: mayStop | mayKill | mayCutPower},
		{name: "durable-rf3", replicas: r3, records: 1, syncs: true, crashes: 3, may: mayKill | mayCutPower},
		{name: "durable-replaced", replicas: r3, records: 1, syncs: true, crashes: 3, may: mayKill | mayCutPower | mayEmpty},
		{name: "acks-one", replicas: r2, records: 2, may: mayStop | mayKill | mayStall | mayEmpty | mayOutrankELR},
		{name: "durable-acks-one", replicas: r3, records: 1, syncs: true, crashes: 3, may: mayStop | mayKill | mayCutPower | mayOutrankELR},
		{name: "durable-move", replicas: r1, moved: []int32{2}, records: 2, syncs: true, may: mayKill | mayCutPower},
	}
	if !testutil.Full() && !*largeModel {
		quick := []string{"stall", "move", "expiry", "degraded", "durable", "acks-one"}
		scenarios = slices.DeleteFunc(scenarios, func(sc scenario) bool { return !slices.Contains(quick, sc.name) })
	}
	if *largeModel {
		const all = mayFail &^ mayExpire
		scenarios = append(scenarios, []scenario{
			{name: "rf3", replicas: r3, records: 2, may: all &^ mayUnregister},
			{name: "rf3-3crashes", replicas: r3, records: 2, crashes: 3, may: all | mayLoseDirectory | mayRestoreMetadata},
			{name: "rf3-directories", replicas: r3, records: 2, crashes: 3, may: disks | mayStop | mayLoseDirectory | mayOutdateDirectory},
			{name: "rf3-3records", replicas: r3, records: 3, crashes: 2, may: all},
			{name: "rf3-changed-minimum", replicas: r3, records: 2, crashes: 3, may: disks | mayStop | mayStall | mayChangeMinISR},
			{name: "rf2-3records", replicas: r2, records: 3, may: mayFail},
			{name: "rf2-everything", replicas: r2, records: 2, may: mayRestoreHot - 1},
			{name: "degraded-rf2-disks", replicas: r2, records: 2, may: disks | mayStop | mayStall | mayDegrade},
			{name: "degraded-rf3-kill", replicas: r3, records: 1, crashes: 1, may: mayKill | mayCutPower | mayDegrade},
			{name: "degraded-move", replicas: r2, moved: []int32{3, 2}, records: 2, may: mayDegrade},
			{name: "durable-rf3-2records", replicas: r3, records: 2, syncs: true, crashes: 3, may: mayKill | mayCutPower},
			{name: "durable-move-12-to-32", replicas: r2, moved: []int32{3, 2}, records: 1, syncs: true, may: mayKill | mayCutPower | mayStall},
			{name: "move-1-to-2", replicas: r1, moved: []int32{2}, records: 2, may: mayFail},
			{name: "move-12-to-32", replicas: r2, moved: []int32{3, 2}, records: 2, crashes: 2, may: all},
			{name: "move-123-to-23", replicas: r3, moved: []int32{2, 3}, records: 2, crashes: 2, may: all},
		}...)
	}
	for _, sc := range scenarios {
		for _, minISR := range []int{1, 2} {
			if minISR == 2 && sc.may&mayChangeMinISR != 0 {
				continue // the search reaches both values
			}
			if minISR == 2 && sc.may&(mayCutPower|mayExpire) != 0 && !testutil.Full() && !*largeModel {
				continue // the largest of the quick searches
			}
			one := sc
			one.name, one.minISR = fmt.Sprint(sc.name, "-min", minISR), minISR
			check(t, one)
		}
	}
}

// TestModelWithout shows that each part of the rules is needed, and that the judge can see that.
func TestModelWithout(t *testing.T) {
	t.Parallel()
	for _, sc := range []scenario{
		{name: "stamp", without: mutation{stamp: true}, minISR: 1, may: mayKill | mayRestore, want: "lost"},
		{name: "stamp-of-a-directory", without: mutation{stamp: true}, minISR: 1, may: mayKill | mayOutdateDirectory, want: "lost"},
		{name: "later-stamps", without: mutation{laterStamps: true}, minISR: 1, may: mayStop | mayOutdateDirectory, want: "demoted"},
		{name: "asking", without: mutation{asking: true}, minISR: 1, may: mayKill | mayCutPower, want: "lost"},
		{name: "ranked-first", without: mutation{rankedFirst: true}, minISR: 1, may: mayKill, want: "lost"},
		{name: "ranked-wait", without: mutation{rankedWait: true}, minISR: 2, may: mayKill | mayCutPower, want: "not awaited"},
		{name: "timeout", without: mutation{timeout: true}, minISR: 1, may: mayKill | mayCutPower, want: "not awaited"},
		{name: "forgetting", without: mutation{forgetting: true}, minISR: 2, may: mayKill | mayUnregister, want: "no leader"},
		{name: "last-epoch", without: mutation{lastEpoch: true}, minISR: 1, may: mayKill | mayExpire, want: "offsets"},
		{name: "caught-up", without: mutation{caughtUp: true}, minISR: 2, may: mayStall, want: "flaps"},
		{name: "tier-first", without: mutation{tierFirst: true}, minISR: 1, may: mayKill | mayCutPower | mayTier, want: "restarted"},
		{name: "tier-epoch", without: mutation{tierEpoch: true}, minISR: 1, may: mayKill | mayCutPower | mayTier, want: "bucket"},
		{name: "former-leaders", without: mutation{formerLeaders: true}, minISR: 1, syncs: true, may: mayKill | mayCutPower, want: "not durable"},
		{name: "former-leaders-in-a-move", without: mutation{formerLeaders: true}, minISR: 2, moved: []int32{2, 3}, syncs: true, crashes: 2, may: mayKill | mayCutPower, want: "not durable"},
		{name: "wait-of-the-last-leader", without: mutation{waitOfLastLeader: true}, minISR: 2, syncs: true, crashes: 3, may: mayKill | mayCutPower | mayEmpty, want: "not awaited"},
		{name: "drain", without: mutation{drain: true}, minISR: 1, moved: []int32{2, 3}, want: "acks=1"},
		{name: "drain-for-maintenance", without: mutation{drain: true}, minISR: 1, may: mayDegrade, want: "acks=1"},
	} {
		if sc.crashes > 1 && !testutil.Full() {
			continue // the largest searches
		}
		sc.replicas, sc.records = r3, 2
		if sc.without.lastEpoch {
			sc.replicas, sc.records = r2, 3
		}
		check(t, sc)
	}
}

// TestModelLimits shows the two limits that docs/reference/limits.md names.
func TestModelLimits(t *testing.T) {
	t.Parallel()
	check(t,
		scenario{name: "committed-by-a-later-leader", replicas: r3, records: 2, strict: true, minISR: 1, may: mayKill | mayEmpty, want: "lost"},
		scenario{name: "snapshot-of-a-running-broker", replicas: r3, records: 2, minISR: 1, may: mayKill | mayStall | mayRestoreHot, want: "lost"})
}

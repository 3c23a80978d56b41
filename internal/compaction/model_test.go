package compaction

import (
	"flag"
	"fmt"
	"testing"

	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// The model is an exhaustive search through the histories of one small compacted partition. It calls this package's functions for
// each decision, and has its own version of the logs, of the cleaner and of Fetch. doc.go says what it leaves out.

var largeModel = flag.Bool("large-model", false, "search the large scenarios of the model too")

var (
	onlyPuts     = []batch{putA}
	oneKey       = []batch{putA, deleteA}
	twoKeys      = []batch{putA, putB, deleteA}
	transactions = []batch{putA, txnPutA, commitMarker, abortMarker}
	allBatches   = []batch{putA, putB, deleteA, txnPutA, txnDeleteA, commitMarker, abortMarker}
)

func (s scenario) with(more freedom) scenario {
	s.may |= more
	return s
}

func expect(t *testing.T, r rules, s scenario, want finding) {
	t.Helper()
	res := newModel(r, s).search()
	if res.finding != want {
		t.Errorf("%d states, found %q, want %q%s", res.states, res.finding, want, res.trace)
	} else {
		t.Logf("%d states %s%s", res.states, res.finding, res.trace)
	}
}

// TestModel finds no state that breaks the promise. In a calm scenario, it also finds no start-over.
func TestModel(t *testing.T) {
	t.Parallel()
	const (
		calm  = mayElect | mayRestart
		late  = mayElect | mayDelay | mayLeadStale
		rough = mayElect | mayEndHold
		mixed = mayElect | mayBeginLegacy | mayLowerFeature
	)
	scenarios := []scenario{
		{name: "calm", replicas: 3, writes: oneKey, offsets: 2, epochs: 1, may: calm},
		{name: "calm-transactions", replicas: 2, writes: transactions, offsets: 3, epochs: 1, may: calm},
		{name: "late", replicas: 2, writes: oneKey, offsets: 2, epochs: 1, may: late | calm},
		{name: "rough-transactions", replicas: 2, writes: transactions, offsets: 3, epochs: 1, may: rough},
		{name: "loss", replicas: 2, writes: allBatches, offsets: 2, epochs: 1, uncleanElections: 1, may: rough | mayLose},
		{name: "lost-state", replicas: 2, writes: allBatches, offsets: 2, epochs: 1, may: mayElect | mayLoseState},
		{name: "mixed", replicas: 2, writes: oneKey, offsets: 2, epochs: 1, may: mixed},
	}
	if testutil.Full() || *largeModel {
		scenarios = append(scenarios, []scenario{
			{name: "calm", replicas: 2, writes: twoKeys, offsets: 3, epochs: 1, may: mayElect},
			{name: "calm-epochs", replicas: 3, writes: onlyPuts, offsets: 2, epochs: 3, may: mayElect | mayUseEpochZero},
			{name: "rough", replicas: 3, writes: oneKey, offsets: 2, epochs: 1, uncleanElections: 1, may: rough},
			{name: "calm", replicas: 3, writes: oneKey, offsets: 3, epochs: 1, may: calm},
			{name: "calm-transactions", replicas: 3, writes: transactions, offsets: 3, epochs: 1, may: mayElect},
			{name: "in-flight", replicas: 3, writes: oneKey, offsets: 2, epochs: 1, may: mayElect | mayDelay},
			{name: "stale-leader", replicas: 3, writes: oneKey, offsets: 2, epochs: 1, may: mayElect | mayLeadStale},
			{name: "loss", replicas: 2, writes: twoKeys, offsets: 3, epochs: 1, uncleanElections: 1, may: rough | mayLose},
			{name: "lost-state", replicas: 2, writes: oneKey, offsets: 3, epochs: 1, may: rough | mayLose | mayLoseState},
			{name: "upgrade-in-flight", replicas: 2, writes: allBatches, offsets: 2, epochs: 1, may: mayElect | mayDelay | mayBeginLegacy},
			{name: "mixed", replicas: 2, writes: oneKey, offsets: 3, epochs: 1, may: mixed},
		}...)
	}
	if *largeModel {
		scenarios = append(scenarios, []scenario{
			{name: "calm-two-keys", replicas: 3, writes: twoKeys, offsets: 3, epochs: 1, may: mayElect},
			{name: "calm-epochs", replicas: 3, writes: onlyPuts, offsets: 3, epochs: 3, may: mayElect | mayUseEpochZero},
			{name: "late", replicas: 3, writes: oneKey, offsets: 2, epochs: 1, may: late},
			{name: "late", replicas: 2, writes: allBatches, offsets: 3, epochs: 1, may: late | calm},
			{name: "in-flight", replicas: 3, writes: onlyPuts, offsets: 3, epochs: 1, may: mayElect | mayDelay},
			{name: "rough", replicas: 3, writes: oneKey, offsets: 3, epochs: 1, uncleanElections: 1, may: rough},
			{name: "rough-transactions", replicas: 3, writes: transactions, offsets: 3, epochs: 1, uncleanElections: 1, may: rough},
			{name: "rough-transactions", replicas: 2, writes: transactions, offsets: 5, epochs: 1, uncleanElections: 1, may: rough},
			{name: "rough-epochs", replicas: 2, writes: oneKey, offsets: 3, epochs: 2, uncleanElections: 2, may: rough | mayLose | mayUseEpochZero},
			{name: "lost-state", replicas: 3, writes: oneKey, offsets: 3, epochs: 1, may: rough | mayLoseState},
			{name: "mixed", replicas: 3, writes: oneKey, offsets: 2, epochs: 1, may: mixed},
			{name: "mixed-late", replicas: 2, writes: oneKey, offsets: 2, epochs: 1, may: mixed | late},
			{name: "mixed-transactions", replicas: 2, writes: transactions, offsets: 3, epochs: 1, may: mixed},
			{name: "late-rough", replicas: 2, writes: oneKey, offsets: 2, epochs: 2, uncleanElections: 1, may: late | rough},
			{name: "upgrade-transactions", replicas: 2, writes: transactions, offsets: 4, epochs: 1, may: mayElect | mayBeginLegacy},
		}...)
	}
	for _, s := range scenarios {
		t.Run(fmt.Sprintf("%s-%dx%d", s.name, s.replicas, s.offsets), func(t *testing.T) { expect(t, product, s, none) })
	}
}

// The basis is the only evidence that a log was compacted in favor of records that an unclean election has lost. So the promise
// does not cover an unclean election together with a lost state.
func TestModelLimit(t *testing.T) {
	t.Parallel()
	expect(t, product, scenario{replicas: 2, writes: onlyPuts, offsets: 2, epochs: 1, uncleanElections: 1, may: mayElect | mayLoseState}, missingKey)
}

// The hold ends: when the absent replica has returned and compacted its log, tombstones and markers go everywhere.
func TestModelHoldEnds(t *testing.T) {
	m := newModel(product, scenario{replicas: 3})
	c := m.initial()
	leader := &c.replicas[0]
	for offset, b := range []batch{putB, txnPutA, commitMarker, deleteA, putB} {
		leader.append(uint8(offset), b, c.epoch)
	}
	c.history = leader.log
	fetch := func(i int) {
		lowest, _ := m.lowestCleans(&c, leader)
		if found := m.fetchAtOnce(&c, i, lowest); found != none {
			t.Fatal(found)
		}
	}
	fetch(2) // C is away after one record
	for returned, want := range []string{"[()' _' COMMIT' a=null' b']", "[()' _' _' _' b']"} {
		running := 2 + returned
		for range 4 {
			for i := range running {
				for fetches := 0; i > 0 && fetches <= maxOffsets; fetches++ {
					fetch(i)
				}
				lowest, _ := m.lowestCleans(&c, &c.replicas[i])
				m.clean(&c, &c.replicas[i], cleanJob{upTo: maxOffsets, done: maxOffsets, expired: true, lowestClean: lowest})
			}
		}
		for i, r := range c.replicas[:running] {
			if got := r.describe(); got != want {
				t.Errorf("with %d running replicas, %c has %s, want %s", running, 'A'+i, got, want)
			}
		}
	}
}

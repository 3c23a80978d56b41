package balancer

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/balance"
)

// createPlaced makes a topic with six partitions that the controller places. factor may be -1.
func (w *world) createPlaced(name string, factor int16, configs map[string]*string) {
	w.change(func() {
		d := metadata.CreateTopics(w.img, w.env, []metadata.NewTopic{{Name: name, ID: w.newID(), Partitions: 6, ReplicationFactor: factor, Configs: configs}})[0]
		if d.Result.Err != nil {
			w.t.Fatal(d.Result)
		}
		w.carryOut(d.Plan)
	})
}

func (w *world) expectFactor(topic string, want int) {
	w.t.Helper()
	for n, p := range w.Image().Topic(topic).Partitions {
		if len(p.Replicas) != want || p.Reassigning() {
			w.t.Fatalf("%s-%d should have %d replicas: %+v, %+v", topic, n, want, p, w.status())
		}
	}
}

func TestDefaultTopicsGrowWithTheCluster(t *testing.T) {
	inWorld(t, 1, balance.ModeHeal, func(t *testing.T, w *world) {
		w.createPlaced("default", -1, nil)
		w.createPlaced("explicit", 1, nil)
		w.pass(moveTime)
		w.start(2)
		w.pass(4 * time.Minute) // less than balancer.settle.ms
		w.expectFactor("default", 1)
		w.pass(moveTime)
		w.expectFactor("default", 2)
		w.start(3)
		w.start(4)
		w.pass(moveTime)
		w.expectFactor("default", 3)
		w.expectFactor("explicit", 1)
	})
}

func TestAClusterThatIsStartingCompletesAtOnce(t *testing.T) {
	inWorld(t, 1, balance.ModeFull, func(t *testing.T, w *world) {
		w.change(func() { w.size = 0 })
		w.createPlaced("t", -1, nil)
		w.pass(time.Second)
		w.start(2)
		w.start(3)
		w.pass(15 * time.Second)
		w.expectFactor("t", 3)
	})
}

func TestCompletionFollowsTheMode(t *testing.T) {
	inWorld(t, 1, balance.ModeOff, func(t *testing.T, w *world) {
		w.createPlaced("t", -1, nil)
		w.createPlaced(metadata.OffsetsTopic, 1, nil)
		w.start(2)
		w.start(3)
		w.pass(time.Hour)
		w.expectFactor("t", 1)
		w.expectFactor(metadata.OffsetsTopic, 3)

		w.set(0, modeKey, balance.ModeHeal)
		if w.pass(10*time.Second) == 0 {
			t.Fatalf("nothing is copied: %+v", w.status())
		}
		w.set(0, modeKey, balance.ModeOff)
		w.pass(time.Hour)
		w.expectFactor("t", 1)
	})
}

func TestCompletionKeepsToTheDiskLimits(t *testing.T) {
	inWorld(t, 1, balance.ModeHeal, func(t *testing.T, w *world) {
		w.createPlaced("t", -1, nil)
		w.createPlaced(metadata.OffsetsTopic, 1, nil)
		w.change(func() { w.capacity[2], w.machine(2).foreign = 100*gib, 81*gib })
		w.start(2)
		w.pass(moveTime)
		w.expectFactor("t", 1)
		w.expectFactor(metadata.OffsetsTopic, 2) // it may pass the high mark, as a drain may
		if s := w.status(); !slices.ContainsFunc(s.Obstacles, func(o balance.Obstacle) bool { return o.Topic == "t" && o.Kind == balance.TooLittleRoom }) {
			t.Errorf("%+v", s)
		}
	})
}

func TestCompletionSpreadsAcrossRacks(t *testing.T) {
	inWorld(t, 0, balance.ModeHeal, func(t *testing.T, w *world) {
		for i, rack := range []string{"a", "a", "b", "b", "c"} {
			w.alter(int32(i+1), func(m *machine) { m.rack = rack })
			if w.start(int32(i + 1)); i == 0 {
				w.createPlaced("t", -1, nil)
			}
		}
		w.pass(moveTime)
		w.expectFactor("t", 3)
		for _, p := range w.Image().Topic("t").Partitions {
			if slices.Contains(p.Replicas, 2) || !slices.Contains(p.Replicas, 5) {
				t.Errorf("%v is not in three racks", p.Replicas)
			}
		}
	})
}

func TestAChosenFactorIsNotCompleted(t *testing.T) {
	for _, before := range []int{1, 3} { // the command changes nothing else, or it removes a replica
		inWorld(t, before, balance.ModeFull, func(t *testing.T, w *world) {
			w.createPlaced("t", -1, nil)
			chosen := min(before, 2)
			change, err := w.balancers[101].ChangeFactor(t.Context(), balance.FactorRequest{Topics: []string{"t"}, Replicas: chosen, AllowRemoval: true})
			if err != nil || !change.Accepted {
				t.Fatal(change, err)
			}
			w.start(4)
			w.start(5)
			w.pass(time.Hour)
			w.expectFactor("t", chosen)
		})
	}
}

func TestInternalTopicsGrowOnlyToBrokersThatServeTheSameClients(t *testing.T) {
	for difference, odd := range oddFiles {
		inWorld(t, 2, balance.ModeOff, func(t *testing.T, w *world) {
			w.createPlaced(metadata.OffsetsTopic, 2, nil)
			w.pass(time.Minute)
			w.alter(3, odd)
			w.start(3)
			w.pass(moveTime)
			want := 2
			if strings.HasPrefix(difference, "retention.ms") {
				want = 3
			}
			w.expectFactor(metadata.OffsetsTopic, want)
		})
	}
}

func TestMinISROfInternalTopicsFollowsTheirReplicas(t *testing.T) {
	const factorKey, minKey = "transaction.state.log.replication.factor", "transaction.state.log.min.isr"
	type state struct {
		factor int
		minISR string
	}
	for name, c := range map[string]struct {
		file               map[string]int
		withTwo, withThree state
	}{
		"unset":            {nil, state{2, ""}, state{3, "2"}},
		"explicit minimum": {map[string]int{minKey: 2}, state{2, "2"}, state{3, "2"}},
		"explicit three":   {map[string]int{factorKey: 3}, state{1, "2"}, state{3, "2"}},
		"explicit two":     {map[string]int{factorKey: 2}, state{2, ""}, state{2, ""}},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, 0, balance.ModeOff, func(t *testing.T, w *world) {
				w.set(0, minISRKey, "1")
				for i, want := range []state{{1, "2"}, c.withTwo, c.withThree} {
					w.alter(int32(i+1), func(m *machine) { m.file = c.file })
					if w.start(int32(i + 1)); i == 0 {
						w.createPlaced(metadata.TransactionsTopic, 1, map[string]*string{minISRKey: new("2")})
					}
					w.pass(moveTime)
					w.expectFactor(metadata.TransactionsTopic, want.factor)
					if got := w.Image().Topic(metadata.TransactionsTopic).Configs[minISRKey]; got != want.minISR {
						t.Errorf("with %d brokers, min.insync.replicas is %q, want %q", i+1, got, want.minISR)
					}
				}
			})
		})
	}
}

// A node can lose the controller's role in the middle of a step.
func TestOnlyTheControllerFitsAMinISR(t *testing.T) {
	inWorld(t, 3, balance.ModeOff, func(t *testing.T, w *world) {
		w.set(0, minISRKey, "1")
		w.pass(time.Second)
		w.stopControllers()
		w.createPlaced(metadata.TransactionsTopic, 3, nil)
		other := w.balancers[101]
		other.observe()
		other.fitMinISRs(t.Context())
		if configs := w.Image().Topic(metadata.TransactionsTopic).Configs; len(configs) > 0 {
			t.Error(configs)
		}
	})
}

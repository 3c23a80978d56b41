package balancer

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/balance"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

var defaultTopics = []string{metadata.OffsetsTopic, metadata.TransactionsTopic, "t"}

// withDefaultTopics plays in a world whose topics have a replica on each broker, though nobody has asked for that.
func withDefaultTopics(t *testing.T, brokers int, play func(*testing.T, *world)) {
	inWorld(t, brokers, balance.ModeHeal, func(t *testing.T, w *world) {
		w.set(0, minISRKey, "1")
		w.createPlaced("t", -1, nil)
		w.createPlaced(metadata.OffsetsTopic, int16(brokers), nil)
		w.createPlaced(metadata.TransactionsTopic, int16(brokers), nil)
		w.pass(moveTime)
		play(t, w)
	})
}

func (w *world) expectDefaultFactors(want int) {
	w.t.Helper()
	for _, topic := range defaultTopics {
		w.expectFactor(topic, want)
	}
}

// checkAndDrain returns what the check said before, and drains the brokers regardless.
func (w *world) checkAndDrain(brokers ...int32) *balance.DrainCheck {
	w.t.Helper()
	check, err := w.balancers[101].CheckDrain(w.t.Context(), brokers)
	if err != nil {
		w.t.Fatal(err)
	}
	for _, id := range brokers {
		w.set(int(id), metadata.BrokerModeKey, string(metadata.ModeDrain))
	}
	return check
}

func TestDefaultFactorsShrinkWithADrainAndGrowAgain(t *testing.T) {
	testutil.OnlyInFull(t, "simulates a long time or much data")
	for name, c := range map[string]struct {
		brokers, want         int
		added, down, draining []int32
	}{
		"two to one":       {brokers: 2, draining: []int32{1}, want: 1},
		"three to two":     {brokers: 3, draining: []int32{1}, want: 2},
		"three to one":     {brokers: 3, draining: []int32{1, 2}, want: 1},
		"a dead broker":    {brokers: 3, down: []int32{1}, draining: []int32{1}, want: 2},
		"three to one new": {brokers: 3, added: []int32{4}, draining: []int32{1, 2, 3}, want: 1},
	} {
		t.Run(name, func(t *testing.T) {
			withDefaultTopics(t, c.brokers, func(t *testing.T, w *world) {
				for _, id := range c.added {
					w.start(id)
				}
				for _, id := range c.down {
					w.stop(id)
				}
				w.pass(time.Minute)
				if check := w.checkAndDrain(c.draining...); !check.Possible || check.Shrinking != 3 || !slices.Equal(check.ShrinkingTopics, defaultTopics) {
					t.Fatalf("%+v", check)
				}
				w.pass(time.Hour)
				w.expectDefaultFactors(c.want)
				if n := w.Image().ReplicaCount(1); n > 0 || w.Image().Topic(metadata.TransactionsTopic).Configs[minISRKey] != "" {
					t.Errorf("%d replicas are left, and the transactions have %v", n, w.Image().Topic(metadata.TransactionsTopic).Configs)
				}
				w.start(5)
				w.start(6)
				w.pass(time.Hour)
				w.expectDefaultFactors(3)
				if got := w.Image().Topic(metadata.TransactionsTopic).Configs[minISRKey]; got != "2" {
					t.Errorf("min.insync.replicas is %q", got)
				}
			})
		})
	}
}

func TestOnlyADrainLowersADefaultFactor(t *testing.T) {
	withDefaultTopics(t, 3, func(t *testing.T, w *world) {
		w.set(2, metadata.BrokerModeKey, string(metadata.ModeMaintenance))
		w.stop(3)
		w.pass(healTime)
		w.expectDefaultFactors(3)

		w.start(3)
		w.start(4)
		w.stop(4) // it could take the replicas when it is back
		w.pass(time.Minute)
		if check := w.checkAndDrain(1); check.Possible || check.Shrinking > 0 {
			t.Errorf("%+v", check)
		}
		w.pass(moveTime)
		w.expectDefaultFactors(3)
	})
}

func TestADrainDropsNoReplicaWhileAnotherIsOutOfSync(t *testing.T) {
	withDefaultTopics(t, 3, func(t *testing.T, w *world) {
		w.stop(3)
		w.pass(time.Minute)
		if check := w.checkAndDrain(1); !check.Possible || check.Blocked != 18 || !strings.Contains(check.Obstacles[0].Message, "broker 3 is out of sync") {
			t.Errorf("%+v", check)
		}
		w.pass(moveTime)
		w.expectDefaultFactors(3)
		if got := w.Image().Topic(metadata.TransactionsTopic).Configs[minISRKey]; got != "2" {
			t.Errorf("min.insync.replicas is %q", got)
		}
		w.start(3)
		w.pass(moveTime)
		w.expectDefaultFactors(2)
	})
}

func TestALeaderKeepsItsReplicaIfAnotherFailsBeforeTheHandover(t *testing.T) {
	withDefaultTopics(t, 3, func(t *testing.T, w *world) {
		w.checkAndDrain(1)
		err := w.Await(t.Context(), func(img *metadata.Image) bool {
			return slices.ContainsFunc(img.Topic("t").Partitions, (*metadata.Partition).Reassigning)
		})
		if err != nil {
			t.Fatal(err)
		}
		w.stop(3)
		w.pass(moveTime)
		if !slices.ContainsFunc(w.Image().Topic("t").Partitions, func(p *metadata.Partition) bool { return p.Leader == 1 && !p.Reassigning() && p.MoveReason == "" }) {
			t.Errorf("%+v", w.status())
		}
		w.start(3)
		w.pass(moveTime)
		w.expectDefaultFactors(2)
	})
}

func TestADrainKeepsTheReplicasThatSomebodyRequires(t *testing.T) {
	testutil.OnlyInFull(t, "simulates a long time or much data")
	for name, c := range map[string]struct {
		topic, cause string
		require      func(*world)
	}{
		"minimum ISR": {"t", "min.insync.replicas is 2", func(w *world) { w.set(0, minISRKey, "2") }},
		"topic rule":  {"t", "topic.rule.durable", func(w *world) { w.set(0, "topic.rule.durable", "topics:t replication.factor:2..") }},
		"pinned":      {"t", "gregor balance unpin", func(w *world) { w.reassign("t", 0, 1, 2) }},
		"factor":      {"explicit", "lower the replication factor", func(w *world) { w.createPlaced("explicit", 2, nil) }},
		"internal factor": {metadata.OffsetsTopic, "lower the replication factor", func(w *world) {
			for _, id := range []int32{1, 2} {
				w.alter(id, func(m *machine) { m.file = map[string]int{"offsets.topic.replication.factor": 2} })
			}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			withDefaultTopics(t, 2, func(t *testing.T, w *world) {
				c.require(w)
				check := w.checkAndDrain(1)
				if check.Possible || !slices.ContainsFunc(check.Obstacles, func(o balance.Obstacle) bool { return o.Topic == c.topic && strings.Contains(o.Message, c.cause) }) {
					t.Errorf("%+v", check)
				}
				w.pass(time.Hour)
				if p := w.Image().Topic(c.topic).Partitions[0]; len(p.Replicas) != 2 {
					t.Errorf("%+v", p)
				}
			})
		})
	}
}

func TestInternalTopicsGetTheirMinISRBeforeTheyShrink(t *testing.T) {
	withDefaultTopics(t, 3, func(t *testing.T, w *world) {
		w.env.Rules.SchemasMinISR = 2
		w.change(func() {
			schemas := metadata.NewTopic{Name: metadata.SchemasTopic, ID: w.newID(), Partitions: 1, ReplicationFactor: 3, Configs: map[string]*string{minISRKey: new("2")}}
			w.carryOut(metadata.CreateTopics(w.img, w.env, []metadata.NewTopic{schemas})[0].Plan)
		})
		if check := w.checkAndDrain(1); !check.Possible {
			t.Fatalf("%+v", check)
		}
		for _, topic := range []string{metadata.SchemasTopic, metadata.TransactionsTopic} {
			if err := w.Await(t.Context(), func(img *metadata.Image) bool {
				t := img.Topic(topic)
				return t.Configs[minISRKey] != "2" || slices.ContainsFunc(t.Partitions, func(p *metadata.Partition) bool { return targetFactor(p) < 3 })
			}); err != nil || w.Image().Topic(topic).Configs[minISRKey] == "2" {
				t.Errorf("%s shrinks first: %v", topic, err)
			}
		}
		w.pass(time.Hour)
		w.expectFactor(metadata.SchemasTopic, 2)
	})
}

func TestALowerFactorForAllTopicsLeavesTheDefaultOfInternalTopics(t *testing.T) {
	withDefaultTopics(t, 2, func(t *testing.T, w *world) {
		change, err := w.balancers[101].ChangeFactor(t.Context(), balance.FactorRequest{All: true, Replicas: 1, AllowRemoval: true})
		if err != nil || !change.Accepted || !slices.Equal(change.Kept, defaultTopics[:2]) {
			t.Fatal(change, err)
		}
		w.pass(time.Hour)
		w.expectFactor("t", 1)
		w.expectFactor(metadata.OffsetsTopic, 2)
	})
}

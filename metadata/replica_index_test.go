package metadata_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/memstore"
)

// decided describes changes, in no particular order.
func decided(changes []metadata.Change) string {
	var all []string
	for _, ch := range changes {
		all = append(all, fmt.Sprintf("%s at %d: %s", ch.Key, ch.Expect, ch.Value))
	}
	slices.Sort(all)
	return strings.Join(all, "\n")
}

func asked(of map[int32][]metadata.PartitionID) string {
	for _, ids := range of {
		slices.SortFunc(ids, func(a, b metadata.PartitionID) int { return strings.Compare(fmt.Sprint(a), fmt.Sprint(b)) })
	}
	return fmt.Sprint(of)
}

// TestSweepOfWhatChanged: whatever happens to a cluster, to look at the partitions of the
// brokers that changed leads to the decisions that a look at all partitions leads to. It also leads
// to the same questions about logs, unless an earlier election still waits for its answers: the
// controller then looks at all partitions.
func TestSweepOfWhatChanged(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		const brokers = 5
		store := memstore.New()
		defer store.Close()
		w := &writer{t: t, store: store}
		w.reload()
		w.txn(metadata.Form("lab", map[string]int16{metadata.ElectionFeature: rapid.Int16Range(0, 1).Draw(t, "election rules")}, 0))
		env := &metadata.Env{
			DefaultPartitions: 1, DefaultReplicationFactor: 3, MinInsyncReplicas: rapid.IntRange(1, 3).Draw(t, "min.insync.replicas"),
			UncleanLeaderElection: rapid.Bool().Draw(t, "unclean"), Rand: rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 1)),
		}
		comes := func(id int32) {
			inc := metadata.IncarnationOf(w.img, id)
			if _, alive := w.img.Alive(id); !alive && (inc == (metadata.ID{}) || rapid.Bool().Draw(t, "restarts")) {
				w.ids++
				r := metadata.Registration{ID: id, Incarnation: newTestID(1000 + w.ids)}
				if b := w.img.Broker(id); b != nil && rapid.Bool().Draw(t, "stopped cleanly") {
					r.PreviousEpoch = b.Epoch
				}
				w.txn(metadata.Register(w.img, r))
				inc = r.Incarnation
			}
			l := metadata.Liveness{Incarnation: inc, Ready: true, Stopping: rapid.IntRange(0, 5).Draw(t, "stops") == 0}
			l.Serves = []metadata.FeatureRange{{Name: metadata.ElectionFeature, Max: 1}}
			if ts := w.img.Topics(); len(ts) > 0 && rapid.IntRange(0, 3).Draw(t, "disk fails") == 0 {
				l.Offline = metadata.Replicas{ts[0].ID: {0}}
			}
			w.txn([]metadata.Change{metadata.Live(w.img, id, l, 0)})
		}
		for id := range int32(brokers) {
			comes(id)
		}
		// settled writes what a request left to do. It is never a leader or an in-sync set.
		settled := func() {
			t.Helper()
			changes := metadata.Sweep(w.img, env)
			if len(changes) == 0 {
				return
			}
			before := w.img
			w.txn(changes)
			for _, topic := range before.Topics() {
				for n, p := range topic.Partitions {
					if now := w.img.Topic(topic.Name).Partitions[n]; now.Leader != p.Leader || !slices.Equal(now.ISR, p.ISR) {
						t.Fatalf("a request left %s-%d as %+v, which becomes %+v", topic.Name, n, p, now)
					}
				}
			}
		}
		seen := metadata.Empty().Seen()
		waiting := false
		ask := func() map[int32][]metadata.PartitionID {
			all := metadata.UncleanElections(w.img, env, false)
			waiting = len(all) > 0
			return all
		}
		sweep := func() {
			t.Helper()
			for {
				if err := metadata.CheckDerived(w.img); err != nil {
					t.Fatal(err)
				}
				changed := seen.Changed(w.img)
				all, some := metadata.Sweep(w.img, env), []metadata.Change(nil)
				if len(changed) > 0 {
					some = metadata.Sweep(w.img, env, changed...)
					waited := waiting
					if a, b := asked(ask()), asked(metadata.UncleanElectionsOn(w.img, env, false, changed...)); a != b && !waited {
						t.Fatalf("would ask\n%s\nnot\n%s", b, a)
					}
				}
				if a, b := decided(all), decided(some); a != b {
					t.Fatalf("brokers %v changed. Of all partitions follows\n%s\nof theirs\n%s", changed, a, b)
				}
				if len(changed) == 0 {
					return
				}
				seen = w.img.Seen()
				if len(some) > 0 {
					w.txn(some)
				}
			}
		}
		for range rapid.IntRange(1, 60).Draw(t, "steps") {
			id := rapid.Int32Range(0, brokers-1).Draw(t, "broker")
			switch rapid.SampledFrom([]string{"create", "reassign", "in-sync set", "comes", "comes", "dies", "dies", "brokers", "brokers", "brokers"}).Draw(t, "step") {
			case "create":
				w.ids++
				topic := metadata.NewTopic{Name: fmt.Sprint("t", w.ids), Partitions: rapid.Int32Range(1, 3).Draw(t, "partitions"), ReplicationFactor: -1, ID: newTestID(w.ids)}
				for _, d := range metadata.CreateTopics(w.img, env, []metadata.NewTopic{topic}) {
					w.carryOut(metadata.Plan{Commit: append(d.Plan.Stage, d.Plan.Commit...), Guard: d.Plan.Guard})
				}
			case "reassign":
				for _, topic := range w.img.Topics() {
					_, plans := metadata.Reassign(w.img, env, []metadata.Reassignment{{Topic: topic.Name, Replicas: []int32{id, (id + 1) % brokers, (id + 2) % brokers}}}, true)
					w.carryOut(joined(plans))
					settled()
					ask() // the controller sweeps all partitions after a reassignment
					break
				}
			case "in-sync set":
				for _, topic := range w.img.Topics() {
					p := topic.Partitions[0]
					b := w.img.Broker(p.Leader)
					if b == nil {
						continue
					}
					change := metadata.ISRChange{Topic: topic.ID, LeaderEpoch: p.LeaderEpoch, PartitionEpoch: p.PartitionEpoch}
					for _, r := range p.Replicas {
						if r == p.Leader || w.img.Broker(r).Active() && rapid.Bool().Draw(t, "in sync") {
							change.NewISR = append(change.NewISR, metadata.ISRMember{BrokerID: r, BrokerEpoch: -1})
						}
					}
					_, plans := metadata.AlterISR(w.img, env, metadata.ISRRequest{BrokerID: b.ID, BrokerEpoch: b.Epoch, Changes: []metadata.ISRChange{change}}, false)
					w.carryOut(joined(plans))
					settled()
				}
			case "comes":
				comes(id)
			case "dies":
				w.txn(metadata.Bury(w.img, id))
			case "brokers":
				awaited := rapid.Bool().Draw(t, "awaited")
				if next := joined(metadata.NextBrokerChanges(w.img, func(int32) bool { return awaited })); !next.Empty() {
					w.txn(next.Commit, next.Guard...)
				}
			}
			sweep()
		}
	})
}

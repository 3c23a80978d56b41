package cluster

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/link/follow"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
)

// The coordinators' topics go when a link comes, and when it is removed before the switch.
func TestOpenTrialTransactionIsNotOrphaned(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		f := newFollowing(t, c)
		f.here.CreateTopic("mine", 1, -1)
		f.source.CreateTopic("orders", 1, -1)
		ended := func(p *kgo.Client) {
			f.must(p.EndTransaction(f.ctx, kgo.TryCommit))
			clustertest.Soon(t, "the transaction's end", func() bool {
				own, err := cutoverOf(f.here).Own(f.ctx)
				f.must(err)
				return own.Open == 0
			})
		}
		p := f.begins(f.here, "here-till", "mine", "a")
		synctest.Wait() // until all partitions of the coordinators have loaded
		add := follow.AddRequest{Name: "old", Servers: []string{f.source.Addr("")}, Groups: metadata.GroupsByOffsets}
		if _, err := f.here.Follow().Add(f.ctx, add); !errors.Is(err, kerr.PolicyViolation) {
			t.Fatalf("adding beside an open transaction: %v, and its topic is at %+v", err, f.offsets("mine"))
		}
		ended(p)
		f.add(add)
		p = f.begins(f.here, "here-shop", "mine", "b")
		synctest.Wait() // until all partitions of the coordinators have loaded
		if err := f.here.Follow().Remove(f.ctx, "old", false); !errors.Is(err, kerr.PolicyViolation) {
			t.Fatalf("removing beside an open transaction: %v", err)
		}
		ended(p)
		f.must(f.here.Follow().Remove(f.ctx, "old", false))
	})
}

// Who may alter the cluster may not read the link's password, and so must not have it sent elsewhere.
func TestLoginGoesToNoOtherAddress(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		f := newFollowing(t, c)
		const login = `org.apache.kafka.common.security.plain.PlainLoginModule required username="link" password="hush"`
		elsewhere := inMemory(t, c, "listeners=SASL_PLAINTEXT://127.0.0.1:0", "security.inter.broker.protocol=SASL_PLAINTEXT",
			"sasl.enabled.mechanisms=PLAIN", "sasl.mechanism.inter.broker.protocol=PLAIN", "listener.name.sasl_plaintext.plain.sasl.jaas.config="+login+` user_link="hush";`)
		silent := listen(t, c)
		properties := map[string]string{"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN", "sasl.jaas.config": login + ";"}
		o, err := f.here.Controller.AddLink(f.ctx, metadata.Link{
			Name: "old", Servers: []string{silent.Addr().String()}, Properties: properties, Cluster: elsewhere.ClusterID(), Groups: metadata.GroupsNone,
		})
		f.must(errors.Join(err, o.Err))
		moved := follow.Change{Servers: []string{elsewhere.Addr("")}}
		if err := f.here.Follow().Change(f.ctx, "old", moved); !errors.Is(err, kerr.PolicyViolation) {
			t.Fatalf("the stored login was used: %v", err)
		}
		moved.Properties = &properties
		f.must(f.here.Follow().Change(f.ctx, "old", moved))
	})
}

func TestMissedRecordsCanBeAcknowledged(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		f := newFollowing(t, c)
		f.source.CreateTopic("orders", 1, -1)
		f.source.Produce("orders", "a")
		f.add(follow.AddRequest{})
		for _, end := range []int64{1, 3} {
			f.reaches("orders", end)
			f.must(f.here.Follow().Change(f.ctx, "old", follow.Change{Paused: new(true)}))
			f.source.Produce("orders", "b", "c")
			_, err := f.admin(f.source).DeleteRecords(f.ctx, kadm.Offsets{"orders": {0: {Topic: "orders", At: end + 2}}})
			f.must(err)
			f.must(f.here.Follow().Change(f.ctx, "old", follow.Change{Paused: new(false)}))
			f.troubled("orders", "deleted 2 records")
			f.must(f.here.Follow().Change(f.ctx, "old", follow.Change{Acknowledge: true}))
			f.until("the report is cleared", func(st *follow.Status) bool { return len(st.Troubles) == 0 })
		}
	})
}

func TestEveryCommandCanBeRepeated(t *testing.T) {
	t.Parallel()
	for _, groups := range []metadata.LinkGroups{metadata.GroupsByLog, metadata.GroupsByOffsets} {
		clustertest.RunCase(t, string(groups), clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
			f := newFollowing(t, c)
			f.source.CreateTopic("orders", 1, -1)
			f.source.Produce("orders", "a")
			f.commit(f.source, "billing", "orders", 1)
			service := f.here.Follow()
			add := follow.AddRequest{Name: "old", Servers: []string{f.source.Addr("")}, Groups: groups, ReplaceGroups: true}
			rejectsAdd := func(words string) {
				t.Helper()
				if _, err := service.Add(f.ctx, add); !errors.Is(err, kerr.PolicyViolation) || !strings.Contains(err.Error(), words) {
					t.Fatalf("repeating add: %v", err)
				}
			}
			f.add(add)
			rejectsAdd("can have only one")
			for _, change := range []follow.Change{{Paused: new(true)}, {Paused: new(false)}, {Rate: new(int64(1 << 30))}, {Servers: add.Servers}, {Acknowledge: true}} {
				f.must(errors.Join(service.Change(f.ctx, "old", change), service.Change(f.ctx, "old", change)))
			}
			f.switchOver(follow.SwitchRequest{Cancel: true})
			f.switchOver(follow.SwitchRequest{Cancel: true})
			f.mustSwitch()
			f.here.Produce("orders", "b")
			f.commit(f.here, "billing", "orders", 2)
			f.source.Produce("orders", "stray")
			for _, again := range []follow.SwitchRequest{{}, {Wait: true}, {Now: true}} {
				if r := f.switchOver(again); !r.Switched {
					t.Errorf("repeating %+v: %+v", again, r)
				}
			}
			if first, second := f.strays(follow.StraysRequest{Write: true}), f.strays(follow.StraysRequest{Write: true}); first.Written != 1 || second.Written != 0 {
				t.Errorf("strays were written as %+v and %+v", first, second)
			}
			rejectsAdd("can have only one")
			f.must(service.Remove(f.ctx, "old", false))
			if err := service.Remove(f.ctx, "old", true); !errors.Is(err, kerr.ResourceNotFound) {
				t.Errorf("repeating remove: %v", err)
			}
			rejectsAdd("already switched over")
			if groups == metadata.GroupsByOffsets {
				add.Topics = "deleted-at-the-source"
				rejectsAdd("no topic that this cluster lacks")
			}
			if at := f.committedAt("billing", "orders"); at != 2 {
				t.Errorf("the group is at %d", at)
			}
			f.here.WantValues("orders", "a", "b", "stray")
		})
	}
}

func TestRemoveDeletesTrialGroupsUnlessGroupsAreLeftAlone(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		for groups, want := range map[metadata.LinkGroups]int64{metadata.GroupsByOffsets: -1, metadata.GroupsNone: 0} {
			f := newFollowing(t, c)
			f.here.CreateTopic("mine", 1, -1)
			f.add(follow.AddRequest{Groups: groups})
			f.commit(f.here, "here-test", "mine", 0)
			synctest.Wait() // until all partitions of the coordinators have loaded
			f.must(f.here.Follow().Remove(f.ctx, "old", false))
			if at := f.committedAt("here-test", "mine"); at != want {
				t.Errorf("with --groups %s the trial group is at %d", groups, at)
			}
		}
	})
}

func TestOwnGroupsAreNotReplacedUnasked(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		f := newFollowing(t, c)
		f.here.CreateTopic("mine", 1, -1)
		f.must(f.admin(f.here).CommitAllOffsets(f.ctx, "tour", kadm.Offsets{"mine": {0: {Topic: "mine", LeaderEpoch: -1}}}))
		synctest.Wait() // until all partitions of the coordinators have loaded
		_, err := f.here.Follow().Add(f.ctx, follow.AddRequest{Name: "old", Servers: []string{f.source.Addr("")}})
		if !errors.Is(err, kerr.PolicyViolation) || !strings.Contains(err.Error(), "tour") {
			t.Fatal(err)
		}
		_, err = f.here.Follow().Add(f.ctx, follow.AddRequest{Name: "self", Servers: []string{f.here.Addr("")}, ReplaceGroups: true})
		if !errors.Is(err, kerr.PolicyViolation) {
			t.Fatalf("following itself: %v", err)
		}
		f.source.CreateTopic("orders", 1, -1)
		f.source.Produce("orders", "a")
		for range 2 { // the second time the shadow has the id of one that was here
			f.add(follow.AddRequest{ReplaceGroups: true})
			f.reaches("orders", 1)
			f.must(f.here.Follow().Remove(f.ctx, "old", false))
			if img := f.here.Image(); img.TopicCount() != 1 || img.Link() != nil {
				t.Fatalf("left: %v, %v", img.Topics(), img.Link())
			}
		}
	})
}

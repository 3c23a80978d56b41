package cluster

import (
	"errors"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/link/follow"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/storage/vfs"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// withStandbyOfTwo follows a topic "orders" with two partitions, and stops broker 2 of the standby.
func withStandbyOfTwo(t *testing.T, c *clustertest.Cluster, lines ...string) *following {
	f := newFollowing(t, c)
	c.Settings = lines
	c.Start(1)
	c.Start(2)
	c.Node(1).Await("all serve", clustertest.Serving(2))
	f.here = c.Node(1)
	f.source.CreateTopic("orders", 2, 1)
	f.source.Produce("orders", "a")
	f.add(follow.AddRequest{Groups: metadata.GroupsNone})
	f.until("the topic", func(st *follow.Status) bool { return st.Partitions == 2 })
	f.here.WantValues("orders", "a")
	c.Stop(2)
	return f
}

// pauseAsAdvised wants a failover to fail with some advice, and a change to be accepted only once the link is paused.
func (f *following) pauseAsAdvised(advice string, change func() error) {
	f.t.Helper()
	if r := f.switchOver(follow.SwitchRequest{Now: true, PatienceMs: 2000}); r.Switched || !strings.Contains(r.Refusal, advice) {
		f.t.Fatalf("want %q: %+v", advice, r)
	}
	if err := change(); !errors.Is(err, kerr.PolicyViolation) {
		f.t.Fatalf("before the pause: %v", err)
	}
	f.must(f.here.Follow().Change(f.ctx, "old", follow.Change{Paused: new(true)}))
	f.must(change())
}

func TestFailoverBelowMinISR(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Voters: 1}, func(t *testing.T, c *clustertest.Cluster) {
		f := withStandbyOfTwo(t, c, "default.replication.factor=2", "min.insync.replicas=2")
		f.pauseAsAdvised("lower min.insync.replicas", func() error { return f.configure(f.here, "orders", "min.insync.replicas=1") })
		_, deleted := f.admin(f.here).DeleteTopic(f.ctx, "orders")
		if changed := f.configure(f.here, "orders", "retention.ms=1"); !errors.Is(changed, kerr.PolicyViolation) || !errors.Is(deleted, kerr.PolicyViolation) {
			t.Fatalf("other changes: %v, %v", changed, deleted)
		}
		f.switchNow(0, 0)
		f.here.WantValues("orders", "a")
	})
}

func TestMirrorWithALostDiskCanBeDeleted(t *testing.T) {
	for name, next := range quickCases(map[string]func(*following){
		"failover": func(f *following) { f.switchNow(0, 0) },
		"new copy": func(f *following) {
			f.resume()
			f.mustSwitch()
			f.here.WantValues("orders", "a")
		},
	}, "failover") {
		clustertest.RunCase(t, name, clustertest.Options{Voters: 1}, func(t *testing.T, c *clustertest.Cluster) {
			f := withStandbyOfTwo(t, c)
			c.SetDisk(2, vfs.NewMem())
			c.Start(2)
			f.troubled("orders", "unclean election")
			f.pauseAsAdvised("delete the topic", func() error {
				_, err := f.admin(f.here).DeleteTopic(f.ctx, "orders")
				return err
			})
			next(f)
		})
	}
}

func TestFailoverWithOwnOffsetsBelowMinISR(t *testing.T) {
	testutil.OnlyInFull(t, "runs a source and two brokers through an outage and a failover")
	options := clustertest.Options{Nodes: 2, Voters: 1, Settings: []string{"default.replication.factor=2", "offsets.topic.replication.factor=2"}}
	clustertest.Run(t, options, func(t *testing.T, c *clustertest.Cluster) {
		f := newFollowing(t, c)
		f.here = c.Node(1)
		f.source.CreateTopic("orders", 1, -1)
		f.source.Produce("orders", "a", "b", "c")
		f.commit(f.source, "app", "orders", 1)
		f.add(follow.AddRequest{Groups: metadata.GroupsByOffsets})
		admin := f.admin(f.here)
		f.until("the offset is copied", func(*follow.Status) bool {
			offsets, err := admin.FetchOffsets(f.ctx, "app")
			return err == nil && offsets["orders"][0].At == 1
		})
		f.must(f.configure(f.here, metadata.OffsetsTopic, "min.insync.replicas=2"))
		c.Stop(2)
		f.deleteAtSource("orders", 2)
		if r := f.switchOver(follow.SwitchRequest{Now: true, PatienceMs: 2000}); r.Switched || !strings.Contains(r.Refusal, metadata.OffsetsTopic) {
			t.Fatalf("%+v", r)
		}
		f.must(f.configure(f.here, metadata.OffsetsTopic, "min.insync.replicas=1"))
		f.switchNow(0, 0)
	})
}

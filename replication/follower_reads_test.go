package replication

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/metadata"
)

// servedByFollower makes broker 1 a follower of broker 2, and says whether it serves a consumer.
func servedByFollower(t *testing.T, p *Partition, isr ...int32) bool {
	t.Helper()
	if _, err := p.assign(assignment{leader: 2, leaderEpoch: 99, partitionEpoch: 99, replicas: []int32{1, 2}, isr: isr}); err != nil {
		t.Fatal(err)
	}
	o := from(0)
	o.AllowFollower = true
	_, err := p.Read(o)
	if err != nil && !errors.Is(err, kerr.NotLeaderForPartition) {
		t.Fatal(err)
	}
	return err == nil
}

func TestLeaderChoosesOnlyAFollowerThatServes(t *testing.T) {
	for _, condition := range append(metadata.Degradations(), metadata.Healthy) {
		leader, follower := ledBy1(t, 1, 2), ledBy1(t, 1, 2)
		leader.env.rackOf = func(id int32) (string, bool) { return string('a' + id - 1), true }
		if err := follow(leader, 2, 0); err != nil {
			t.Fatal(err)
		}
		degrade(t, leader, metadata.Healthy, condition)
		degrade(t, follower, condition, metadata.Healthy)
		o := from(0)
		o.Rack = "b"
		res, err := leader.Read(o)
		chosen, serves := res.PreferredReplica == 2, servedByFollower(t, follower, 1, 2)
		if err != nil || chosen != (condition == metadata.Healthy) || serves != condition.KeepsUp() || chosen && !serves {
			t.Errorf("%q: chosen %v, serves %v: %v", condition, chosen, serves, err)
		}
		if servedByFollower(t, follower, 2) {
			t.Errorf("%q: serves outside the ISR", condition)
		}
		leader.env.isolated = func() bool { return true }
		if res, _ := leader.Read(o); res.PreferredReplica >= 0 {
			t.Errorf("%q: an isolated leader has chosen a follower", condition)
		}
	}
}

func TestIsolatedFollowerServesWhileItsFetchesSucceed(t *testing.T) {
	p := ledBy1(t, 1, 2)
	servedByFollower(t, p, 1, 2)
	for _, c := range []struct{ isolated, failed bool }{{false, true}, {true, false}, {true, true}, {true, false}, {true, true}, {false, true}} {
		p.env.isolated = func() bool { return c.isolated }
		if p.noteFetch(c.failed); servedByFollower(t, p, 1, 2) == (c.isolated && c.failed) {
			t.Errorf("%+v", c)
		}
	}
}

package cluster

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// TestCoordinatorTopicsGrow: a group that asked for its coordinator when there was one
// broker outlives that broker, once there are others.
func TestCoordinatorTopicsGrow(t *testing.T) {
	testutil.OnlyInFull(t, "simulates a long time or much data")
	clustertest.Run(t, clustertest.Options{Nodes: 1, Voters: 1, SeparateRoles: true}, func(t *testing.T, c *clustertest.Cluster) {
		c.Settings = []string{"offsets.topic.num.partitions=6"}
		c.Start(11)
		o := newOperator(t, c.Node(11), kgo.MaxVersions(kversion.V3_9_0())) // topics have names there, no ids
		o.n.CreateTopic("t", 1, 1)
		o.commitOffset("g", "t", 7)

		c.StartTogether([]int32{12, 13})
		c.Await("three replicas of the offsets", func(img *metadata.Image) bool {
			return !slices.ContainsFunc(img.Topic(metadata.OffsetsTopic).Partitions, func(p *metadata.Partition) bool {
				return len(p.ISR) != 3 || p.Reassigning()
			})
		})
		first := map[int32]int{}
		for _, p := range c.Node(11).Image().Topic(metadata.OffsetsTopic).Partitions {
			first[p.Replicas[0]]++
		}
		if len(first) != 3 || first[11] != 2 {
			t.Errorf("preferred leaders of how many partitions: %v", first)
		}

		// An operator who wants one replica gets it, though there are brokers for more.
		move := []metadata.Reassignment{{Topic: metadata.OffsetsTopic, Partition: 5, Replicas: []int32{11}}}
		if r, err := c.Node(13).Controller.Reassign(t.Context(), move, true); err != nil || r[0].Err != nil {
			t.Fatal(r, err)
		}
		c.Node(11).Await("one replica", func(img *metadata.Image) bool {
			p := img.Topic(metadata.OffsetsTopic).Partitions[5]
			return len(p.Replicas) == 1 && p.Leader == 11
		})
		time.Sleep(10 * time.Minute) // of simulated time, in which the balancer must do nothing
		if p := c.Node(11).Image().Topic(metadata.OffsetsTopic).Partitions[5]; len(p.Replicas) != 1 {
			t.Errorf("was undone: %+v", p)
		}

		c.Stop(11)
		for id := range c.Nodes() { // until then the client is told of a broker that is gone
			c.Node(id).Await("11 is fenced", func(img *metadata.Image) bool { return img.Broker(11).Fenced })
		}
		if got := newOperator(t, c.Node(12), kgo.MaxVersions(kversion.V3_9_0())).committedOffset("g", "t"); got != 7 {
			t.Errorf("committed 7, fetched %d after the first broker went", got)
		}
	})
}

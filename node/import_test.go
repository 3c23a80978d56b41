package node_test

import (
	"os"
	"testing"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/kraft"
	"github.com/gregor-broker/gregor/node"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// kafkaOf is the metadata of an Apache Kafka as a controller has it that got as far as end: one topic for each offset.
func kafkaOf(epoch int32, end int64) *kraft.State {
	s := kraft.NewState()
	s.Position = kraft.Position{Epoch: epoch, End: end}
	for n := range end {
		name := string(rune('a' + n))
		s.Topics[metadata.ID{byte(n + 1)}] = &kraft.Topic{Name: name, ID: metadata.ID{byte(n + 1)}, Partitions: map[int32]*metadata.Partition{
			0: {Leader: 1, LeaderEpoch: 4, Replicas: []int32{1, 2, 3}, ISR: []int32{1, 2, 3}},
		}}
	}
	return s
}

// TestClusterTakesOverKafka: controllers that imported their metadata up to different places become one cluster, with what a
// majority can have agreed on. The one that comes late has to do with that.
func TestClusterTakesOverKafka(t *testing.T) {
	testutil.OnlyInFull(t, "starts etcd several times")
	t.Parallel()
	c := newEtcdCluster(t, 3)
	id := node.NewClusterID()
	for n, state := range map[int32]*kraft.State{1: kafkaOf(3, 4), 2: kafkaOf(2, 9), 3: kafkaOf(3, 5)} {
		if err := node.Bequeath(clustertest.Values(t, c.config(n, bothRoles)...), id, state); err != nil {
			t.Fatal(err)
		}
	}
	c.start(bothRoles, 1, 2)
	c.Node(1).Await("two brokers", clustertest.Serving(2))
	c.start(bothRoles, 3)
	c.Node(3).Await("three brokers", clustertest.Serving(3))
	img := c.Node(3).Image()
	if img.ClusterID != id || img.TopicCount() != 4 {
		t.Errorf("cluster %s with %d topics, want %s with 4", img.ClusterID, img.TopicCount(), id)
	}
	for n := int32(1); n <= 3; n++ {
		if _, err := os.Stat(node.LegacyFile(clustertest.Values(t, c.config(n, bothRoles)...))); !os.IsNotExist(err) {
			t.Errorf("node %d still has its legacy: %v", n, err)
		}
	}
}

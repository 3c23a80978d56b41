package cluster

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/memstore"
	"github.com/gregor-broker/gregor/node"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
)

func setCordoned(t *testing.T, n *clustertest.Node, dirs string) {
	t.Helper()
	r := n.Controller.AlterConfigs(t.Context(), []metadata.ConfigAlteration{{
		Resource: metadata.ConfigResource{Type: metadata.ConfigBroker, Name: fmt.Sprint(n.ID())}, Ops: []metadata.ConfigOp{{Key: "cordoned.log.dirs", Value: &dirs}},
	}}, false)
	if r[0].Err != nil {
		t.Fatal(r)
	}
}

func TestCordonedDirectoryGetsNoNewPartitions(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		a, b := filepath.Join(t.TempDir(), "a"), filepath.Join(t.TempDir(), "b")
		n := c.StandaloneWith(node.Options{Store: memstore.New(), FS: clustertest.RealFiles}, "log.dirs="+a+","+b, "cordoned.log.dirs="+a+"/")
		create := func(topic, wantDir string) {
			t.Helper()
			n.CreateTopic(topic, 4, 1)
			if in, _ := filepath.Glob(filepath.Join(wantDir, topic+"-?")); len(in) != 4 {
				t.Errorf("%s has %q", wantDir, in)
			}
		}
		create("first", b)
		setCordoned(t, n, b)
		create("second", a)
		create("third", a)
	})
}

func TestCordonedBrokerGetsNoNewReplicas(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 3, Voters: 1}, func(t *testing.T, c *clustertest.Cluster) {
		ctx, controller := t.Context(), c.Node(1).Controller
		c.CreateTopicOn("before", [][]int32{{3, 1}})
		cordoned := func(want bool) {
			t.Helper()
			c.Node(1).Await("the cordon", func(img *metadata.Image) bool { return img.Broker(3).Cordoned == want })
		}
		create := func(name string, replicas int16) error {
			return controller.CreateTopics(ctx, []metadata.NewTopic{{Name: name, Partitions: 6, ReplicationFactor: replicas}}, false)[0].Err
		}
		setCordoned(t, c.Node(3), "*")
		cordoned(true)

		if err := create("t", 2); err != nil {
			t.Fatal(err)
		}
		if grown := controller.CreatePartitions(ctx, []metadata.NewPartitions{{Topic: "t", Count: 12}}, false); grown[0].Err != nil {
			t.Fatal(grown)
		}
		for n, p := range controller.Image().Topic("t").Partitions {
			if slices.Contains(p.Replicas, 3) {
				t.Errorf("partition %d is on %v", n, p.Replicas)
			}
		}
		named := controller.CreateTopics(ctx, []metadata.NewTopic{{
			Name: "named", Partitions: -1, ReplicationFactor: -1, Assignment: []metadata.PartitionAssignment{{Replicas: []int32{1, 3}}},
		}}, false)[0]
		if !errors.Is(named.Err, kerr.InvalidReplicaAssignment) || !strings.Contains(named.Message, "broker 3, but all its log directories are cordoned") {
			t.Errorf("a manual assignment: %+v", named)
		}
		moves, _ := metadata.Reassign(controller.Image(), &metadata.Env{}, []metadata.Reassignment{{Topic: "t", Replicas: []int32{1, 3}}, {Topic: "before", Replicas: []int32{3, 2}}}, true)
		if !errors.Is(moves[0].Err, kerr.InvalidReplicaAssignment) || moves[1].Err != nil {
			t.Errorf("a move to the broker, and one that leaves a replica there: %+v", moves)
		}

		c.Stop(3)
		c.Node(1).Await("two brokers", clustertest.Serving(2))
		if err := create("while-down", 3); !errors.Is(err, kerr.InvalidReplicationFactor) {
			t.Errorf("three replicas while the cordoned broker is down: %v", err)
		}
		c.Start(3)
		cordoned(true)
		setCordoned(t, c.Node(3), "")
		cordoned(false)
		if err := create("after", 3); err != nil {
			t.Error(err)
		}
	})
}

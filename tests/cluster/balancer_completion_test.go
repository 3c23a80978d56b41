package cluster

import (
	"fmt"
	"slices"
	"strconv"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
)

var twoShards = []string{"offsets.topic.num.partitions=2", "transaction.state.log.num.partitions=2"}

func expectReportedFactor(t *testing.T, n *clustertest.Node, broker int32, want int) {
	t.Helper()
	described, err := kadm.NewClient(n.Client()).DescribeBrokerConfigs(t.Context(), broker)
	if err != nil {
		t.Fatal(err)
	}
	configs := described[0].Configs
	got := configs[slices.IndexFunc(configs, func(c kadm.Config) bool { return c.Key == "default.replication.factor" })]
	if got.MaybeValue() != strconv.Itoa(want) {
		t.Errorf("DescribeConfigs reports the factor %s, want %d", got.MaybeValue(), want)
	}
}

func commitTransaction(t *testing.T, n *clustertest.Node, value string) {
	t.Helper()
	client := n.Client(kgo.TransactionalID(value), kgo.AllowAutoTopicCreation(), kgo.UnknownTopicRetries(-1))
	if err := client.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: []byte(value)}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	if err := client.EndTransaction(t.Context(), kgo.TryCommit); err != nil {
		t.Fatal(err)
	}
	client.Close()
}

func TestTwoBrokersSurviveARestartAndGrowToThree(t *testing.T) {
	options := clustertest.Options{Nodes: 1, Voters: 1, SeparateRoles: true, Settings: append([]string{"balancer.mode=heal", "balancer.settle.ms=0"}, twoShards...)}
	clustertest.Run(t, options, func(t *testing.T, c *clustertest.Cluster) {
		awaitReplicas := func(want int) {
			for _, topic := range []string{"t", metadata.OffsetsTopic, metadata.TransactionsTopic} {
				c.AwaitISR(topic, want)
			}
		}
		c.StartTogether([]int32{11, 12})
		c.Await("two brokers", func(img *metadata.Image) bool { return len(img.Brokers()) == 2 })
		expectReportedFactor(t, c.Node(11), 11, 2)
		commitTransaction(t, c.Node(11), "two")
		c.Eventually("a group's coordinator", func() error {
			return kadm.NewClient(c.Node(11).Client()).FindGroupCoordinators(t.Context(), "g").Error()
		})
		awaitReplicas(2)

		c.Stop(12)
		awaitReplicas(1)
		expectReportedFactor(t, c.Node(11), 11, 2)
		commitTransaction(t, c.Node(11), "one")

		c.StartTogether([]int32{12, 13})
		awaitReplicas(3)
		expectReportedFactor(t, c.Node(11), 11, 3)
		c.Await("the minimum ISR of three replicas", func(img *metadata.Image) bool {
			return img.Topic(metadata.TransactionsTopic).Configs["min.insync.replicas"] == "2"
		})
		c.Kill(11)
		if got := fmt.Sprint(c.Node(13).Read("t", 2)); got != "[two one]" {
			t.Errorf("read %s", got)
		}
	})
}

func TestBrokersReportTheControllersFactor(t *testing.T) {
	options := clustertest.Options{Nodes: 1, Voters: 1, SeparateRoles: true, Settings: []string{"default.replication.factor=1"}}
	clustertest.Run(t, options, func(t *testing.T, c *clustertest.Cluster) {
		c.Settings = nil
		c.StartTogether([]int32{11, 12})
		c.Await("two brokers", func(img *metadata.Image) bool { return len(img.Brokers()) == 2 })
		expectReportedFactor(t, c.Node(11), 11, 1)
		c.Node(11).CreateTopic("t", 1, -1)
		if topic := c.Node(11).Image().Topic("t"); topic.DefaultFactor || len(topic.Partitions[0].Replicas) != 1 {
			t.Errorf("%+v", topic)
		}
	})
}

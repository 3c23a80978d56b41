package kafka_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/cli"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
)

func TestConsumerEndsSoonWithoutItsBroker(t *testing.T) {
	for _, protocol := range []string{"classic", "consumer"} {
		clustertest.RunCase(t, protocol, clustertest.Options{Nodes: 1}, func(t *testing.T, c *clustertest.Cluster) {
			c.CreateTopic("t", 1, 1)
			c.Produce("t", "a")
			props := cli.Properties{"group.id": "g", "group.protocol": protocol, "enable.auto.commit": "false", "auto.offset.reset": "earliest"}
			dial := func(opts ...kgo.Opt) (*kgo.Client, error) { return kgo.NewClient(c.ClientOptions(opts...)...) }
			reader, err := cli.NewReader(props, dial, nil, kgo.ConsumeTopics("t"))
			if err != nil {
				t.Fatal(err)
			}
			if records, err := reader.Poll(t.Context(), 1); err != nil || len(records) != 1 {
				t.Errorf("read %v: %v", records, err)
			}
			c.Stop(1)
			began := time.Now()
			reader.Close()
			if took := time.Since(began); took > 5*time.Second {
				t.Errorf("Close took %v of simulated time", took)
			}
		})
	}
}

// A member that ends without leaving keeps its partitions until its session times out.
func TestConsumerLeavesAfterALongRebalance(t *testing.T) {
	clustertest.RunCase(t, "classic", clustertest.Options{Nodes: 1}, func(t *testing.T, c *clustertest.Cluster) {
		c.CreateTopic("t", 2, 1)
		dial := func(opts ...kgo.Opt) (*kgo.Client, error) { return kgo.NewClient(c.ClientOptions(opts...)...) }
		// During a rebalance, automatic commits wait for a mutex, which would stop the simulated clock.
		props := cli.Properties{"group.id": "g", "enable.auto.commit": "false"}
		join := func() *cli.Reader {
			// The first member learns of a rebalance only with its next heartbeat.
			reader, err := cli.NewReader(props, dial, nil, kgo.ConsumeTopics("t"), kgo.HeartbeatInterval(15*time.Second))
			if err != nil {
				t.Fatal(err)
			}
			time.Sleep(5 * time.Second) // simulated time
			return reader
		}
		first := join()
		defer first.Close()
		join().Close()

		client, err := dial()
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		groups, err := kadm.NewClient(client).DescribeGroups(t.Context(), "g")
		if members := len(groups["g"].Members); err != nil || members != 1 {
			t.Errorf("the group has %d members, want only the first: %v", members, err)
		}
	})
}

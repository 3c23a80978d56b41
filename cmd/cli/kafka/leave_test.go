package kafka_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/cmd/cli"
	"github.com/gregor-broker/gregor/internal/tests/clustertest"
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

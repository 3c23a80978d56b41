package cluster

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/tests/kit/clustertest"
)

// sameLogs fails unless the logs of the partitions are the same on all nodes.
func sameLogs(t *testing.T, c *clustertest.Cluster, topic string, partitions int32) {
	t.Helper()
	for i := range partitions {
		var want []byte
		var first int32
		for id, n := range c.Nodes() {
			p, err := n.Partitions.Partition(topic, i)
			if err != nil {
				t.Fatal(err)
			}
			got, _, err := p.ReadBytes(nil, 0, 100<<20)
			if err != nil {
				t.Fatal(err)
			}
			if want == nil {
				want, first = got, id
			}
			if string(got) != string(want) || len(want) == 0 {
				t.Errorf("%s-%d: %d bytes on node %d, %d on node %d", topic, i, len(got), id, len(want), first)
			}
		}
	}
}

// TestReplication: what is written with acks=all is on three brokers, byte for
// byte.
func TestReplication(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 3, Voters: 3}, func(t *testing.T, c *clustertest.Cluster) {
		cl := c.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
		c.CreateTopic("t", 3, 3, "min.insync.replicas=2")
		write := func(n int) {
			t.Helper()
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			var records []*kgo.Record
			for i := range n {
				records = append(records, &kgo.Record{Topic: "t", Partition: int32(i % 3), Value: fmt.Appendf(nil, "value %d", i)})
			}
			if err := cl.ProduceSync(ctx, records...).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
		write(3000)
		c.AwaitISR("t", 3)
		sameLogs(t, c, "t", 3)
		c.Stop(2)
		write(3000)
		c.Start(2)
		c.AwaitISR("t", 3)
		sameLogs(t, c, "t", 3)
	})
}

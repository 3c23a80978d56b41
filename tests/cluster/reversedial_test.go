package cluster

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
)

// Each limit is below broker.session.timeout.ms, so only a controller that can call the brokers meets it.
func TestControllersThatKnowOnlyTheirOwnListener(t *testing.T) {
	options := clustertest.Options{Settings: []string{"min.insync.replicas=2", "controller.listener.names=CONTROLLER"}}
	clustertest.Run(t, options, func(t *testing.T, c *clustertest.Cluster) {
		start := func(ids ...int32) {
			for _, id := range ids {
				if id > 3 {
					c.Start(id, "process.roles=controller", "listeners=CONTROLLER://"+clustertest.IP(id)+":9093")
					continue
				}
				c.Start(id, "process.roles=broker", "listeners=INTERNAL://"+clustertest.IP(id)+":9092", "inter.broker.listener.name=INTERNAL",
					"listener.security.protocol.map=INTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT")
			}
		}
		partition := func() *metadata.Partition { return c.Image().Topic("t").Partitions[0] }
		within := func(limit time.Duration, what string, done func() bool) {
			t.Helper()
			began := time.Now()
			c.Eventually(what, func() error {
				if !done() {
					return fmt.Errorf("the partition is %+v", partition())
				}
				return nil
			})
			if took := time.Since(began); took > limit {
				t.Errorf("%s took %v of simulated time, want at most %v", what, took, limit)
			}
		}
		recovered := func() {
			within(time.Minute, "a full ISR", func() bool { return len(partition().ISR) == 3 })
			time.Sleep(2 * time.Second) // the detector judges only nodes that have responded to heartbeats
		}
		start(7, 8, 1, 2, 3)
		client := c.Client(kgo.SeedBrokers(c.Node(1).Addr("")))
		c.CreateTopic("t", 1, 3)
		if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "t"}).FirstErr(); err != nil {
			t.Fatal(err)
		}
		recovered()

		c.Kill(1)
		within(500*time.Millisecond, "fencing a killed broker", func() bool { return !slices.Contains(partition().ISR, 1) })
		start(1)
		recovered()

		heal := c.Unplug(7)
		within(5*time.Second, "replacing a silent controller", func() bool { return c.Image().ControllerID() == 8 })
		heal()
		recovered()

		heal = c.Unplug(2)
		within(5*time.Second, "fencing a silent broker", func() bool { return !slices.Contains(partition().ISR, 2) })
		heal()
		recovered()

		for _, id := range []int32{7, 8, 1, 2, 3} {
			c.Kill(id)
		}
		start(8, 7, 1, 2, 3)
		within(5*time.Second, "an election by log comparison", func() bool { return partition().Leader != metadata.NoLeader })
		recovered()
	})
}

package cluster

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// shareWorker joins the share group billing, which reads the topic orders from its start.
func (c doctorCluster) shareWorker() *kgo.Client {
	earliest := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: "share.auto.offset.reset", Value: new("earliest")}
	alter := kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "billing", Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{earliest}},
	}}
	c.must(alter.RequestWith(c.t.Context(), c.Client()))
	return c.Client(kgo.ClientID("worker"), kgo.ShareGroup("billing"), kgo.ConsumeTopics("orders"))
}

// finishExcept takes records, and accepts them except for some offsets, which it releases.
func (c doctorCluster) finishExcept(worker *kgo.Client, records int, released ...int64) {
	c.t.Helper()
	for records > 0 {
		for _, r := range worker.PollFetches(c.t.Context()).Records() {
			if records--; slices.Contains(released, r.Offset) {
				r.Ack(kgo.AckRelease)
			} else {
				r.Ack(kgo.AckAccept)
			}
		}
	}
	c.must(nil, worker.FlushAcks(c.t.Context()))
}

func TestLagOfAShareGroup(t *testing.T) {
	testutil.OnlyInFull(t, "simulates a long time or much data")
	withDoctor(t, doctorNodes(3, "share.coordinator.state.topic.num.partitions=3"), func(t *testing.T, c doctorCluster) {
		c.CreateTopic("orders", 1, 3)
		c.produce(c.Client(), "orders", 5)
		worker := c.shareWorker()
		c.finishExcept(worker, 5, 1)
		worker.Close()
		pass(time.Minute)
		c.produce(c.Client(), "orders", 2)
		c.finds(`note group-no-members: Group billing has no members, and a lag of 3 in orders`)

		const labels = `{consumergroup="billing",partition="0",topic="orders"} `
		coordinator := c.Node(c.admin().FindGroupCoordinators(t.Context(), "billing")["billing"].NodeID)
		for _, series := range []string{
			"kafka_consumergroup_lag" + labels + "3\n", "kafka_consumergroup_current_offset" + labels + "4\n", "gregor_group_lag_seconds" + labels + "6",
		} {
			coordinator.AwaitPage("/metrics/kafka", series)
		}

		c.must(c.admin().UpdatePartitions(t.Context(), 2, "orders"))
		c.Await("the added partition", func(img *metadata.Image) bool { return len(img.Topic("orders").Partitions) == 2 })
		c.must(c.Client(kgo.RecordPartitioner(kgo.ManualPartitioner())).ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Partition: 1}).First())
		c.finds(`Group billing has no members, and a lag of at most 4 in orders`)
		coordinator.AwaitPage("/metrics/kafka", `kafka_consumergroup_lag_sum{consumergroup="billing",topic="orders"} 4`)
	})
}

func TestShareGroupThatFinishesNothing(t *testing.T) {
	testutil.OnlyInFull(t, "simulates more than six minutes")
	withDoctor(t, doctorNodes(1, "share.coordinator.state.topic.num.partitions=1"), func(t *testing.T, c doctorCluster) {
		c.CreateTopic("orders", 1, 1)
		c.produce(c.Client(), "orders", 1)
		worker := c.shareWorker()
		c.finishExcept(worker, 1)
		pass(3 * time.Minute)
		c.finds()
		worker.PauseFetchTopics("orders")
		pass(10 * time.Second)
		c.produce(c.Client(), "orders", 3)
		pass(3 * time.Minute)
		c.finds(`warning group-stuck: Group billing has finished no record of orders-0 for .* The lag there is 3\..*gregor group describe billing`)
	})
}

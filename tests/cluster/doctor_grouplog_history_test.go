package cluster

import (
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/doctor/diagnosis"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

func TestHistoryOfEachKindOfGroup(t *testing.T) {
	testutil.OnlyInFull(t, "runs three brokers until sessions and offsets have expired")
	clustertest.Run(t, clustertest.Options{Nodes: 3, Settings: []string{
		"offsets.topic.num.partitions=1", "share.coordinator.state.topic.num.partitions=1", "group.streams.initial.rebalance.delay.ms=0",
		"offsets.retention.minutes=1", "offsets.retention.check.interval.ms=10000",
	}}, func(t *testing.T, c *clustertest.Cluster) {
		ctx, client := t.Context(), c.Client(kgo.ClientID("app"))
		admin := kadm.NewClient(client)
		must := func(_ any, err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		history := func(group string, want ...string) {
			t.Helper()
			c.Eventually("the history of "+group, func() error {
				var h diagnosis.History
				c.Get(2, diagnosis.HistoryPath+"?group="+group, &h)
				if !slices.EqualFunc(h.Events, want, func(e diagnosis.GroupEvent, event string) bool { return e.Event == event }) {
					return fmt.Errorf("got %+v, want %q", h, want)
				}
				return nil
			})
		}
		must(admin.CreateTopic(ctx, 1, 3, nil, "orders"))
		must(client.ProduceSync(ctx, &kgo.Record{Topic: "orders"}).First())

		member := c.Client(kgo.ClientID("reader"), kgo.ConsumerGroup("classic"), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit())
		must(nil, member.CommitRecords(ctx, member.PollFetches(ctx).Records()...))
		c.AwaitLine(`"group":"classic","member":"reader-.*"from":"192.0.2.200","reason":"joined: .+"members":1,"took":3\d\d\d,.*a group rebalanced`)

		// These members join, and are never heard of again.
		topics := []string{"orders"}
		for _, req := range []kmsg.Request{
			&kmsg.ConsumerGroupHeartbeatRequest{Group: "consumer", MemberID: "m", SubscribedTopicNames: topics, Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{}},
			&kmsg.ShareGroupHeartbeatRequest{GroupID: "share", MemberID: "m", SubscribedTopicNames: topics},
			&kmsg.StreamsGroupHeartbeatRequest{Group: "streams", MemberID: "m", Topology: &kmsg.StreamsGroupHeartbeatRequestTopology{
				Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{{SubtopologyID: "0", SourceTopics: topics}},
			}},
		} {
			must(clustertest.AskCoordinator(t, client, "classic", req))
		}
		for _, group := range []string{"consumer", "share", "streams"} {
			c.AwaitLine(`"group":"` + group + `","member":"m","client_id":"app".*session timeout \(45s\).*evicted a member`)
			history(group, "joined", "rebalanced", "evicted")
		}

		// The history survives a move of the coordinator.
		p := c.Image().Topic("__consumer_offsets").Partitions[0]
		must(admin.AlterBrokerConfigs(ctx, []kadm.AlterConfig{{Name: "broker.mode", Value: new("maintenance")}}, p.Leader))
		c.AwaitLine("group coordinator loaded")
		member.Close()
		c.AwaitLine(`"group":"classic","topic":"orders".*offsets of a group expired`)
		history("classic", "joined", "rebalanced", "left", "offsets expired")
	})
}

package cluster

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/tests/kit/clustertest"
)

func TestLeaderEpochsNeverGoBack(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 1}, func(t *testing.T, c *clustertest.Cluster) {
		check := func(_ any, err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		admin := kadm.NewClient(c.Client())
		epochOf := func(topic string, partition int) int32 {
			return c.Image().Topic(topic).Partitions[partition].LeaderEpoch
		}
		restart := func() {
			c.Stop(1)
			c.Start(1)
		}
		for _, topic := range []string{"old", "young", "new"} {
			restart()
			check(admin.CreateTopic(t.Context(), 1, 1, nil, topic))
			if epoch := epochOf(topic, 0); epoch != 0 {
				t.Fatalf("before any deletion, a topic begins at epoch %d", epoch)
			}
		}
		highest := epochOf("old", 0)
		if young := epochOf("young", 0); young == 0 || young >= highest {
			t.Fatalf("the restarts have left the epochs %d and %d", young, highest)
		}
		check(admin.DeleteTopics(t.Context(), "unknown", "young", "old"))
		check(admin.DeleteTopic(t.Context(), "new"))
		restart()

		check(admin.CreateTopic(t.Context(), 1, 1, nil, "old"))
		check(admin.CreatePartitions(t.Context(), 1, "old"))
		if created, added := epochOf("old", 0), epochOf("old", 1); created != highest+1 || added != highest+1 {
			t.Errorf("the partitions begin at the epochs %d and %d, want %d", created, added, highest+1)
		}
		client := c.Client(kgo.ConsumeTopics("old"))
		check(client.ProduceSync(t.Context(), &kgo.Record{Topic: "old"}).First())
		if got := client.PollRecords(t.Context(), 1).Records(); len(got) != 1 || got[0].Offset != 0 || got[0].LeaderEpoch != highest+1 {
			t.Errorf("the new topic has %+v", got)
		}
	})
}

package cluster

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/storage"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// Node 1 is the controller. Broker 2 keeps the records, and the file of broker 3 lacks that line.
func TestOneFileDeletesNoRecords(t *testing.T) {
	testutil.OnlyInFull(t, "simulates a long time or much data")
	for _, row := range []struct{ line, key, applied, dynamic string }{
		{"log.retention.hours=-1", "retention.ms", "-1", "log.retention.ms=86400000"},
		{"log.retention.minutes=86400", "retention.ms", "5184000000", "log.retention.ms=86400000"},
		{"log.cleanup.policy=compact", "cleanup.policy", "", "log.cleanup.policy=delete"},
	} {
		o := clustertest.Options{Voters: 1, SeparateRoles: true, Settings: []string{"log.retention.check.interval.ms=10000"}}
		clustertest.RunCase(t, row.line, o, func(t *testing.T, cluster *clustertest.Cluster) {
			cluster.NodeSettings = map[int32][]string{2: {row.line}}
			cluster.StartTogether([]int32{1, 2, 3})
			cluster.AwaitBrokers(2)
			c := ruledCluster{cluster, t, kadm.NewClient(cluster.Node(3).Client())}
			c.CreateTopicOn("ledger", [][]int32{{3}})
			old := &kgo.Record{Topic: "ledger", Key: []byte("k"), Value: []byte("v"), Timestamp: time.Now().Add(-30 * 24 * time.Hour)}
			c.allows(c.Client().ProduceSync(t.Context(), old).FirstErr())
			wantStart := func(want int64) {
				t.Helper()
				time.Sleep(2 * time.Minute) // simulated: retention has run several times
				starts, err := kadm.NewClient(c.Node(3).Client()).ListStartOffsets(t.Context(), "ledger")
				if got, _ := starts.Lookup("ledger", 0); err != nil || got.Err != nil || got.Offset != want {
					t.Fatalf("the log starts at %+v, want %d: %v", got, want, err)
				}
			}
			wantStart(0)

			c.Stop(2)
			c.Stop(3)
			c.Start(3)
			wantStart(0)
			describe := kmsg.NewPtrDescribeConfigsRequest()
			describe.Resources = []kmsg.DescribeConfigsRequestResource{
				{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "ledger", ConfigNames: []string{row.key}},
				{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: "3", ConfigNames: []string{"log." + row.key}},
			}
			resp, err := describe.RequestWith(t.Context(), c.Node(3).Client())
			c.allows(err)
			for _, r := range resp.Resources {
				if got := r.Configs[0].Value; got == nil || *got != row.applied {
					t.Errorf("%s is not described as %q: %+v", r.ResourceName, row.applied, r.Configs)
				}
			}

			c.allows(c.altered(kadm.NewClient(c.Node(3).Client()).AlterBrokerConfigs(t.Context(), configChange(row.dynamic))))
			wantStart(1)
		})
	}
}

func TestALowerRetentionAppliesWithTheLastRestart(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Voters: 1, SeparateRoles: true}, func(t *testing.T, c *clustertest.Cluster) {
		c.StartTogether([]int32{1, 2, 3}, "log.retention.hours=-1") // the controller's file does not count
		c.AwaitBrokers(2)
		c.CreateTopicOn("ledger", [][]int32{{2}})
		ledgerPartition := storage.TopicPartition{Topic: "ledger"}
		for _, id := range []int32{2, 3} {
			if got := c.Node(2).Logs.Log(ledgerPartition).Config().RetentionMs; got != -1 {
				t.Fatalf("before the restart of broker %d, the retention is %d", id, got)
			}
			c.Stop(id)
			c.Start(id, "log.retention.hours=1")
			c.AwaitBrokers(2)
			c.Await("the count for the alert", func(img *metadata.Image) bool { return img.ShorterRetentions() == int(3-id) })
		}
		if len(c.Logged("another broker's file keeps records longer")) == 0 {
			t.Error("no broker has logged that the files differ")
		}
		clustertest.Soon(t, "the lower retention", func() bool { return c.Node(2).Logs.Log(ledgerPartition).Config().RetentionMs == 3_600_000 })
	})
}

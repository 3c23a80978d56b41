package node_test

import (
	"cmp"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/broker/lag"
	"github.com/gregor-broker/gregor/console/curves"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
)

// TestLagInSeconds has each group read three partitions, of which its coordinator leads one.
func TestLagInSeconds(t *testing.T) {
	options := clustertest.Options{Nodes: 3, Voters: 3, Settings: []string{"http.address=127.0.0.1:0", "offsets.topic.num.partitions=1", "offsets.topic.replication.factor=1"}}
	clustertest.Run(t, options, func(t *testing.T, c *clustertest.Cluster) {
		admin := kadm.NewClient(c.Client())
		c.CreateTopic("t", 3, 1)
		hour := time.Hour.Milliseconds()
		for p := range int32(3) {
			write, _ := writeAndRead("t", p, "")
			write.Topics[0].Partitions[0].Records = protocol.AppendBatch(nil, protocol.BatchParams{BaseTimestamp: time.Now().UnixMilli() - 5*hour, Codec: protocol.Gzip},
				[]protocol.Record{{}, {OffsetDelta: 1, TimestampDelta: 2 * hour}})
			clustertest.Soon(t, "the write", func() bool {
				leader, _ := c.Node(1).Image().Topic("t").LeaderOf(p)
				resp, err := c.Node(1).ConsoleCluster().Ask(t.Context(), localViewer, leader, write)
				return err == nil && resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode == 0
			})
			for offset, group := range []string{"g5", "g3", "g0"} { // named by their hours
				if err := admin.CommitAllOffsets(t.Context(), group, kadm.Offsets{"t": {p: {Topic: "t", Partition: p, At: int64(offset), LeaderEpoch: -1}}}); err != nil {
					t.Fatal(err)
				}
			}
		}
		clustertest.Soon(t, "nine series", func() bool {
			found := 0
			for _, n := range c.Nodes() {
				for name, seconds := range clustertest.Samples(t, n, "/metrics/kafka") {
					if strings.HasPrefix(name, fmt.Sprintf(`gregor_group_lag_seconds{consumergroup="g%d"`, int(seconds/3600))) {
						found++
					}
				}
			}
			return found == 9
		})
		for _, n := range c.Nodes() {
			clustertest.Soon(t, "the group's page", func() bool {
				_, page := n.Do(http.MethodGet, "/ui/group?id=g3", "")
				return strings.Count(page, ">3 h<") == 4
			})
		}
		clustertest.Soon(t, "the curve of the lag", func() bool {
			var sum curves.Curve
			now := time.Now()
			for id, n := range c.Nodes() {
				n.RecordSample(now)
				for _, s := range c.Node(id%3+1).ConsoleCluster().Curves(t.Context(), id, curves.Question{Until: curves.Tick(now), Groups: []string{"g5"}}).Series {
					sum.Add(&s.Curve)
				}
			}
			return sum[curves.Points-1] == 6
		})
	})
}

// TestMarkerIsNoLag: a consumer of transactions commits the offset of the last marker, and stays there.
func TestMarkerIsNoLag(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		n := c.Standalone()
		n.CreateTopic("t", 1, 1)
		cl := n.Client(kgo.TransactionalID("pay"))
		defer cl.Close()
		marker := lag.Position{Topic: "t", Offset: 1}
		for round, want := range []time.Duration{0, time.Hour} {
			now := time.Now().Truncate(time.Second)
			if err := cmp.Or(cl.BeginTransaction(), cl.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Timestamp: now.Add(-time.Hour)}).FirstErr(), cl.EndTransaction(t.Context(), kgo.TryCommit)); err != nil {
				t.Fatal(err)
			}
			var unread lag.Unread
			clustertest.Soon(t, "the marker", func() bool {
				unread = n.LagMeter().Measure(t.Context(), []lag.Position{marker, {Topic: "gone"}, {Topic: "t", Partition: -1}})[marker]
				return unread.End == int64(2*round+2)
			})
			if age, ok := unread.Age(now); !ok || age != want {
				t.Errorf("after transaction %d: %v, want %v", round, age, want)
			}
		}
	})
}

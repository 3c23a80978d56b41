package cluster

import (
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
)

// brokerAt sends one kind of request to a broker in a fixed version, whichever broker leads.
func (c *ledBy1) brokerAt(id int32, key kmsg.Key, version int16) *kgo.Broker {
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(key.Int16(), version)
	return c.Node(id).Client(kgo.MaxVersions(versions)).SeedBrokers()[0]
}

func TestFetchWithAnOldEpochIsSentToTheLeader(t *testing.T) {
	withLedBy1(t, func(t *testing.T, c *ledBy1) {
		c.check(nil, c.elect2())
		c.Await("the new leader", func(img *metadata.Image) bool { return img.Topic("t").Partitions[0].Leader == 2 })
		for _, tc := range []struct {
			broker  int32
			version int16
			want    *kerr.Error
			leader  int32
		}{
			{broker: 1, version: 16, want: kerr.NotLeaderForPartition, leader: 2},
			{broker: 2, version: 16, want: kerr.FencedLeaderEpoch, leader: 2},
			{broker: 1, version: 15, want: kerr.FencedLeaderEpoch, leader: -1},
		} {
			req := fetchFromStart(c.Image().Topic("t"))
			req.Topics[0].Partitions[0].CurrentLeaderEpoch = 0
			resp, err := req.RequestWith(t.Context(), c.brokerAt(tc.broker, kmsg.Fetch, tc.version))
			c.check(nil, err)
			if p := resp.Topics[0].Partitions[0]; p.ErrorCode != tc.want.Code || p.CurrentLeader.LeaderID != tc.leader {
				t.Errorf("%+v: got %v and leader %d", tc, kerr.ErrorForCode(p.ErrorCode), p.CurrentLeader.LeaderID)
			}
		}
	})
}

// The consumer is paused during an unclean election, and so learns of the new leader only from the old leader's response.
func TestConsumerThatIsSentToTheLeaderDetectsTruncation(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 3}, func(t *testing.T, c *clustertest.Cluster) {
		c.CreateTopicOn("t", [][]int32{{1, 2}}, "unclean.leader.election.enable=true", "min.insync.replicas=1")
		c.Produce("t", "kept")
		c.Stop(2)
		c.Produce("t", "lost")
		consumer := c.Client(kgo.ConsumeTopics("t"), kgo.MetadataMaxAge(time.Hour), kgo.ConnIdleTimeout(10*time.Second))
		if read := consumer.PollFetches(t.Context()).NumRecords(); read != 2 {
			t.Fatalf("read %d records", read)
		}
		consumer.PauseFetchTopics("t")
		time.Sleep(time.Minute) // simulated time, in which the consumer closes its connections
		c.Stop(1)
		c.Start(2)
		c.Await("the unclean leader", func(img *metadata.Image) bool { return img.Topic("t").Partitions[0].Leader == 2 })
		c.Produce("t", "new", "newer")
		c.Start(1)
		c.AwaitISR("t", 2)
		consumer.ResumeFetchTopics("t")
		err := consumer.PollFetches(t.Context()).Err()
		if loss, ok := errors.AsType[*kgo.ErrDataLoss](err); !ok || loss.ResetTo != 1 {
			t.Errorf("got %v, want a loss from offset 1", err)
		}
	})
}

package cluster

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/link/follow"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/transcript"
)

// A consumer of Java 4.4 may throw when it is sent away, and would wait for ever on a connection that stays open then.
func TestClientsThatMeanTheSource(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		f := newFollowing(t, c)
		f.add(follow.AddRequest{})
		source := f.here.Image().Link().Cluster
		greet := func(cluster string, broker int32, want int16) {
			t.Helper()
			conn := f.here.Dial(f.here.Addr(""))
			defer conn.Close()
			f.must(conn.SetDeadline(time.Now().Add(30 * time.Second)))
			req := kmsg.NewPtrApiVersionsRequest()
			req.Version, req.ClientSoftwareName, req.ClientSoftwareVersion, req.ClusterID, req.NodeID = 5, "test", "1", &cluster, broker
			_, err := conn.Write(kmsg.NewRequestFormatter().AppendRequest(nil, req, 1))
			f.must(err)
			var head [10]byte // size, correlation id and error code
			_, err = io.ReadFull(conn, head[:])
			f.must(err)
			if got := int16(binary.BigEndian.Uint16(head[8:])); got != want {
				t.Fatalf("broker %d of %s: error %d, not %d", broker, cluster, got, want)
			}
			if want != 0 {
				if _, err := io.ReadAll(conn); err != nil {
					t.Fatalf("the connection does not end: %v", err)
				}
			}
		}
		away := kerr.RebootstrapRequired.Code
		greet(source, 1, away)
		f.mustSwitch()
		greet(source, 1, 0)
		greet(source, 2, away)
		greet("another", 1, away)
	})
}

// A producer that only writes never looks for a coordinator. It must hear that its transaction did not come along,
// also in a cluster that has no log of transactions yet.
func TestProducerHearsThatItsTransactionStayedBehind(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		f := newFollowing(t, c)
		id := "x"
		p := f.busySource().Init(5, id, 600_000, transcript.Nobody)
		f.add(follow.AddRequest{Groups: metadata.GroupsByOffsets})
		f.copied()
		f.mustSwitch()
		req := &kmsg.ProduceRequest{TransactionID: &id, Acks: -1, TimeoutMillis: 5000, Topics: []kmsg.ProduceRequestTopic{{
			Topic: "a", Partitions: []kmsg.ProduceRequestTopicPartition{{Records: protocol.AppendBatch(nil,
				protocol.BatchParams{Transactional: true, Producer: &protocol.Producer{ID: p.ID, Epoch: p.Epoch}}, []protocol.Record{{}})}},
		}}}
		here := clustertest.NewTranscript(f.t, f.here)
		f.until("the producer is refused for good", func(*follow.Status) bool {
			return here.Ask(req, 12).(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode == kerr.InvalidProducerIDMapping.Code
		})
	})
}

// The cluster has two brokers, because a client that any broker gives metadata would stay.
func TestClientsReturnToTheSourceAfterAFailedSwitch(t *testing.T) {
	t.Parallel()
	for name, hasGroups := range quickCases(map[string]bool{"the source has groups": true, "the source has no group yet": false}, "the source has groups") {
		clustertest.RunCase(t, name, clustertest.Options{Nodes: 2, Voters: 1, Settings: fewShards}, func(t *testing.T, c *clustertest.Cluster) {
			f := newFollowing(t, c)
			f.here = c.Node(1)
			f.source.CreateTopic("orders", 1, -1)
			f.source.CreateTopic("results", 1, -1)
			f.here.CreateTopic("mine", 1, -1)
			f.source.Produce("orders", "a")
			if hasGroups {
				f.commit(f.source, "billing", "orders", 1)
			}
			f.add(follow.AddRequest{})
			f.copied(c.Node(2))

			var target atomic.Pointer[clustertest.Node]
			target.Store(f.here)
			bootstrap := f.relay(func() string { return target.Load().Addr("") }, func() {})
			application := func(id string, opts ...kgo.Opt) *kgo.Client {
				return c.Client(append(opts, kgo.SeedBrokers(bootstrap), kgo.ClientID(id), kgo.MetadataMinAge(10*time.Millisecond))...)
			}
			acknowledged := make(chan error, 1)
			application("producer").Produce(f.ctx, &kgo.Record{Topic: "results", Value: []byte("moved")}, func(_ *kgo.Record, err error) { acknowledged <- err })
			// An automatic commit during a JoinGroup waits for a mutex of franz-go, and that stops the simulated clock.
			consumer := application("consumer", kgo.ConsumerGroup("clerks"), kgo.ConsumeTopics("orders"), kgo.AutoCommitInterval(time.Hour))
			f.switchOver(follow.SwitchRequest{Cancel: true})

			metadataOf := func(n *clustertest.Node, clientID, topic string) error {
				req := &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}}}
				resp, err := f.client(n, kgo.ClientID(clientID), kgo.SoftwareNameAndVersion("apache-kafka-java", "4.4.0")).SeedBrokers()[0].Request(f.ctx, req)
				f.must(err)
				return kerr.ErrorForCode(resp.(*kmsg.MetadataResponse).ErrorCode)
			}
			for id, n := range c.Nodes() {
				for _, client := range []string{"producer", "consumer"} {
					f.until(fmt.Sprint("broker ", id, " sends the ", client, " back"), func(*follow.Status) bool {
						return errors.Is(metadataOf(n, client, "orders"), kerr.RebootstrapRequired)
					})
				}
				if err := errors.Join(metadataOf(n, "administrator", "orders"), metadataOf(n, "producer", "mine")); err != nil {
					t.Errorf("broker %d rejects a client that is not the source's: %v", id, err)
				}
			}
			if err := f.here.Follow().Remove(f.ctx, "old", false); err == nil || !strings.Contains(err.Error(), "still connected") {
				t.Fatalf("removing the link while clients wait here: %v", err)
			}

			target.Store(f.source)
			f.must(<-acknowledged)
			if got := f.source.Read("results", 1); got[0] != "moved" {
				t.Errorf("the source has %q", got)
			}
			for records := 0; records == 0; { // it has joined its group only at the source
				fetches := consumer.PollFetches(f.ctx)
				f.must(fetches.Err()) // a consumer that is not sent back fails to join after its session timeout
				records = fetches.NumRecords()
			}
			consumer.Close()
			f.mustSwitch()
			if err := metadataOf(f.here, "producer", "orders"); err != nil {
				t.Errorf("after the next switch: %v", err)
			}
		})
	}
}

// A consumer that has read further at the source must neither start over nor be told of a truncation.
func TestConsumerAheadOfAShadowWaits(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, cluster *clustertest.Cluster) {
		f := newFollowing(t, cluster)
		f.source.CreateTopic("orders", 1, -1)
		f.source.Produce("orders", "a")
		f.add(follow.AddRequest{})
		f.reaches("orders", 1)
		f.must(f.here.Follow().Change(f.ctx, "old", follow.Change{Paused: new(true)}))
		f.source.Produce("orders", "b", "c", "d")
		at := kgo.NewOffset().At(3).WithEpoch(0)
		c := f.client(f.here, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{"orders": {0: at}}), kgo.ConsumeResetOffset(kgo.NoResetOffset()))
		req := kmsg.NewPtrFetchRequest()
		req.Topics = []kmsg.FetchRequestTopic{{
			Topic: "orders", TopicID: f.here.Image().Topic("orders").ID,
			Partitions: []kmsg.FetchRequestTopicPartition{{FetchOffset: 3, CurrentLeaderEpoch: -1, PartitionMaxBytes: 1000}},
		}}
		resp, err := c.Broker(int(f.here.ID())).Request(f.ctx, req)
		f.must(err)
		if p := resp.(*kmsg.FetchResponse).Topics[0].Partitions[0]; p.ErrorCode != 0 || p.DivergingEpoch.EndOffset >= 0 || p.HighWatermark != 1 {
			t.Fatalf("%+v", p)
		}
		f.must(f.here.Follow().Change(f.ctx, "old", follow.Change{Paused: new(false)}))
		if got := c.PollFetches(f.ctx); got.Err() != nil || string(got.Records()[0].Value) != "d" {
			t.Fatalf("%v, %v", got.Err(), got.Records())
		}
	})
}

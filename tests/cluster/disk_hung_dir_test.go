package cluster

import (
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/storage"
	"github.com/gregor-broker/gregor/storage/vfs"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
	"github.com/gregor-broker/gregor/tests/kit/transcript"
)

// Broker 1 has two log directories. A write hangs in one of them and holds its log's locks, from before the stall is
// noticed. Whatever serves both directories must continue with the other. Add new services of that kind here.
func TestNothingWaitsForAHungLogDirectory(t *testing.T) {
	testutil.OnlyInFull(t, "waits for seconds on the real clock")
	clustertest.Run(t, clustertest.Options{Voters: 3, RealClock: true, Settings: []string{
		"log.dir.stall.timeout.ms=0", "replica.lag.time.max.ms=600000", "failure.detector.timeout.ms=0",
		"transaction.abort.timed.out.transaction.cleanup.interval.ms=50", "transaction.partition.verification.enable=false",
	}}, func(t *testing.T, c *clustertest.Cluster) {
		c.NodeSettings[1] = []string{"log.dirs=/healthy,/hung", "http.address=127.0.0.1:0"}
		c.StartTogether([]int32{1, 2, 3})
		c.Node(1).Await("three brokers", clustertest.Serving(3))
		for _, p := range []struct {
			topic, dir string
			replicas   []int32
		}{
			{metadata.TransactionsTopic, "/healthy", []int32{1}},
			{"stuck", "/hung", []int32{1}},
			{"leaves", "/hung", []int32{1, 3}},
			{"comes", "/healthy", []int32{2, 1}},
			{"a", "/healthy", []int32{1}},
		} {
			c.Node(1).Logs.Prefer(storage.TopicPartition{Topic: p.topic}, p.dir)
			c.CreateTopicOn(p.topic, [][]int32{p.replicas})
		}
		// The helpers of cutCluster poll; broker 1 has both of its roles here.
		poll := &cutCluster{t: t, scribe: map[int32]*transcript.Client{}}
		connect := func(broker int32) {
			s := clustertest.NewTranscript(t, c.Node(broker))
			poll.scribe[coordinatorBroker], poll.scribe[partitionBroker] = s, s
		}
		succeeds := func(request func(*transcript.Client)) {
			t.Helper()
			poll.eventually(coordinatorBroker, request, "NONE")
		}
		var ending, inherited transcript.ProducerID
		connect(1)
		succeeds(func(s *transcript.Client) { ending = s.Init(5, "ending", 600_000, transcript.Nobody) })
		succeeds(func(s *transcript.Client) { inherited = s.Init(5, "inherited", 600_000, transcript.Nobody) })
		succeeds(func(s *transcript.Client) { s.Produce(12, new("ending"), ending, 0, true, "leaves:0") })
		connect(2)
		succeeds(func(s *transcript.Client) { s.Produce(12, new("inherited"), inherited, 0, true, "comes:0") })

		setConfigs(t, c, metadata.ConfigResource{Type: metadata.ConfigBroker, Name: "1"}, map[string]string{"log.dir.stall.timeout.ms": "500"})
		until := make(chan struct{})
		t.Cleanup(sync.OnceFunc(func() { close(until) }))
		c.Disk(1).SetRule(func(op vfs.Op) *vfs.Fault {
			if op.Kind == vfs.OpWrite && strings.HasPrefix(op.Name, "/hung/") && strings.HasSuffix(op.Name, ".log") {
				return &vfs.Fault{Until: until}
			}
			return nil
		})
		connect(1)
		succeeds(func(s *transcript.Client) { s.End(5, "ending", ending, true) }) // its marker is the write that hangs
		for page, name := range map[string]string{"/metrics": `gregor_log_dir_online{dir="/healthy"}`, "/metrics/kafka": "kafka_server_replicamanager_leadercount"} {
			if scrapePage(t, c.Node(1), page)[name] == 0 {
				t.Errorf("%s lacks %s", page, name)
			}
		}
		c.Node(1).Await("broker 3 leads", func(img *metadata.Image) bool { return img.Topic("leaves").Partitions[0].Leader == 3 })

		connect(1) // the stall has closed the connections that were waiting
		poll.eventually(coordinatorBroker, func(s *transcript.Client) { s.Describe("ending") }, "CompleteCommit")
		if dirs := poll.scribe[coordinatorBroker].Ask(kmsg.NewPtrDescribeLogDirsRequest(), 4).(*kmsg.DescribeLogDirsResponse).Dirs; len(dirs) != 2 {
			t.Errorf("log directories: %+v", dirs)
		}
		c.Stop(2)
		succeeds(func(s *transcript.Client) { s.Produce(12, new("inherited"), inherited, 1, true, "comes:0") })
		succeeds(func(s *transcript.Client) { s.End(5, "inherited", inherited, true) })
		poll.eventually(coordinatorBroker, func(s *transcript.Client) { s.Describe("inherited") }, "CompleteCommit")

		// The sweep finds a transaction without a coordinator, and the repair asks all partitions.
		succeeds(func(s *transcript.Client) {
			s.Produce(11, new("none"), transcript.ProducerID{ID: 1 << 40}, 0, true, "a:0")
		})
		poll.holdsOn(c.Node(1), "a:0", "a")
	})
}

// The write that hangs is the shard's own, so the replica cannot resign.
func TestShardOnAHungDiskHoldsUpNoListing(t *testing.T) {
	testutil.OnlyInFull(t, "waits for a hung disk on the real clock")
	options := clustertest.Options{Nodes: 3, Voters: 3, RealClock: true, Settings: []string{"log.dir.stall.timeout.ms=0", "failure.detector.timeout.ms=0"}}
	clustertest.Run(t, options, func(t *testing.T, c *clustertest.Cluster) {
		c.CreateTopicOn(metadata.TransactionsTopic, [][]int32{{1, 2, 3}})
		poll := &cutCluster{t: t, scribe: map[int32]*transcript.Client{coordinatorBroker: clustertest.NewTranscript(t, c.Node(1))}}
		poll.eventually(coordinatorBroker, func(s *transcript.Client) { s.Init(5, "first", 600_000, transcript.Nobody) }, "NONE")

		setConfigs(t, c, metadata.ConfigResource{Type: metadata.ConfigBroker, Name: "1"}, map[string]string{"log.dir.stall.timeout.ms": "500"})
		until := make(chan struct{})
		t.Cleanup(sync.OnceFunc(func() { close(until) }))
		c.Disk(1).SetRule(func(op vfs.Op) *vfs.Fault {
			if op.Kind == vfs.OpWrite && strings.HasSuffix(op.Name, ".log") {
				return &vfs.Fault{Until: until}
			}
			return nil
		})
		second := c.Node(2).Client(kgo.TransactionalID("second"))
		_, _, _ = second.ProducerID(t.Context()) // its record is the write that hangs, until the stall closes the connection
		c.Node(1).Await("another leader", func(img *metadata.Image) bool { return img.Topic(metadata.TransactionsTopic).Partitions[0].Leader > 1 })
		if left := c.Node(1).Txns.Partitions(); len(left) > 0 {
			t.Fatalf("the broker still has the shards %v", left)
		}
		listed := clustertest.NewTranscript(t, c.Node(1)).Ask(kmsg.NewPtrListTransactionsRequest(), 0).(*kmsg.ListTransactionsResponse)
		if listed.ErrorCode != 0 || len(listed.TransactionStates) > 0 {
			t.Errorf("the list is %+v", listed)
		}
	})
}

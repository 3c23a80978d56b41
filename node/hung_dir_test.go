package node

import (
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/storage"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// Broker 1 has two log directories. A write hangs in one of them and holds its log's locks, from before the stall is
// noticed. Whatever serves both directories must continue with the other. Add new services of that kind here.
func TestNothingWaitsForAHungLogDirectory(t *testing.T) {
	t.Parallel()
	inMemoryOnRealClock(t)
	c := newCluster(t, 3, "log.dir.stall.timeout.ms=0", "replica.lag.time.max.ms=600000", "failure.detector.timeout.ms=0",
		"transaction.abort.timed.out.transaction.cleanup.interval.ms=50", "transaction.partition.verification.enable=false")
	disk := vfs.NewFaulty(vfs.NewMem(), nil)
	c.files[1], c.own[1] = disk, []string{"log.dirs=/healthy,/hung", "http.address=127.0.0.1:0"}
	c.start("broker,controller", 1, 2, 3)
	c.await(1, "three brokers", serving(3))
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
		c.nodes[1].logs.Prefer(storage.TopicPartition{Topic: p.topic}, p.dir)
		topic := metadata.NewTopic{Name: p.topic, Partitions: -1, ReplicationFactor: -1, Assignment: []metadata.PartitionAssignment{{Replicas: p.replicas}}}
		if r := c.nodes[1].controller.CreateTopics(t.Context(), []metadata.NewTopic{topic}, false); r[0].Err != nil {
			t.Fatal(r)
		}
		for id := range c.nodes {
			c.await(id, "the topic", func(img *metadata.Image) bool { return img.Topic(p.topic) != nil })
		}
	}
	// The helpers of cutCluster poll; broker 1 has both of its roles here.
	poll := &cutCluster{t: t, nodes: map[int32]*Node{partitionBroker: c.nodes[1]}, scribe: map[int32]*scribe{}}
	connect := func(broker int32) {
		s := newScribe(t, c.nodes[broker].Addr(""), "")
		poll.scribe[coordinatorBroker], poll.scribe[partitionBroker] = s, s
	}
	succeeds := func(request func(*scribe)) {
		t.Helper()
		poll.eventually(coordinatorBroker, request, "NONE")
	}
	var ending, inherited producerID
	connect(1)
	succeeds(func(s *scribe) { ending = s.init(5, "ending", 600_000, nobody) })
	succeeds(func(s *scribe) { inherited = s.init(5, "inherited", 600_000, nobody) })
	succeeds(func(s *scribe) { s.produce(12, new("ending"), ending, 0, true, "leaves:0") })
	connect(2)
	succeeds(func(s *scribe) { s.produce(12, new("inherited"), inherited, 0, true, "comes:0") })

	c.alterConfigs(metadata.ConfigResource{Type: metadata.ConfigBroker, Name: "1"}, map[string]string{"log.dir.stall.timeout.ms": "500"})
	until := make(chan struct{})
	t.Cleanup(sync.OnceFunc(func() { close(until) }))
	disk.SetRule(func(op vfs.Op) *vfs.Fault {
		if op.Kind == vfs.OpWrite && strings.HasPrefix(op.Name, "/hung/") && strings.HasSuffix(op.Name, ".log") {
			return &vfs.Fault{Until: until}
		}
		return nil
	})
	connect(1)
	succeeds(func(s *scribe) { s.end(5, "ending", ending, true) }) // its marker is the write that hangs
	for page, name := range map[string]string{"/metrics": `gregor_log_dir_online{dir="/healthy"}`, "/metrics/kafka": "kafka_server_replicamanager_leadercount"} {
		if scrapePage(t, c.nodes[1], page)[name] == 0 {
			t.Errorf("%s lacks %s", page, name)
		}
	}
	c.await(1, "broker 3 leads", func(img *metadata.Image) bool { return img.Topic("leaves").Partitions[0].Leader == 3 })

	connect(1) // the stall has closed the connections that were waiting
	poll.eventually(coordinatorBroker, func(s *scribe) { s.describe("ending") }, "CompleteCommit")
	if dirs := poll.scribe[coordinatorBroker].ask(kmsg.NewPtrDescribeLogDirsRequest(), 4).(*kmsg.DescribeLogDirsResponse).Dirs; len(dirs) != 2 {
		t.Errorf("log directories: %+v", dirs)
	}
	c.stop(2)
	succeeds(func(s *scribe) { s.produce(12, new("inherited"), inherited, 1, true, "comes:0") })
	succeeds(func(s *scribe) { s.end(5, "inherited", inherited, true) })
	poll.eventually(coordinatorBroker, func(s *scribe) { s.describe("inherited") }, "CompleteCommit")

	// The sweep finds a transaction without a coordinator, and the repair asks all partitions.
	succeeds(func(s *scribe) { s.produce(11, new("none"), producerID{id: 1 << 40}, 0, true, "a:0") })
	poll.holds("a:0", "a")
}

// The write that hangs is the shard's own, so the replica cannot resign.
func TestShardOnAHungDiskHoldsUpNoListing(t *testing.T) {
	t.Parallel()
	inMemoryOnRealClock(t)
	c := newCluster(t, 3, "log.dir.stall.timeout.ms=0", "failure.detector.timeout.ms=0")
	disk := vfs.NewFaulty(vfs.NewMem(), nil)
	c.files[1] = disk
	c.start("broker,controller", 1, 2, 3)
	c.await(1, "three brokers", serving(3))
	topic := metadata.NewTopic{
		Name: metadata.TransactionsTopic, Partitions: -1, ReplicationFactor: -1, Assignment: []metadata.PartitionAssignment{{Replicas: []int32{1, 2, 3}}},
	}
	if r := c.nodes[1].controller.CreateTopics(t.Context(), []metadata.NewTopic{topic}, false); r[0].Err != nil {
		t.Fatal(r)
	}
	poll := &cutCluster{t: t, scribe: map[int32]*scribe{coordinatorBroker: newScribe(t, c.nodes[1].Addr(""), "")}}
	poll.eventually(coordinatorBroker, func(s *scribe) { s.init(5, "first", 600_000, nobody) }, "NONE")

	c.alterConfigs(metadata.ConfigResource{Type: metadata.ConfigBroker, Name: "1"}, map[string]string{"log.dir.stall.timeout.ms": "500"})
	until := make(chan struct{})
	t.Cleanup(sync.OnceFunc(func() { close(until) }))
	disk.SetRule(func(op vfs.Op) *vfs.Fault {
		if op.Kind == vfs.OpWrite && strings.HasSuffix(op.Name, ".log") {
			return &vfs.Fault{Until: until}
		}
		return nil
	})
	second := newClient(t, kgo.SeedBrokers(c.nodes[2].Addr("")), kgo.TransactionalID("second"))
	_, _, _ = second.ProducerID(t.Context()) // its record is the write that hangs, until the stall closes the connection
	c.await(1, "another leader", func(img *metadata.Image) bool { return img.Topic(metadata.TransactionsTopic).Partitions[0].Leader > 1 })
	if left := c.nodes[1].txns.Partitions(); len(left) > 0 {
		t.Fatalf("the broker still has the shards %v", left)
	}
	listed := newScribe(t, c.nodes[1].Addr(""), "").ask(kmsg.NewPtrListTransactionsRequest(), 0).(*kmsg.ListTransactionsResponse)
	if listed.ErrorCode != 0 || len(listed.TransactionStates) > 0 {
		t.Errorf("the list is %+v", listed)
	}
}

package cluster

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/storage"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
)

// dirsOf is where node 1 has the partitions of a topic.
func dirsOf(c *clustertest.Cluster, topic string) map[int32]string {
	in := map[int32]string{}
	for _, l := range c.Node(1).Logs.Logs() {
		if tp := l.TopicPartition(); tp.Topic == topic {
			in[tp.Partition] = l.Dir()
		}
	}
	return in
}

// moveReplica asks node 1 to move a partition.
func moveReplica(t *testing.T, c *clustertest.Cluster, topic string, partition int32, dir string) error {
	t.Helper()
	req := kmsg.NewPtrAlterReplicaLogDirsRequest()
	d := kmsg.NewAlterReplicaLogDirsRequestDir()
	d.Dir = dir
	tp := kmsg.NewAlterReplicaLogDirsRequestDirTopic()
	tp.Topic, tp.Partitions = topic, []int32{partition}
	d.Topics = append(d.Topics, tp)
	req.Dirs = append(req.Dirs, d)
	resp, err := req.RequestWith(t.Context(), c.Node(1).Client().SeedBrokers()[0])
	if err != nil {
		t.Fatal(err)
	}
	return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
}

// TestReplicasMove: replicas go from one log directory of a broker to the other while
// they lead, follow and are written; slow as they are told to be, also over a restart;
// a move ends with the topic, and a destination that fails takes nothing along.
func TestReplicasMove(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Voters: 2}, func(t *testing.T, c *clustertest.Cluster) {
		faulty, one, two := startTwoDirs(t, c)
		const partitions = 4
		other := func(dir string) string {
			if dir == one {
				return two
			}
			return one
		}
		c.Node(2).CreateTopicOn("t", [][]int32{{1, 2}, {1, 2}, {2, 1}, {2, 1}})
		cl := c.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(10*time.Millisecond), kgo.ProducerBatchCompression(kgo.NoCompression()))
		write := func(ctx context.Context, n int32, size int) error {
			return cl.ProduceSync(ctx, &kgo.Record{Topic: "t", Partition: n, Value: make([]byte, size)}).FirstErr()
		}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		var writers sync.WaitGroup
		var mu sync.Mutex
		written := map[int32]int64{}
		for n := range int32(partitions) {
			writers.Go(func() {
				for ctx.Err() == nil {
					if err := write(t.Context(), n, 300); err != nil {
						t.Error(err)
						return
					}
					mu.Lock()
					written[n]++
					mu.Unlock()
				}
			})
		}
		clustertest.Soon(t, "the replicas", func() bool { return len(dirsOf(c, "t")) == partitions })
		for range 3 {
			for n, dir := range dirsOf(c, "t") {
				if err := moveReplica(t, c, "t", n, other(dir)); err != nil {
					t.Fatal(err)
				}
				clustertest.Soon(t, fmt.Sprintf("t-%d in %s", n, other(dir)), func() bool { return dirsOf(c, "t")[n] == other(dir) })
			}
		}
		cancel()
		writers.Wait()
		c.AwaitISR("t", 2)
		clustertest.Soon(t, "the follower to have all", func() bool {
			for n := range int32(partitions) {
				for _, node := range c.Nodes() {
					p, err := node.Partitions.Partition("t", n)
					if err != nil || p.Snapshot().LogEnd != written[n] {
						return false
					}
				}
			}
			return true
		})
		sameLogs(t, c, "t", partitions)

		rate := func(v string) {
			t.Helper()
			setConfigs(t, c, metadata.ConfigResource{Type: metadata.ConfigBroker, Name: "1"}, map[string]string{"replica.alter.log.dirs.io.max.bytes.per.second": v})
		}
		moving := func() []storage.MoveInfo { return c.Node(1).Logs.Moves() }
		rate("1")
		for range 4 {
			if err := write(t.Context(), 0, 600<<10); err != nil {
				t.Fatal(err)
			}
		}
		from := dirsOf(c, "t")[0]
		if err := moveReplica(t, c, "t", 0, other(from)); err != nil {
			t.Fatal(err)
		}
		c.Stop(1)
		c.Start(1)
		clustertest.Soon(t, "the move to go on", func() bool { m := moving(); return len(m) == 1 && m[0].Dir == other(from) })
		if dirsOf(c, "t")[0] != from {
			t.Error("it moved at a byte per second")
		}
		rate("")
		clustertest.Soon(t, "the move to end", func() bool { return len(moving()) == 0 && dirsOf(c, "t")[0] == other(from) })
		c.Node(2).Await("in sync", func(img *metadata.Image) bool { return len(img.Topic("t").Partitions[0].ISR) == 2 })
		sameLogs(t, c, "t", 1)

		rate("1")
		c.CreateTopicOn("u", [][]int32{{1}})
		for range 3 {
			if err := cl.ProduceSync(t.Context(), &kgo.Record{Topic: "u", Value: make([]byte, 600<<10)}).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
		if err := moveReplica(t, c, "u", 0, other(dirsOf(c, "u")[0])); err != nil {
			t.Fatal(err)
		}
		if r := c.Node(1).Controller.DeleteTopics(t.Context(), []metadata.TopicRef{{Name: "u"}}); r[0].Err != nil {
			t.Fatal(r)
		}
		futures := func() (found []string) {
			for _, dir := range []string{one, two} {
				entries, err := faulty.List(dir)
				if err != nil {
					t.Fatal(err)
				}
				for _, e := range entries {
					if strings.HasSuffix(e.Name, "-future") {
						found = append(found, filepath.Join(dir, e.Name))
					}
				}
			}
			return found
		}
		clustertest.Soon(t, "the move to end with its topic", func() bool { return len(moving()) == 0 && len(futures()) == 0 })

		from = dirsOf(c, "t")[0]
		if err := moveReplica(t, c, "t", 0, other(from)); err != nil {
			t.Fatal(err)
		}
		faulty.SetRule(failsUnder(other(from)))
		rate("")
		clustertest.Soon(t, "the destination to be offline", func() bool { return c.Node(1).Logs.DirErr(other(from)) != nil })
		clustertest.Soon(t, "the move to end", func() bool { return len(moving()) == 0 })
		if err := write(t.Context(), 0, 100); err != nil {
			t.Fatal(err)
		}
		if c.Node(1).Logs.DirErr(from) != nil || dirsOf(c, "t")[0] != from {
			t.Error("the source went with the destination")
		}
		if err := moveReplica(t, c, "t", 0, other(from)); !errors.Is(err, kerr.KafkaStorageError) {
			t.Errorf("to a directory that failed: %v", err)
		}
		faulty.SetRule(nil)
		_ = c.Remove(1).Close(t.Context()) // says that a directory has failed
		c.Start(1)
		clustertest.Soon(t, "the move to be made at last", func() bool { return len(moving()) == 0 && dirsOf(c, "t")[0] == other(from) })
		c.Node(2).Await("in sync", func(img *metadata.Image) bool { return len(img.Topic("t").Partitions[0].ISR) == 2 })
		sameLogs(t, c, "t", partitions)
	})
}

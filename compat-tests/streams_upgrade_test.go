package compat

import (
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/compat-tests/harness"
)

// TestStreamsDuringAnUpgrade: three brokers that compact all the time are upgraded one by one under a Kafka Streams application.
// The application's results are right, and all replicas of all compacted topics have equal contents.
func TestStreamsDuringAnUpgrade(t *testing.T) {
	needAll(t)
	if *brokerFlag == "kafka" {
		t.Skip("the test upgrades gregor")
	}
	dir := t.TempDir()
	old, current := world.Previous(t), world.Gregor(t)
	c, err := harness.NewCluster(old, dir, 3, append([]string{
		"log.roll.ms=3000", "log.cleaner.backoff.ms=500", "log.cleaner.min.cleanable.ratio=0.01", "log.cleaner.delete.retention.ms=20000",
		"offsets.topic.num.partitions=4", "transaction.state.log.num.partitions=4",
	}, streamsBroker...)...)
	harness.Must(t, err)
	c.StartFor(t)
	runShopOn(t, c.Addrs(), shopKind{harness.KafkaVersion, "streams", "exactly_once_v2"}, func(s *shop) { s.upgrade(c.Nodes, current) })
	if files, _ := filepath.Glob(filepath.Join(dir, "*", "*", "*-changelog-*", "gregor.compaction")); len(files) == 0 {
		t.Error("no changelog was compacted")
	}
	awaitEqualReplicas(t, c.Client(t))
}

func (s *shop) upgrade(nodes []*harness.Broker, bin string) {
	a, b := s.start("a"), s.start("b")
	s.await("both run", func() bool { return s.state[a.m] == "RUNNING" && s.state[b.m] == "RUNNING" && len(s.seen) > 500 })
	restart := func(n *harness.Broker) {
		s.awaitInSync()
		if err := n.Stop(); err != nil {
			s.t.Fatal(err)
		}
		s.await("both go on without a broker", s.upToDate(300))
		n.Use(bin)
		if err := n.Start(); err != nil {
			s.t.Fatal(err)
		}
	}
	for _, n := range nodes {
		restart(n)
	}
	s.awaitInSync()
	s.end(a, syscall.SIGTERM)
	s.end(b, syscall.SIGTERM)
}

// awaitEqualReplicas compares the replicas until they are equal, because the coordinators' topics change for some time after the clients
// have stopped.
func awaitEqualReplicas(t *testing.T, cl *kgo.Client) {
	t.Helper()
	topics, err := kadm.NewClient(cl).ListTopicsWithInternal(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	partitions, keys := 0, 0
	topics.EachPartition(func(p kadm.PartitionDetail) {
		if !topics[p.Topic].IsInternal && !strings.HasSuffix(p.Topic, "-changelog") {
			return
		}
		harness.Poll{Limit: time.Minute, Gap: 200 * time.Millisecond}.Await(t, fmt.Sprint(p.Topic, "-", p.Partition), func(ctx context.Context) error {
			n, err := compareReplicas(ctx, cl, topics[p.Topic].ID, p)
			keys += n
			return err
		})
		partitions++
	})
	if t.Logf("the replicas of %d partitions agree on %d keys", partitions, keys); keys == 0 {
		t.Error("nothing was compared")
	}
}

func compareReplicas(ctx context.Context, cl *kgo.Client, id kadm.TopicID, p kadm.PartitionDetail) (keys int, _ error) {
	if len(p.Replicas) < 2 {
		return 0, fmt.Errorf("the partition has the replicas %v", p.Replicas)
	}
	var first map[string]string
	for i, broker := range p.Replicas {
		records, err := harness.ReadReplica(ctx, cl.Broker(int(broker)), id, p)
		contents := map[string]string{} // the last value of each key
		for _, r := range records {
			if contents[string(r.Key)] = string(r.Value); r.Value == nil {
				delete(contents, string(r.Key))
			}
		}
		switch {
		case err != nil:
			return 0, fmt.Errorf("broker %d: %w", broker, err)
		case i == 0:
			first = contents
		case !maps.Equal(contents, first):
			return 0, fmt.Errorf("broker %d has %d keys, and differs from broker %d with %d", broker, len(contents), p.Replicas[0], len(first))
		}
	}
	return len(first), nil
}

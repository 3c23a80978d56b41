package upgrade

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/compat-tests/harness"
)

// These tests begin with gregor's two features at level 0, as in a cluster that began before 0.4.0. Release 0.8.0 is the last one that
// serves that level. COMPAT(0.8)

const lowerFeatures = "kafka-features downgrade --feature gregor.election.version=0 --feature gregor.compaction.version=0"

var finalizedLevel = regexp.MustCompile(`gregor\.(?:election|compaction)\.version.*FinalizedVersionLevel: (\d+)`)

func awaitLevels(t *testing.T, at *harness.Broker, want string) {
	t.Helper()
	await(t, "both features at level "+want, func(ctx context.Context) error {
		out, err := run(ctx, world.Previous(t), at, "kafka-features describe")
		levels := finalizedLevel.FindAllStringSubmatch(out, -1)
		return errors.Join(err, unless(len(levels) == 2 && levels[0][1] == want && levels[1][1] == want, "%s", out))
	})
}

func startAtLevelZero(t *testing.T, layout harness.Layout) harness.Cluster {
	t.Helper()
	c, err := harness.NewClusterOf(world.Previous(t), nil, home(t, "nodes"), layout, "schema.registry.address=", "log.cleaner.backoff.ms=300")
	must(t, err)
	c.StartFor(t)
	mustRun(t, c.Nodes[0], lowerFeatures)
	awaitLevels(t, c.Nodes[0], "0")
	return c
}

// table is a compacted topic, with the keys that it must have.
type table struct {
	cluster harness.Cluster
	rounds  int
	want    map[string]string
}

func createTable(t *testing.T, c harness.Cluster) *table {
	t.Helper()
	must(t, c.CreateTopic(limited(t), harness.Topic{
		Name: "table", Partitions: 1, Configs: []string{"cleanup.policy=compact", "max.compaction.lag.ms=1000", "delete.retention.ms=1000"},
	}))
	tab := &table{cluster: c, want: map[string]string{}}
	tab.change(t)
	return tab
}

// change deletes some keys, replaces others, and leaves some alone for good.
func (tab *table) change(t *testing.T) {
	t.Helper()
	var records []*kgo.Record
	for i := tab.rounds * 20; i < 300; i++ {
		key, value := fmt.Sprint(i), fmt.Sprint(tab.rounds)
		r := &kgo.Record{Topic: "table", Key: []byte(key)}
		if delete(tab.want, key); i%7 != tab.rounds {
			r.Value, tab.want[key] = []byte(value), value
		}
		records = append(records, r)
	}
	must(t, tab.cluster.Produce(limited(t), records...))
	tab.rounds++
}

// awaitCompaction waits until the leader has removed the records that the last change has replaced.
func (tab *table) awaitCompaction(t *testing.T) {
	t.Helper()
	await(t, "the compaction", func(ctx context.Context) error {
		records, err := tab.cluster.Read(ctx, harness.ReadOptions{}, "table")
		return errors.Join(err, unless(len(records) <= 300, "%d records", len(records)))
	})
}

// check compares each replica with what was written.
func (tab *table) check(t *testing.T) {
	t.Helper()
	client := tab.cluster.Client(t)
	await(t, "equal replicas", func(ctx context.Context) error {
		topics, err := kadm.NewClient(client).ListTopics(ctx, "table")
		if err = errors.Join(err, topics.Error()); err != nil {
			return err
		}
		topic := topics["table"]
		for _, node := range tab.cluster.Nodes {
			records, err := harness.ReadReplica(ctx, client.Broker(node.ID), topic.ID, topic.Partitions[0])
			got := map[string]string{}
			for _, r := range records {
				if got[string(r.Key)] = string(r.Value); r.Value == nil {
					delete(got, string(r.Key))
				}
			}
			if err = errors.Join(err, unless(maps.Equal(got, tab.want), "broker %d has %v, want %v", node.ID, got, tab.want)); err != nil {
				return err
			}
		}
		return nil
	})
}

func TestRollingUpgradeFromLevelZero(t *testing.T) {
	c := startAtLevelZero(t, harness.Layout{Brokers: harness.Here(3)})
	must(t, c.CreateTopic(limited(t), harness.Topic{Name: "numbers", Partitions: 1}))
	tab, numbers := createTable(t, c), startWriter(t, c, "numbers")
	for _, node := range c.Nodes {
		must(t, node.Stop())
		tab.change(t)
		tab.awaitCompaction(t)
		restart(t, c, node, world.Gregor(t))
		awaitLevels(t, c.Nodes[2], "1")
	}
	tab.check(t)
	if out, err := run(limited(t), world.Previous(t), c.Nodes[0], lowerFeatures); err == nil || !strings.Contains(out, "only supports versions 1-1") {
		t.Errorf("a downgrade after the upgrade: %v\n%s", err, out)
	}
	restart(t, c, c.Nodes[0], world.Previous(t))
	tab.change(t)
	tab.check(t)
	numbers.check(t, c)
}

// A controller of the previous release accepts a downgrade without asking the brokers.
func TestUpgradedBrokerUndoesADowngrade(t *testing.T) {
	c := startAtLevelZero(t, harness.Layout{Brokers: harness.Here(1), Controllers: harness.Here(1)})
	must(t, c.CreateTopic(limited(t), harness.Topic{Name: "numbers"}))
	broker := c.Nodes[0]
	restart(t, c, broker, world.Gregor(t))
	mustRun(t, broker, lowerFeatures)
	poll.AwaitTrue(t, "a second raise", func() bool { return strings.Count(broker.Log(), "raising the features") >= 2 })
	awaitLevels(t, broker, "1")
}

// The controller drops a leader only at the leader's request, which a broker at level 0 never makes.
func TestReassignmentUnderAnUpgradedController(t *testing.T) {
	c := startAtLevelZero(t, harness.Layout{Brokers: harness.Here(2), Controllers: harness.Here(1)})
	must(t, c.CreateTopic(limited(t), harness.Topic{Name: "moved", Assignment: [][]int32{{1}}}))
	restart(t, c, c.Nodes[2], world.Gregor(t))
	admin := kadm.NewClient(c.Client(t))
	await(t, "the reassignment", func(ctx context.Context) error {
		results, err := admin.AlterPartitionAssignments(ctx, kadm.AlterPartitionAssignmentsReq{"moved": {0: {2}}})
		return errors.Join(err, results.Error())
	})
	must(t, c.AwaitPartitions(limited(t), func(p harness.Partition) bool { return p.Leader == 2 && slices.Equal(p.Replicas, []int32{2}) }, "moved"))
}

func TestKilledClusterAtLevelZeroStartsWithThisRelease(t *testing.T) {
	c := startAtLevelZero(t, harness.Layout{Brokers: harness.Here(3)})
	tab := createTable(t, c)
	tab.change(t)
	c.Kill()
	for _, node := range c.Nodes {
		node.Use(world.Gregor(t))
	}
	must(t, harness.StartAll(c.Nodes))
	awaitLevels(t, c.Nodes[0], "1")
	tab.check(t)
}

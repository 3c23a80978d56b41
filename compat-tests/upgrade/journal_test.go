package upgrade

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/compat-tests/harness"
)

// Release 0.8.0 knows neither the journal nor write.caching. COMPAT(0.8)

// journaled is a single broker of this release, whose record "journaled" has been made durable by the journal.
type journaled struct {
	harness.Cluster
	t       *testing.T
	node    *harness.Broker
	segment string
	// synced is the size of the segment without that record.
	synced int64
}

func startJournaled(t *testing.T) *journaled {
	t.Helper()
	node, err := harness.NewGregor(world.Gregor(t), t.TempDir(), "schema.registry.address=")
	must(t, err)
	j := &journaled{Cluster: harness.Cluster{Nodes: []*harness.Broker{node}}, t: t, node: node}
	j.StartFor(t)
	must(t, j.CreateTopic(limited(t), harness.Topic{Name: "orders", Partitions: 1}))
	j.produce("synced")
	j.segment = filepath.Join(node.DataDir, "orders-0", "00000000000000000000.log")
	info, err := os.Stat(j.segment)
	must(t, err)
	j.synced = info.Size()
	j.produce("journaled")
	return j
}

func (j *journaled) produce(value string) {
	j.t.Helper()
	must(j.t, j.Produce(limited(j.t), &kgo.Record{Topic: "orders", Value: []byte(value)}))
}

// cutPower takes what the segment has only in the page cache.
func (j *journaled) cutPower() {
	j.t.Helper()
	j.Kill()
	must(j.t, os.Truncate(j.segment, j.synced))
}

func (j *journaled) startsWith(binary string, want ...string) {
	j.t.Helper()
	j.node.Use(binary)
	must(j.t, j.node.Start())
	records, err := j.Read(limited(j.t), harness.ReadOptions{}, "orders")
	must(j.t, err)
	var got []string
	for _, r := range records {
		got = append(got, string(r.Value))
	}
	if !slices.Equal(got, want) {
		j.t.Fatalf("read %q, want %q", got, want)
	}
}

func TestRollbackAfterACleanStop(t *testing.T) {
	j := startJournaled(t)
	must(t, j.node.Stop())
	j.startsWith(world.Previous(t), "synced", "journaled")
}

func TestRollbackAfterAPowerCut(t *testing.T) {
	j := startJournaled(t)
	j.cutPower()
	must(t, harness.Run(".", world.Gregor(t), "journal", "replay", j.node.File()))
	j.startsWith(world.Previous(t), "synced", "journaled")
	if log := j.node.Log(); !strings.Contains(log, `"clean":false`) {
		t.Errorf("the shutdown counts as clean:\n%s", log)
	}
}

// The previous release may have told clients that the log ends before the journal's records.
func TestJournalIsNotReplayedAfterThePreviousRelease(t *testing.T) {
	for name, end := range map[string]func(*harness.Broker) error{
		"stopped": (*harness.Broker).Stop,
		"killed":  func(b *harness.Broker) error { b.Kill(); return nil },
	} {
		t.Run(name, func(t *testing.T) {
			j := startJournaled(t)
			j.cutPower()
			j.startsWith(world.Previous(t), "synced")
			must(t, end(j.node))
			j.startsWith(world.Gregor(t), "synced")
			if log := j.node.Log(); !strings.Contains(log, "ignoring the journal") {
				t.Errorf("there was no journal:\n%s", log)
			}
		})
	}
}

func TestWriteCachingNeedsAllNodes(t *testing.T) {
	c, err := harness.NewClusterOf(world.Previous(t), nil, home(t, "nodes"), harness.Layout{Brokers: harness.Here(2), Controllers: harness.Here(1)},
		"schema.registry.address=")
	must(t, err)
	c.StartFor(t)
	must(t, c.CreateTopic(limited(t), harness.Topic{Name: "orders"}))
	commands := []string{
		"topic create cached -c write.caching=true",
		"topic alter orders -c write.caching=true",
		"kafka-configs --alter --entity-type brokers --entity-default --add-config log.write.caching=true",
	}
	for _, upgraded := range []int{0, 2} {
		restart(t, c, c.Nodes[upgraded], world.Gregor(t))
		for _, command := range commands {
			// A broker of 0.8.0 under a controller of 0.8.0 stores any broker setting, and the command may choose that broker.
			if upgraded == 0 && strings.HasPrefix(command, "kafka-configs") {
				continue
			}
			out, err := run(limited(t), world.Gregor(t), c.Nodes[0], command)
			if err == nil || !strings.Contains(out, "write.caching") || upgraded == 2 && !strings.Contains(out, "Upgrade node 2 first") {
				t.Errorf("%s: %v\n%s", command, err, out)
			}
		}
	}
	restart(t, c, c.Nodes[1], world.Gregor(t))
	for _, command := range commands {
		await(t, command, func(ctx context.Context) error {
			_, err := run(ctx, world.Gregor(t), c.Nodes[0], command)
			return err
		})
	}
}

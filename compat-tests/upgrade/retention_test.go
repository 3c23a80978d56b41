package upgrade

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/gregor-broker/gregor/compat-tests/harness"
)

// Only the file of node 1 keeps records for ever. The nodes of both releases must know that, also while node 1 is down.
func TestLongestRetentionDuringUpgradeAndRollback(t *testing.T) {
	previous, current := world.Previous(t), world.Gregor(t)
	c, err := harness.NewCluster(previous, home(t, "nodes"), 3, "schema.registry.address=")
	must(t, err)
	keeper, second, odd := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	must(t, keeper.Configure("log.retention.hours=-1"))
	c.StartFor(t)
	must(t, c.CreateTopic(limited(t), harness.Topic{Name: "ledger", Partitions: 1}))
	wantAtOdd := func(setting string) {
		t.Helper()
		await(t, setting, func(ctx context.Context) error {
			out, err := run(ctx, previous, odd, "kafka-configs --describe --all --entity-type brokers --entity-name 3")
			return errors.Join(err, unless(strings.Contains(out, " "+setting+" "), "broker 3 has:\n%s", out))
		})
	}
	for _, node := range []*harness.Broker{odd, keeper, second} {
		restart(t, c, node, current)
		wantAtOdd("log.retention.ms=-1")
	}

	must(t, keeper.Stop())
	await(t, "the end of node 1", func(ctx context.Context) error {
		m, err := harness.Metadata(ctx, c.Client(t).SeedBrokers()[2], nil)
		if err != nil {
			return err
		}
		return unless(len(m.Brokers) == 2, "%d brokers", len(m.Brokers))
	})
	wantAtOdd("log.retention.ms=-1")

	for _, node := range []*harness.Broker{keeper, second} {
		restart(t, c, node, previous)
		wantAtOdd("log.retention.ms=-1")
	}
	restart(t, c, odd, previous)
	wantAtOdd("log.retention.ms=-1")

	// The upgraded node 2 applies the longest retention, which no node may take for the retention of its file.
	restart(t, c, second, current)
	must(t, keeper.Configure("log.retention.hours=168"))
	restart(t, c, keeper, previous)
	wantAtOdd("log.retention.ms=null")
}

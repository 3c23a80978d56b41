package backup

import (
	"context"
	"errors"
	"os"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
)

const (
	repartitioned = "shop-by-region-repartition"
	// purgeOften makes Kafka Streams delete what it has read after every commit, and so also while each restore point is written.
	purgeOften = "repartition.purge.interval.ms=100"
)

// TestRepeatedRestores destroys a cluster under a running Kafka Streams application, restores it from a flaky store, and wants exact
// counts. Each further round destroys the cluster that the round before has restored.
func TestRepeatedRestores(t *testing.T) {
	c := startCluster(t, startFlakyS3(t), "remote.backup.interval.ms=2000")
	shop := openShop(c)
	// The changelogs are compacted meanwhile. Each round rebuilds the stores from them, so the totals show a wrong changelog.
	shop.judged = []string{"each", "totals", "windows"}
	streams := shop.startStreams(purgeOften)
	for round := 1; round <= *restores; round++ {
		producer, stopOrders := shop.startOrders()
		shop.awaitPurge()
		c.awaitBackup(orders, c.awaitOffsets(orders, (*kadm.Client).ListEndOffsets, 0)+1)
		c.destroy()
		stopOrders()
		producer.Close()
		streams.end(syscall.SIGKILL)

		point := c.newest(orders)
		lost := shop.rewind(point)
		c.restore("")
		must(t, os.RemoveAll(shop.state))
		streams = shop.startStreams(purgeOften)
		shop.writeOrders(100)
		input, outputs := shop.outputs()
		must(t, checkInput(input, shop.written(), point))
		must(t, checkCounts(input, outputs))
		t.Logf("RESULT: restore %d of %d has lost the last %d orders, and the counts are exact for %d orders", round, *restores, len(lost), len(input))
	}
	expect(t, c.run("gregor tier check --from "+pageBucket+" --records").output(), "Nothing is missing or damaged")
}

// awaitPurge returns when the application has deleted further records of its repartition topic.
func (s *shop) awaitPurge() {
	s.t.Helper()
	starts := s.awaitOffsets(repartitioned, (*kadm.Client).ListStartOffsets, 0)
	s.awaitOffsets(repartitioned, (*kadm.Client).ListStartOffsets, starts+1)
}

type offsetLister func(*kadm.Client, context.Context, ...string) (kadm.ListedOffsets, error)

// awaitOffsets returns the sum of the offsets of a topic's partitions, once that sum is at least the given number.
func (c *cluster) awaitOffsets(topic string, list offsetLister, least int64) (sum int64) {
	c.t.Helper()
	cl := c.client()
	defer cl.Close()
	await(c.t, "offsets of "+topic, func(ctx context.Context) error {
		offsets, err := list(kadm.NewClient(cl), ctx, topic)
		sum = 0
		offsets.Each(func(o kadm.ListedOffset) { sum += o.Offset })
		return errors.Join(err, offsets.Error(), unless(sum >= least, "they add up to %d, want %d", sum, least))
	})
	return sum
}

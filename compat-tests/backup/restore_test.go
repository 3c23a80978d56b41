package backup

import (
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// TestRestoreUnderLoad destroys a cluster while Kafka Streams and Kafka Connect work with exactly-once semantics, and restores it with
// the page's commands.
func TestRestoreUnderLoad(t *testing.T) {
	t.Run("directory", func(t *testing.T) { restoreUnderLoad(startCluster(t, pageBucket), time.Minute) }) // the default interval
	t.Run("s3", func(t *testing.T) {
		restoreUnderLoad(startCluster(t, startSeaweedFS(t), "remote.backup.interval.ms=10000"), 10*time.Second)
	})
}

func restoreUnderLoad(c *cluster, interval time.Duration) {
	t := c.t
	shop, source := openShop(c), newFileSource(c)
	c.addUserAndSchema(orders)
	shop.writeOrders(200)
	shop.awaitOrdersInBucket()
	streams, worker := shop.startStreams(keepChangelogs), source.startWorker()
	source.addConnector()
	c.awaitOutput(linesTopic, time.Time{})
	c.awaitOutput("shop-windows", time.Time{})
	producer, stopOrders := shop.startOrders()
	c.awaitOutput("shop-windows", time.Now())
	c.awaitBackup(orders, int64(len(shop.written()))+1)

	// The worst moment for the loss is shortly before the next restore point.
	time.Sleep(interval * 9 / 10)
	killed := time.Now()
	c.destroy()
	stopOrders()
	producer.Close()
	streams.end(syscall.SIGKILL)
	worker.end(syscall.SIGKILL)

	point, oldest, before := c.newest(orders), killed, len(shop.written())
	lost := shop.rewind(point)
	for _, r := range lost {
		if r.Timestamp.Before(oldest) {
			oldest = r.Timestamp
		}
	}
	t.Logf("RESULT: the last %.1f s are lost, %d of %d orders, with a restore point every %v", killed.Sub(oldest).Seconds(), len(lost), before, interval)

	c.restore("")
	c.checkUserAndSchema(orders, linesTopic)
	shop.awaitOrdersInBucket()
	must(t, os.RemoveAll(shop.state)) // as the page says
	shop.startStreams(keepChangelogs)
	source.startWorker()
	shop.writeOrders(1000)

	input, outputs := shop.outputs()
	must(t, checkInput(input, shop.written(), point))
	must(t, checkCounts(input, outputs))
	t.Logf("RESULT: the counts are exact for %d orders", len(input))
	source.checkLines()

	// The restored cluster continues the backup.
	c.awaitBackup(orders, partitions*1_000_000)
	expect(t, c.run("gregor tier check --from "+pageBucket+" --records").output(), "Nothing is missing or damaged")
}

// checkInput checks that the topic has the acknowledged orders at their offsets. Any other order must be in the restore point: the kill
// may have come before its acknowledgment.
func checkInput(input, acknowledged []*kgo.Record, point restorePoint) error {
	place := func(r *kgo.Record) string { return fmt.Sprintf("order %s at %d-%d", r.Value, r.Partition, r.Offset) }
	missing := map[string]bool{}
	for _, r := range acknowledged {
		missing[place(r)] = true
	}
	for _, r := range input {
		if !missing[place(r)] && r.Offset >= point.ends[r.Partition] {
			return fmt.Errorf("%s is neither in the restore point nor new", place(r))
		}
		delete(missing, place(r))
	}
	return unless(len(missing) == 0, "missing: %v", missing)
}

// TestStateDirectory shows why the page says to delete the state directory of Kafka Streams. The application has processed orders after
// the restore point, and was stopped in order. It trusts its state then, and continues to count from there.
func TestStateDirectory(t *testing.T) {
	for _, state := range []string{"kept", "deleted"} {
		t.Run(state, func(t *testing.T) {
			c := startCluster(t, pageBucket, "remote.backup.interval.ms=3000")
			shop := openShop(c)
			streams := shop.startStreams(keepChangelogs)
			shop.writeOrders(400)
			shop.outputs()
			c.awaitBackup("shop-windows", 400)
			at := "--at " + moment()
			shop.writeOrders(400)
			must(t, checkCounts(shop.outputs()))
			streams.end(syscall.SIGTERM)

			c.destroy()
			c.restore(at)
			if state == "deleted" {
				must(t, os.RemoveAll(shop.state))
			}
			shop.startStreams(keepChangelogs)
			shop.writeOrders(400)
			err := checkCounts(shop.outputs())
			t.Logf("RESULT: with the state directory %s, the differences are: %v", state, err)
			if state == "deleted" {
				must(t, err)
			} else if err == nil || !strings.Contains(err.Error(), "totals: record") {
				t.Error("the page says that the totals are wrong if the state directory is kept")
			}
		})
	}
}

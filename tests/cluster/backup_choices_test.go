package cluster

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/node"
	"github.com/gregor-broker/gregor/replication/tier/object"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

func (c *backupCluster) deleteTopic(topic string) {
	_, err := kadm.NewClient(c.client()).DeleteTopic(c.deadline(), topic)
	check(c.t, err)
	c.nextPoint()
}

func (c *backupCluster) wantUndeleteRefused(request, hint string) {
	c.t.Helper()
	if _, err := c.admin(1, http.MethodPost, "/tier/undelete", request); err == nil || !strings.Contains(err.Error(), hint) {
		c.t.Errorf("%s: %v, want %q", request, err, hint)
	}
}

func TestAnUndeleteSaysWhatItBringsBackAndPassesOver(t *testing.T) {
	testutil.OnlyInFull(t, "simulates a long time or much data")
	withBackups(t, func(t *testing.T, c *backupCluster) {
		c.start()
		c.CreateTopic("orders", 3, 3)
		c.CreateTopic("scratch", 1, 3, "remote.log.copy.disable=true")
		early := c.nextPoint()
		c.writeSegments("orders")
		c.writeSegments("scratch")
		c.nextPoint()
		c.deleteTopic("orders")
		c.CreateTopic("orders", 1, 3) // as a client does
		c.nextPoint()
		c.deleteTopic("orders")
		c.deleteTopic("scratch")

		done := c.undelete(`{"topic":"orders","as":"newest"}`)
		if done.Records != 0 || len(done.PassedOver) != 1 || !strings.Contains(done.PassedOver[0], "had 3 partitions and up to 3 records; --point ") {
			t.Fatalf("got %+v", done)
		}
		_, flags, _ := strings.Cut(done.PassedOver[0], "--point ")
		if done = c.undelete(fmt.Sprintf(`{"topic":"orders","point":%q}`, strings.Fields(flags)[0])); done.Records != 3 || len(c.readAll("orders", 3)) != 3 {
			t.Errorf("got %+v", done)
		}
		done = c.undelete(fmt.Sprintf(`{"topic":"orders","as":"early","point":%q}`, early))
		if !strings.Contains(strings.Join(done.PassedOver, "\n"), "has up to 3 more records of the topic") {
			t.Errorf("got %+v", done)
		}
		c.wantUndeleteRefused(`{"topic":"orders","as":"other","point":"x"}`, "has no restore point")
		c.wantUndeleteRefused(`{"topic":"scratch"}`, "remote.log.copy.disable=true")
		if done = c.undelete(`{"topic":"scratch","skipMissing":true}`); done.Records != 0 || len(done.Missing) != 1 {
			t.Errorf("got %+v", done)
		}
	})
}

func TestARestoreOnNewBrokersKeepsTheReplicationFactor(t *testing.T) {
	testutil.OnlyInFull(t, "restores a second cluster")
	withBackups(t, func(t *testing.T, c *backupCluster) {
		c.start()
		c.CreateTopic("orders", 3, 3, "min.insync.replicas=3")
		c.writeSegments("orders")
		point := c.nextPoint()
		c.StopAll()

		c = newCluster(t, c.bucket)
		brokers := []int32{4, 5, 6}
		c.restorePoint(c.named(point), node.TakeBucketOver, brokers)
		c.StartTogether(brokers)
		preferred := map[int32]bool{}
		for _, p := range c.Image().Topic("orders").Partitions {
			if preferred[p.Replicas[0]] = true; !slices.Equal(slices.Sorted(slices.Values(p.Replicas)), brokers) {
				t.Errorf("a partition has the replicas %v", p.Replicas)
			}
		}
		if got := len(c.readAll("orders", 3)); got != 3 || len(preferred) != 3 {
			t.Errorf("the topic has %d records, and the preferred leaders %v", got, preferred)
		}
	})
}

// The operator finds out about the lost object only after the restore, and restores again on the same disks.
func TestTheIntactRecordsOfADamagedTopicComeBack(t *testing.T) {
	testutil.OnlyInFull(t, "simulates a long time or much data")
	withBackups(t, func(t *testing.T, c *backupCluster) {
		c.start()
		c.CreateTopic("orders", 1, 3)
		var lost []string
		for _, value := range []string{"a", "lost", "b"} {
			before := c.objects()
			check(t, c.client().ProduceSync(c.deadline(), &kgo.Record{Topic: "orders", Value: []byte(value)}).FirstErr())
			if c.nextPoint(); value == "lost" {
				lost = slices.DeleteFunc(c.objects(), func(name string) bool { return slices.Contains(before, name) || !strings.Contains(name, "/bundles/") })
			}
		}
		point := c.nextPoint()
		c.StopAll()
		for _, name := range lost {
			check(t, c.bucket.Delete(t.Context(), name))
		}
		c = c.lostAndRestored(point)
		c.wantUndeleteRefused(fmt.Sprintf(`{"topic":"orders","as":"copy","point":%q}`, point), "--skip-missing")
		done := c.undelete(fmt.Sprintf(`{"topic":"orders","as":"copy","point":%q,"skipMissing":true}`, point))
		const finding = "orders-0: no bundle has the offsets 1 to 1"
		if len(done.Missing) != 1 || !strings.HasPrefix(done.Missing[0], finding) {
			t.Errorf("got %+v", done)
		}
		var newest *node.RestorePoint
		c.Eventually("a restore point with the copy", func() error {
			if newest = c.named(c.Image().Backup().Newest); newest.Image().Topic("copy") == nil {
				return errors.New("it lacks the copy")
			}
			return nil
		})
		c.StopAll()

		again := newCluster(t, c.bucket)
		for id := range int32(3) {
			again.TakeDisk(id+1, c.Cluster)
		}
		lines, err := newest.SkipMissing(t.Context(), c.bucket, []string{"orders"})
		if err != nil || len(lines) != 1 || !strings.HasPrefix(lines[0], finding) {
			t.Errorf("got %q, %v", lines, err)
		}
		again.restorePoint(newest, node.TakeBucketOver, nil)
		again.start()
		for _, topic := range []string{"orders", "copy"} {
			if got := again.readAll(topic, 1); len(got) != 2 || got[0].Offset != 0 || got[1].Offset != 2 {
				t.Errorf("%s has %d records", topic, len(got))
			}
		}
	})
}

func TestConsumersReadAcrossTheLostObjectsOfATieredTopic(t *testing.T) {
	testutil.OnlyInFull(t, "simulates a long time or much data")
	withBackups(t, func(t *testing.T, c *backupCluster) {
		c.start()
		c.CreateTopic("cold", 1, 3, "remote.storage.enable=true", "segment.ms=100", "local.retention.ms=100")
		var lost []string
		for offset := range int64(4) {
			c.write("cold")
			if c.awaitCopy("cold", offset+1); offset%2 == 1 {
				key := c.Image().Tier(c.Image().Topic("cold").ID, 0)
				lost = append(lost, object.Folder(c.Image().ClusterID, key.Folder, 0)+key.Object.Name)
			}
		}
		c.write("cold")
		c.awaitCopy("cold", 5)
		name := c.nextPoint()
		c.StopAll()
		for _, path := range lost {
			check(t, c.bucket.Delete(t.Context(), path))
		}
		wantIntact := func(lines []string) {
			t.Helper()
			reader := c.client(kgo.ConsumeTopics("cold"))
			defer reader.Close()
			var offsets []int64
			for ctx := c.deadline(); len(offsets) < 3 && ctx.Err() == nil; {
				reader.PollFetches(ctx).EachRecord(func(r *kgo.Record) { offsets = append(offsets, r.Offset) })
			}
			if !slices.Equal(offsets, []int64{0, 2, 4}) || len(lines) != 2 || !strings.HasPrefix(lines[0], "cold-0: the offsets 1 to 1") {
				t.Errorf("a consumer gets the offsets %v, and the command says %q", offsets, lines)
			}
		}

		c = newCluster(t, c.bucket)
		point := c.named(name)
		lines, err := point.SkipMissing(t.Context(), c.bucket, []string{"cold"})
		check(t, err)
		c.restorePoint(point, node.TakeBucketOver, nil)
		c.start()
		wantIntact(lines)
		c = c.lostAndRestored(c.nextPoint())
		wantIntact(lines)

		c.deleteTopic("cold")
		c.wantUndeleteRefused(`{"topic":"cold"}`, "the offsets 1 to 1")
		wantIntact(c.undelete(`{"topic":"cold","skipMissing":true}`).Missing)
	})
}

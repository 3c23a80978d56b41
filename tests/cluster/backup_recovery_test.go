package cluster

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/backup"
	"github.com/gregor-broker/gregor/node"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// writeSegments writes three records, whose timestamps make each begin a segment if segment.ms is short.
func (c *backupCluster) writeSegments(topic string) {
	c.t.Helper()
	cl := c.client()
	for _, age := range []time.Duration{3 * time.Hour, 2 * time.Hour, 0} {
		check(c.t, cl.ProduceSync(c.deadline(), &kgo.Record{Topic: topic, Value: []byte("v"), Timestamp: time.Now().Add(-age)}).FirstErr())
	}
}

func (c *backupCluster) wantFirstOffsets(topic string, count int64) {
	c.t.Helper()
	reader, ctx := c.client(kgo.ConsumeTopics(topic)), c.deadline()
	defer reader.Close()
	for next := range count {
		fetches := reader.PollRecords(ctx, 1)
		if check(c.t, fetches.Err()); fetches.Records()[0].Offset != next {
			c.t.Fatalf("%s has the offset %d in the place of %d", topic, fetches.Records()[0].Offset, next)
		}
	}
}

func TestOneCommandStartsTheBackupInAnEmptyBucket(t *testing.T) {
	testutil.OnlyInFull(t, "restarts three brokers and restores a second cluster")
	withBackups(t, func(t *testing.T, c *backupCluster) {
		c.start()
		c.CreateTopic("t", 1, 3, "segment.ms=100")
		c.writeSegments("t")
		copied := func(contents map[string]backup.Content) bool {
			return contents["t-0"].Copied >= 2 && contents["t-0"].End == 3
		}
		c.awaitPoint("the objects", copied)
		c.StopAll()
		for _, name := range c.objects() {
			check(t, c.bucket.Delete(t.Context(), name))
		}
		c.start()
		_, err := c.admin(2, http.MethodPost, "/tier/take-over?new-bucket=true", "")
		check(t, err)
		c.awaitPoint("the new objects", copied)
		c.StopAll()
		restoredFrom(t, c.bucket, node.DrillFromBucket).wantFirstOffsets("t", 3)
	})
}

func TestReadinessNamesPartitionsThatCannotBeRestored(t *testing.T) {
	withBackups(t, func(t *testing.T, c *backupCluster) {
		c.start()
		c.CreateTopic("t", 1, 3)
		check(t, c.client().ProduceSync(c.deadline(), &kgo.Record{Topic: "t"}).FirstErr())
		c.awaitPoint("the record", func(contents map[string]backup.Content) bool { return contents["t-0"].End == 1 })
		c.StopAll()
		for _, name := range c.objects() {
			if strings.Contains(name, "/bundles/") {
				check(t, c.bucket.Delete(t.Context(), name))
			}
		}
		c = restoredFrom(t, c.bucket, node.DrillFromBucket)
		c.Eventually("a ready node with a warning", func() error {
			text, err := c.admin(2, http.MethodGet, "/readyz?verbose", "")
			for _, want := range []string{"[!]partitions ok, but partitions that could not be restored", "--skip-missing"} {
				if err == nil && !strings.Contains(text, want) {
					err = fmt.Errorf("got %q", text)
				}
			}
			return err
		})
	})
}

// acceptShared accepts the records of "jobs" as a member of a share group up to a value, and returns their values.
func (c *backupCluster) acceptShared(last string) (values []string) {
	c.t.Helper()
	member, ctx := c.client(kgo.ShareGroup("workers"), kgo.ConsumeTopics("jobs")), c.deadline()
	defer member.Close()
	for !slices.Contains(values, last) {
		records := member.PollFetches(ctx).Records() // the client itself tries again after an error of a partition
		check(c.t, ctx.Err())
		for _, r := range records {
			values = append(values, string(r.Value))
			r.Ack(kgo.AckAccept)
		}
		check(c.t, member.FlushAcks(ctx))
	}
	return values
}

// awaitNoShareLag waits until the share coordinator has stored that the group has finished with all records.
func (c *backupCluster) awaitNoShareLag() {
	c.t.Helper()
	cl, req := c.client(), kmsg.NewPtrDescribeShareGroupOffsetsRequest()
	req.Groups = []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: "workers"}}
	c.Eventually("the lag of the share group", func() error {
		resp, err := req.RequestWith(c.t.Context(), cl)
		if err == nil && (len(resp.Groups[0].Topics) != 1 || resp.Groups[0].Topics[0].Partitions[0].Lag != 0) {
			err = fmt.Errorf("got %+v", resp.Groups)
		}
		return err
	})
}

func (c *backupCluster) writeJob(value string) int64 {
	r, err := c.client().ProduceSync(c.deadline(), &kgo.Record{Topic: "jobs", Value: []byte(value)}).First()
	check(c.t, err)
	return r.Offset
}

// shareOneOfTwoJobs leaves the share group behind the record "done", and before the record "waiting".
func (c *backupCluster) shareOneOfTwoJobs() {
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "workers",
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "share.auto.offset.reset", Value: new("earliest")}},
	}}
	resp, err := req.RequestWith(c.deadline(), c.client())
	check(c.t, err)
	check(c.t, kerr.ErrorForCode(resp.Resources[0].ErrorCode))
	c.writeJob("done")
	c.acceptShared("done")
	c.awaitNoShareLag()
	c.writeJob("waiting")
	c.awaitPoint("the records", func(contents map[string]backup.Content) bool { return contents["jobs-0"].End == 2 })
}

func TestAShareGroupContinuesAcrossTheGapOfARestore(t *testing.T) {
	testutil.OnlyInFull(t, "restores a second cluster")
	withBackups(t, func(t *testing.T, c *backupCluster) {
		c.start()
		c.CreateTopic("jobs", 1, 3)
		c.shareOneOfTwoJobs()
		bucket := c.bucket.Clone()
		c.StopAll()

		c = restoredFrom(t, bucket, node.TakeBucketOver)
		offset := c.writeJob("new")
		if got := c.acceptShared("new"); !slices.Equal(got, []string{"waiting", "new"}) || offset < 1_000_000 {
			t.Errorf("the group got %q, and the new record has the offset %d", got, offset)
		}
		c.awaitNoShareLag()
	})
}

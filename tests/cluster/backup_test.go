package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/backup"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/node"
	"github.com/gregor-broker/gregor/storage/remote"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// backupSettings let restore points, copies and retention follow each other quickly.
var backupSettings = []string{
	"remote.backup.enable=true", "remote.backup.interval.ms=200", "remote.backup.hold.ms=30000",
	"remote.log.manager.task.interval.ms=100", "log.cleaner.backoff.ms=100", "log.retention.check.interval.ms=100",
	"offsets.topic.num.partitions=3", "transaction.state.log.num.partitions=3", "group.initial.rebalance.delay.ms=0",
	"share.coordinator.state.topic.num.partitions=1", "http.address=127.0.0.1:9644",
	"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS",
}

// backupCluster is three brokers that back up to a bucket.
type backupCluster struct {
	*clustertest.Cluster
	t      *testing.T
	bucket *remote.Memory
}

// withBackups runs a test with an empty bucket, and a cluster whose nodes do not run yet.
func withBackups(t *testing.T, test func(*testing.T, *backupCluster)) {
	bucket := remote.NewMemory()
	clustertest.Run(t, clustertest.Options{Settings: backupSettings, Bucket: bucket}, func(t *testing.T, c *clustertest.Cluster) { test(t, &backupCluster{c, t, bucket}) })
}

// newCluster returns another cluster with empty disks, whose nodes do not run yet.
func newCluster(t *testing.T, bucket *remote.Memory) *backupCluster {
	return &backupCluster{clustertest.New(t, clustertest.Options{Settings: backupSettings, Bucket: bucket}), t, bucket}
}

func (c *backupCluster) start() {
	c.t.Helper()
	c.StartTogether([]int32{1, 2, 3})
}

func (c *backupCluster) deadline() context.Context {
	ctx, cancel := context.WithTimeout(c.t.Context(), 2*time.Minute)
	c.t.Cleanup(cancel)
	return ctx
}

func (c *backupCluster) options(more ...kgo.Opt) []kgo.Opt {
	return c.ClientOptions(append(more, kgo.MetadataMinAge(10*time.Millisecond), kgo.FetchMaxWait(100*time.Millisecond),
		kgo.RetryBackoffFn(func(int) time.Duration { return 20 * time.Millisecond }), kgo.RequestRetries(1000),
		kgo.UnknownTopicRetries(-1))...) // Brokers learn of a new topic one after the other.
}

func (c *backupCluster) client(more ...kgo.Opt) *kgo.Client {
	cl, err := kgo.NewClient(c.options(more...)...)
	check(c.t, err)
	c.t.Cleanup(cl.Close)
	return cl
}

// awaitPoint waits until a restore would take a restore point that has no partition behind and meets a condition.
func (c *backupCluster) awaitPoint(what string, met func(contents map[string]backup.Content) bool) {
	c.t.Helper()
	c.Eventually(what, func() error {
		p, err := node.ChooseRestorePoint(c.t.Context(), c.bucket, "", time.Time{})
		if err != nil {
			return err
		}
		contents := map[string]backup.Content{}
		for _, content := range p.Contents("") {
			contents[fmt.Sprint(content.Topic, "-", content.Partition)] = content
		}
		if len(p.Behind()) > 0 || !met(contents) {
			return fmt.Errorf("the restore point has %+v", contents)
		}
		return nil
	})
}

// restoredFrom restores a copy of the bucket on new directories, and starts that cluster.
func restoredFrom(t *testing.T, bucket *remote.Memory, claim node.BucketClaim) *backupCluster {
	c := newCluster(t, bucket)
	c.restore(claim)
	return c
}

func (c *backupCluster) restore(claim node.BucketClaim) {
	c.restoreMetadata(claim)
	c.start()
}

func (c *backupCluster) restoreMetadata(claim node.BucketClaim) {
	p, err := node.ChooseRestorePoint(c.t.Context(), c.bucket, "", time.Time{})
	check(c.t, err)
	c.restorePoint(p, claim, nil)
}

// restorePoint does what node.RestoreFromPoint does. That writes the same keys to etcd, which needs the real clock.
func (c *backupCluster) restorePoint(p *node.RestorePoint, claim node.BucketClaim, brokers []int32) {
	s, source, err := p.Restoration(claim, time.Now())
	check(c.t, err)
	_, ops, err := metadata.RestorationFrom(source, s.KVs, s.Revision, append(brokers, 1)[0], brokers, time.Now())
	check(c.t, err)
	for _, txn := range metadata.Batches(ops, c.Store.Limits(), metadata.Unformed()) {
		_, err := c.Store.Txn(c.t.Context(), txn)
		check(c.t, err)
	}
}

// admin calls an admin route of a node from the node's own machine.
func (c *backupCluster) admin(id int32, method, path, body string) (string, error) {
	return c.web(id, method, "http://"+c.Node(id).HTTPAddr()+path, body)
}

func (c *backupCluster) web(from int32, method, url, body string) (text string, _ error) {
	req, err := http.NewRequestWithContext(c.t.Context(), method, url, strings.NewReader(body))
	check(c.t, err)
	req.Header.Set("Content-Type", "application/json")
	resp, err := c.Node(from).HTTP().Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	data, err := io.ReadAll(resp.Body)
	if resp.StatusCode >= 300 {
		err = fmt.Errorf("%s: %s", resp.Status, data)
	}
	return string(data), err
}

// pipe copies "in" to "out" in transactions, and writes the newest value for each of ten keys to "table". It returns when done
// says so after a transaction. A transaction that aborts is repeated.
func (c *backupCluster) pipe(done func(copied []*kgo.Record) bool) {
	c.t.Helper()
	s, err := kgo.NewGroupTransactSession(c.options(kgo.TransactionalID("pipe"), kgo.ConsumerGroup("pipe"), kgo.InstanceID("pipe"),
		kgo.ConsumeTopics("in"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))...)
	check(c.t, err)
	defer s.Close()
	// This aborts a transaction that was open at the restore point. The group's offsets would otherwise wait for its timeout.
	_, _, err = s.Client().ProducerID(c.deadline())
	check(c.t, err)
	for ctx, transactions := c.deadline(), 1; ; transactions++ {
		records := s.PollRecords(ctx, 10).Records()
		check(c.t, errors.Join(ctx.Err(), s.Begin()))
		var out []*kgo.Record
		for _, r := range records {
			out = append(out, &kgo.Record{Topic: "out", Key: r.Value, Value: r.Value}, &kgo.Record{Topic: "table", Key: r.Value[len(r.Value)-1:], Value: r.Value})
		}
		commit := s.ProduceSync(ctx, out...).FirstErr() == nil && transactions%7 != 0
		committed, err := s.End(ctx, kgo.TransactionEndTry(commit))
		check(c.t, err)
		if committed && done(records) {
			return
		}
	}
}

// readAll returns the committed records of a topic. It writes a last record to each partition, and reads up to that one.
func (c *backupCluster) readAll(topic string, partitions int32) (records []*kgo.Record) {
	c.t.Helper()
	ctx := c.deadline()
	cl := c.client(kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	defer cl.Close()
	for n := range partitions {
		check(c.t, cl.ProduceSync(ctx, &kgo.Record{Topic: topic, Partition: n, Key: []byte("end"), Value: []byte("end")}).FirstErr())
	}
	for ended := int32(0); ended < partitions; {
		fetches := cl.PollFetches(ctx)
		check(c.t, fetches.Err())
		for _, r := range fetches.Records() {
			if string(r.Key) != "end" {
				records = append(records, r)
			} else if ended++; r.Offset < 1_000_000 {
				c.t.Errorf("%s-%d goes on at offset %d, which the lost cluster may have used", topic, r.Partition, r.Offset)
			}
		}
	}
	return records
}

const backupSchema = `{"schema":"\"string\""}`

// fill creates the topics, an ACL, a schema and the offset of a group, and writes the numbers below count to "in".
func (c *backupCluster) fill(count int) {
	t, ctx := c.t, c.deadline()
	cl := c.client(kgo.ProducerBatchCompression(kgo.NoCompression()))
	admin := kadm.NewClient(cl)
	c.CreateTopic("in", 1, 3)
	c.CreateTopic("out", 3, 3)
	c.CreateTopic("table", 1, 3, "cleanup.policy=compact", "segment.ms=100", "min.cleanable.dirty.ratio=0.01")
	var records []*kgo.Record
	for n := range count {
		records = append(records, &kgo.Record{Topic: "in", Value: []byte(strconv.Itoa(n))})
	}
	check(t, cl.ProduceSync(ctx, records...).FirstErr())
	acls, err := admin.CreateACLs(ctx, kadm.NewACLs().Allow("User:reader").Topics("out").ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpRead))
	check(t, err)
	check(t, acls[0].Err)
	offsets := kadm.Offsets{}
	offsets.AddOffset("in", 0, 7, -1)
	c.Eventually("commit an offset", func() error { return admin.CommitAllOffsets(ctx, "idle", offsets) })
	c.Eventually("register a schema", func() error {
		_, err := c.web(1, http.MethodPost, c.Node(1).SchemaRegistryURL()+"/subjects/out-value/versions", backupSchema)
		return err
	})
}

func (c *backupCluster) wantFilled() {
	t, ctx := c.t, c.deadline()
	admin := kadm.NewClient(c.client())
	acls, err := admin.DescribeACLs(ctx, kadm.NewACLs().Allow("User:reader").AllowHosts().Topics("out").ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpRead))
	if err != nil || len(acls) != 1 || len(acls[0].Described) != 1 {
		t.Errorf("the ACLs are %+v, %v", acls, err)
	}
	var offsets kadm.OffsetResponses
	c.Eventually("find the group's coordinator", func() (err error) {
		offsets, err = admin.FetchOffsets(ctx, "idle")
		return err
	})
	if offsets["in"][0].At != 7 {
		t.Errorf("the offsets of the idle group are %+v", offsets)
	}
	var text string
	c.Eventually("read the schema", func() (err error) {
		text, err = c.web(2, http.MethodGet, c.Node(2).SchemaRegistryURL()+"/schemas/ids/1", "")
		return err
	})
	if !strings.Contains(text, `\"string\"`) {
		t.Errorf("the schema is %s", text)
	}
}

func TestADestroyedClusterIsRestoredWithExactCounts(t *testing.T) {
	withBackups(t, func(t *testing.T, c *backupCluster) {
		count := testutil.Size(400, 20_000)
		c.start()
		c.fill(count)
		// An old first record makes the next write seal a segment, which is then copied, however fast the pipe is.
		old := &kgo.Record{Topic: "table", Key: []byte("0"), Value: []byte("old"), Timestamp: time.Now().Add(-time.Minute)}
		check(t, c.client().ProduceSync(c.deadline(), old).FirstErr())

		// The copy of the bucket is all that is left of the cluster. The pipe is in a transaction while most restore points are taken.
		copied := 0
		for _, part := range []int{count / 4, count / 2} {
			c.pipe(func(records []*kgo.Record) bool { copied += len(records); return copied >= part })
			if part == count/4 {
				c.awaitPoint("objects and bundles", func(contents map[string]backup.Content) bool {
					return contents["table-0"].Copied > 0 && contents["out-0"].End > 0 && contents["_schemas-0"].End > 0
				})
			}
		}
		bucket := c.bucket.Clone()
		c.StopAll()

		c = restoredFrom(t, bucket, node.TakeBucketOver)
		c.wantFilled()
		c.pipe(func(records []*kgo.Record) bool {
			return slices.ContainsFunc(records, func(r *kgo.Record) bool { return string(r.Value) == strconv.Itoa(count-1) })
		})
		c.awaitPoint("the restored cluster's records", func(contents map[string]backup.Content) bool { return contents["out-0"].End > 1_000_000 })
		seen := map[string]int{}
		out := c.readAll("out", 3)
		for _, r := range out {
			seen[string(r.Value)]++
		}
		if len(out) != count || len(seen) != count {
			t.Errorf("out has %d records with %d values, want %d", len(out), len(seen), count)
		}
		table, want := map[string]string{}, map[string]string{}
		for _, r := range c.readAll("table", 1) {
			table[string(r.Key)] = string(r.Value)
		}
		for n := count - 10; n < count; n++ {
			want[strconv.Itoa(n%10)] = strconv.Itoa(n)
		}
		if !maps.Equal(table, want) {
			t.Errorf("the table is %v, want %v", table, want)
		}
	})
}

func TestATieredTopicIsRestoredWithoutItsDownload(t *testing.T) {
	testutil.OnlyInFull(t, "restores a second cluster")
	withBackups(t, func(t *testing.T, c *backupCluster) {
		c.start()
		ctx := c.deadline()
		c.CreateTopic("cold", 1, 3, "remote.storage.enable=true", "segment.ms=100", "local.retention.ms=100")
		c.writeSegments("cold")
		c.awaitPoint("the objects", func(contents map[string]backup.Content) bool {
			return contents["cold-0"].Tiered && contents["cold-0"].Copied >= 2 && contents["cold-0"].End == 3
		})
		bucket := c.bucket.Clone()
		c.StopAll()

		c = restoredFrom(t, bucket, node.TakeBucketOver)
		if _, err := c.Disk(1).Stat(clustertest.LogDir + "/cold-0/00000000000000000000.log"); err == nil {
			t.Error("the restore has downloaded tiered records")
		}
		if got := c.readAll("cold", 1); len(got) != 3 {
			t.Errorf("the restored topic has %d records", len(got))
		}
		_, err := kadm.NewClient(c.client()).DeleteTopic(ctx, "cold")
		check(t, err)
		c.awaitPoint("the deletion", func(contents map[string]backup.Content) bool { return contents["cold-0"].Topic == "" })
		_, err = c.admin(1, http.MethodPost, "/tier/undelete", `{"topic":"cold"}`)
		check(t, err)
		// The undeleted topic may have the last record of the first reading, so this one stops by count.
		c.wantFirstOffsets("cold", 3)
	})
}

func TestADeletedTopicComesBackWithoutItsOpenTransaction(t *testing.T) {
	testutil.OnlyInFull(t, "waits for three restore points of three brokers")
	withBackups(t, func(t *testing.T, c *backupCluster) {
		c.start()
		c.fill(10)
		ctx := c.deadline()
		open := c.client(kgo.TransactionalID("open"))
		check(t, open.BeginTransaction())
		check(t, open.ProduceSync(ctx, &kgo.Record{Topic: "in", Value: []byte("uncommitted")}).FirstErr())
		c.awaitPoint("the records", func(contents map[string]backup.Content) bool { return contents["in-0"].End == 11 })
		undelete := func(body string) error {
			_, err := c.admin(1, http.MethodPost, "/tier/undelete", body)
			return err
		}
		for body, want := range map[string]string{
			`{"topic":"in"}`: "exists", `{"topic":"in","as":"copy"}`: "no restore point", `{"topic":"in","as":"../x"}`: "409",
			`{"topic":"in","as":"__share_group_state"}`: "belongs to the brokers", `{"topic":`: "400",
		} {
			if err := undelete(body); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: %v, want %q", body, err, want)
			}
		}
		check(t, undelete(`{"topic":"in","as":"copy","at":"2999-01-01T00:00:00Z"}`))

		_, err := kadm.NewClient(c.client()).DeleteTopic(ctx, "in")
		check(t, err)
		c.awaitPoint("the deletion", func(contents map[string]backup.Content) bool { return contents["in-0"].Topic == "" })
		c.Eventually("undelete, once this broker knows of the deletion", func() error { return undelete(`{"topic":"in"}`) })
		for _, topic := range []string{"in", "copy"} {
			if got := c.readAll(topic, 1); len(got) != 10 || got[9].Offset != 9 {
				t.Errorf("%s has %d records", topic, len(got))
			}
		}
		c.awaitPoint("the new topic", func(contents map[string]backup.Content) bool {
			return contents["in-0"].Start == 0 && contents["in-0"].End > 1_000_000
		})
	})
}

func (c *backupCluster) objects() (names []string) {
	for o, err := range remote.All(c.t.Context(), c.bucket, "", "") {
		check(c.t, err)
		names = append(names, o.Name)
	}
	return names
}

func TestADrillWritesNothingUntilItTakesOver(t *testing.T) {
	testutil.OnlyInFull(t, "restores a second cluster and restarts it")
	withBackups(t, func(t *testing.T, c *backupCluster) {
		c.start()
		c.fill(10)
		c.awaitPoint("the records", func(contents map[string]backup.Content) bool { return contents["in-0"].End == 10 })
		c.StopAll()
		before := c.objects()

		drill := restoredFrom(t, c.bucket, node.DrillFromBucket)
		drill.pipe(func(records []*kgo.Record) bool { return len(records) > 0 })
		if got := len(drill.readAll("in", 1)); got != 10 {
			t.Errorf("the drill has %d records", got)
		}
		drill.StopAll()
		drill.start()
		if after := drill.objects(); !slices.Equal(after, before) {
			t.Errorf("the drill changed the bucket from %q to %q", before, after)
		}
		_, err := drill.admin(3, http.MethodPost, "/tier/take-over", "")
		check(t, err)
		drill.awaitPoint("the drill's records", func(contents map[string]backup.Content) bool { return contents["in-0"].End > 1_000_000 })
		drill.Eventually("the age of the backup", func() error {
			text, err := drill.admin(2, http.MethodGet, "/metrics", "")
			if err == nil && (!strings.Contains(text, "\ngregor_backup_age_seconds ") || !strings.Contains(text, "\ngregor_backup_partitions_damaged 0")) {
				err = errors.New("it is not reported")
			}
			return err
		})
	})
}

package cluster

import (
	"errors"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/backup"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/schema/decode"
	"github.com/gregor-broker/gregor/storage/remote"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// The producer's first batch for the new topic has the same sequence number as its batch among the undeleted records.
func TestARunningProducerLosesNoRecordInAnUndeletedTopic(t *testing.T) {
	withBackups(t, func(t *testing.T, c *backupCluster) {
		c.start()
		c.CreateTopic("t", 1, 3)
		producer := c.client()
		check(t, producer.ProduceSync(c.deadline(), &kgo.Record{Topic: "t", Value: []byte("old")}).FirstErr())
		c.awaitPoint("the record", func(contents map[string]backup.Content) bool { return contents["t-0"].End == 1 })
		_, err := c.admin(1, http.MethodPost, "/tier/undelete", `{"topic":"t","as":"copy","at":"2999-01-01T00:00:00Z"}`)
		check(t, err)
		check(t, producer.ProduceSync(c.deadline(), &kgo.Record{Topic: "copy", Value: []byte("new")}).FirstErr())
		if got := c.readAll("copy", 1); len(got) != 2 {
			t.Errorf("the topic has %d records", len(got))
		}
	})
}

// Partition 1 cannot take its commit marker, because too few replicas are in sync.
func TestAnUndeleteCompletesACommit(t *testing.T) {
	testutil.OnlyInFull(t, "backs up three brokers in the middle of a commit")
	withBackups(t, func(t *testing.T, c *backupCluster) {
		c.start()
		create := kmsg.NewPtrCreateTopicsRequest()
		create.Topics = []kmsg.CreateTopicsRequestTopic{{
			Topic: "t", NumPartitions: -1, ReplicationFactor: -1,
			Configs:           []kmsg.CreateTopicsRequestTopicConfig{{Name: "min.insync.replicas", Value: new("2")}},
			ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{1, 2}}, {Partition: 1, Replicas: []int32{1, 3}}},
		}}
		_, err := create.RequestWith(c.deadline(), c.client())
		check(t, err)
		producer := c.client(kgo.TransactionalID("t"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
		check(t, producer.BeginTransaction())
		check(t, producer.ProduceSync(c.deadline(), &kgo.Record{Topic: "t"}, &kgo.Record{Topic: "t", Partition: 1}).FirstErr())
		c.Stop(3)
		check(t, producer.EndTransaction(c.deadline(), kgo.TryCommit))
		c.awaitPoint("one marker", func(contents map[string]backup.Content) bool {
			return contents["t-0"].End == 2 && contents["t-1"].End == 1
		})
		point := c.nextPoint()
		c.Start(3)
		c.undelete(`{"topic":"t","as":"copy","point":"` + point + `"}`)
		if got := c.readAll("copy", 2); len(got) != 2 {
			t.Errorf("the topic has %d records", len(got))
		}
	})
}

func TestAnUndeletedTopicBringsItsOffsets(t *testing.T) {
	testutil.OnlyInFull(t, "backs up three brokers with three groups and undeletes twice")
	withBackups(t, func(t *testing.T, c *backupCluster) {
		c.start()
		c.CreateTopic("jobs", 1, 3)
		c.Produce("jobs", "read", "unread")
		admin := kadm.NewClient(c.client())
		for group, at := range map[string]int64{"behind": 1, "finished": 2, "running": 1} {
			check(t, admin.CommitAllOffsets(c.deadline(), group, kadm.Offsets{"jobs": {0: {Topic: "jobs", At: at, LeaderEpoch: -1, Metadata: group}}}))
		}
		point := c.nextPoint()
		if done := c.undelete(`{"topic":"jobs","as":"copy","point":"` + point + `"}`); done.Groups != 0 {
			t.Errorf("the copy of a topic that exists has the offsets of %d groups", done.Groups)
		}
		_, err := admin.DeleteTopic(c.deadline(), "jobs")
		check(t, err)
		for _, n := range c.Nodes() { // franz-go would remember the old topic's id
			n.Await("the deletion", func(img *metadata.Image) bool { return img.Topic("jobs") == nil })
		}
		member := c.client(kgo.ConsumerGroup("running"), kgo.ConsumeTopics("jobs"), kgo.DisableAutoCommit(), kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()))
		if done := c.undelete(`{"topic":"jobs"}`); done.Groups != 3 || len(done.Missing) > 0 {
			t.Errorf("%+v", done)
		}
		var got []*kgo.Record
		for ctx := c.deadline(); len(got) == 0 && ctx.Err() == nil; { // a broker may not know the new topic yet
			got = member.PollRecords(ctx, 1).Records()
		}
		if len(got) != 1 || string(got[0].Value) != "unread" {
			t.Errorf("the running group has read %v", got)
		}
		for group, want := range map[string]int64{"behind": 1, "finished": c.writeJob("new")} {
			offsets, err := kadm.NewClient(c.client()).FetchOffsets(c.deadline(), group)
			if got, _ := offsets.Lookup("jobs", 0); err != nil || len(offsets) != 1 || got.At != want || got.Metadata != group {
				t.Errorf("%s has %+v, want the offset %d: %v", group, offsets, want, err)
			}
		}
	})
}

func TestAShareGroupContinuesInAnUndeletedTopic(t *testing.T) {
	testutil.OnlyInFull(t, "backs up three brokers with a share group")
	withBackups(t, func(t *testing.T, c *backupCluster) {
		c.start()
		c.CreateTopic("jobs", 1, 3)
		c.shareOneOfTwoJobs()
		c.deletedAndUndeleted(c.nextPoint())
		c.writeJob("new")
		if got := c.acceptShared("new"); !slices.Equal(got, []string{"waiting", "new"}) {
			t.Errorf("the group got %q", got)
		}
	})
}

func TestAnUndeletedTopicKeepsItsEarlierGaps(t *testing.T) {
	testutil.OnlyInFull(t, "backs up three brokers and undeletes repeatedly")
	withBackups(t, func(t *testing.T, c *backupCluster) {
		c.start()
		c.CreateTopic("jobs", 1, 3)
		for range 2 {
			c.write("jobs")
			c.deletedAndUndeleted(c.nextPoint())
		}
		if got := c.named(c.nextPoint()).Summary(); !strings.HasSuffix(got, "up to 2 records") {
			t.Errorf("the restore point has %s", got)
		}
	})
}

func TestARestorePointFollowsTheUndeleteAndTheDeletionOfTieredRecords(t *testing.T) {
	testutil.OnlyInFull(t, "waits for restore points of three brokers")
	withBackups(t, func(t *testing.T, c *backupCluster) {
		c.Settings = append(c.Settings, "remote.backup.interval.ms=86400000")
		c.start()
		c.CreateTopic("jobs", 1, 3, "remote.storage.enable=true", "segment.ms=100", "local.retention.ms=100")
		c.writeSegments("jobs")
		c.awaitCopy("jobs", 3)
		_, err := c.admin(1, http.MethodPost, "/tier/backup", "")
		check(t, err)
		c.deletedAndUndeleted(c.Image().Backup().Newest)
		if c.named(c.Image().Backup().Newest).Image().Topic("jobs").ID != c.Image().Topic("jobs").ID {
			t.Error("no restore point has the undeleted topic")
		}
		offsets := kadm.Offsets{}
		offsets.AddOffset("jobs", 0, 1, -1)
		deleted, err := kadm.NewClient(c.client()).DeleteRecords(c.deadline(), offsets)
		check(t, errors.Join(err, deleted.Error()))
		c.awaitPoint("the log start", func(contents map[string]backup.Content) bool { return contents["jobs-0"].Start == 1 })
	})
}

func TestRestoresKeepInvalidRecordsAndTheValidation(t *testing.T) {
	testutil.OnlyInFull(t, "restores a second cluster")
	withBackups(t, func(t *testing.T, c *backupCluster) {
		c.start()
		valid := string(decode.Join(int32(c.register("Job")), []byte("x")))
		c.CreateTopic("jobs", 1, 3, "value.schema.subjects=Job")
		c.Produce("jobs", "from before")
		_, err := kadm.NewClient(c.client()).AlterTopicConfigs(c.deadline(), []kadm.AlterConfig{{Name: "value.schema.validation", Value: new("record")}}, "jobs")
		check(t, err)
		want := []string{"from before"}
		for _, restore := range []func(*backupCluster, string) *backupCluster{(*backupCluster).deletedAndUndeleted, (*backupCluster).lostAndRestored} {
			c = restore(c, c.nextPoint())
			if err := c.Node(1).TryProduce("jobs", []string{valid, "text"}); !errors.Is(err, kerr.InvalidRecord) {
				t.Errorf("an invalid record after the restore: %v", err)
			}
			want = append(want, valid)
			c.Node(1).WantValues("jobs", want...)
		}
	})
}

func TestAnUndeleteNeedsNoBucketForReplication(t *testing.T) {
	testutil.OnlyInFull(t, "restarts three brokers between a backup and an undelete")
	withBackups(t, func(t *testing.T, c *backupCluster) {
		url, withdraw := remote.Publish("undelete-replication", remote.NewMemory())
		defer withdraw()
		c.Settings = append(c.Settings, "broker.rack=a", "bucket.replication.url="+url)
		c.start()
		c.CreateTopic("jobs", 1, 3, "bucket.replication.enable=true")
		c.write("jobs")
		for _, id := range c.Running() {
			c.Stop(id)
			c.Start(id, "bucket.replication.url=")
		}
		c.deletedAndUndeleted(c.nextPoint())
		if configs := c.Image().Topic("jobs").Configs; configs["bucket.replication.enable"] != "" {
			t.Errorf("the topic has %v", configs)
		}
	})
}

// The local log begins with the gap. A link or a consumer that has read the gap's batch must not be told of a truncation.
func TestAnUndeletedTieredTopicKnowsItsEpochs(t *testing.T) {
	testutil.OnlyInFull(t, "simulates a long time or much data")
	withBackups(t, func(t *testing.T, c *backupCluster) {
		c.start()
		c.CreateTopic("jobs", 1, 3, "remote.storage.enable=true", "local.retention.ms=100")
		check(t, c.client(kgo.DisableIdempotentWrite()).ProduceSync(c.deadline(), &kgo.Record{Topic: "jobs"}).FirstErr())
		c.awaitCopy("jobs", 1)
		time.Sleep(time.Minute) // for the local retention
		admin := kadm.NewClient(c.client())
		_, err := admin.AlterTopicConfigs(c.deadline(), []kadm.AlterConfig{{Name: "local.retention.ms", Value: new("21600000")}}, "jobs")
		check(t, err)
		c.deletedAndUndeleted(c.nextPoint())
		ofGap := c.Image().Topic("jobs").Partitions[0].LeaderEpoch - 1
		for _, epoch := range []int32{0, ofGap} {
			ends, err := kadm.NewClient(c.client()).OffsetForLeaderEpoch(c.deadline(), kadm.OffsetForLeaderEpochRequest{"jobs": {0: epoch}})
			if end := ends["jobs"][0]; err != nil || end.Err != nil || end.LeaderEpoch != epoch {
				t.Errorf("epoch %d ends with %+v, %v", epoch, end, err)
			}
		}
	})
}

func TestAnUndeleteTellsOfOtherACLs(t *testing.T) {
	withBackups(t, func(t *testing.T, c *backupCluster) {
		c.start()
		c.CreateTopic("hr.pay", 1, 3)
		readers := kadm.NewACLs().Topics("hr.").ResourcePatternType(kadm.ACLPatternPrefixed).Allow("User:hr").Operations(kadm.OpRead)
		_, err := kadm.NewClient(c.client()).CreateACLs(c.deadline(), readers)
		check(t, err)
		check(t, c.client().ProduceSync(c.deadline(), &kgo.Record{Topic: "hr.pay", Value: []byte("secret")}).FirstErr())
		c.awaitPoint("the record", func(contents map[string]backup.Content) bool { return contents["hr.pay-0"].End == 1 })
		for name, other := range map[string]bool{"hr.copy": false, "copy": true} {
			got, err := c.admin(1, http.MethodPost, "/tier/undelete", `{"topic":"hr.pay","as":"`+name+`","at":"2999-01-01T00:00:00Z"}`)
			if check(t, err); strings.Contains(got, "otherAcls") != other {
				t.Errorf("%s: %s", name, got)
			}
		}
	})
}

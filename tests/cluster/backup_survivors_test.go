package cluster

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/node"
	"github.com/gregor-broker/gregor/storage/remote"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

func (c *backupCluster) write(topic string) int64 {
	c.t.Helper()
	r, err := c.client().ProduceSync(c.deadline(), &kgo.Record{Topic: topic}).First()
	check(c.t, err)
	return r.Offset
}

// Some brokers have survived with a record of "jobs" that is newer than the restore point. The other brokers build their logs. The topics
// "logs" and "idle" are left out of the backup.
func TestTheLogsThatSurvivedKeepTheirRecords(t *testing.T) {
	testutil.OnlyInFull(t, "simulates a long time or much data")
	t.Parallel()
	for _, survivors := range [][]int32{{3}, {1, 2, 3}} {
		t.Run(fmt.Sprint(survivors), func(t *testing.T) {
			withBackups(t, func(t *testing.T, old *backupCluster) {
				old.start()
				leftOut := []string{"remote.log.copy.disable=true"}
				records := map[string]int64{"jobs": 2, "logs": 2, "idle": 1}
				for topic, configs := range map[string][]string{"jobs": nil, "logs": leftOut, "idle": leftOut} {
					old.CreateTopic(topic, 1, 3, configs...)
					old.write(topic)
				}
				old.commit("done", 2, 0)
				old.nextPoint()
				bucket := old.bucket.Clone()
				old.AwaitISR("jobs", 3)
				old.AwaitISR("logs", 3)
				old.AwaitISR("idle", 3)
				old.write("jobs")
				old.write("logs")
				old.StopAll()

				c := newCluster(t, bucket)
				for _, id := range survivors {
					c.TakeDisk(id, old.Cluster)
				}
				c.restore(node.TakeBucketOver)
				c.AwaitISR("jobs", 3)
				c.AwaitISR("logs", 3)
				c.AwaitISR("idle", 3)
				offsets, err := kadm.NewClient(c.client()).FetchOffsets(c.deadline(), "done")
				if end := c.offsetsOfJobs()[1]; err != nil || offsets["jobs"][0].At != end {
					t.Errorf("survivors %v: the log ends at %d, and the group has %+v, %v", survivors, end, offsets, err)
				}
				c.Stop(3)
				for topic, count := range records {
					c.wantFirstOffsets(topic, count)
					// A lost replica may have had more records than the survivors.
					if next := c.write(topic); len(survivors) == 3 && next != count || len(survivors) < 3 && next < 1_000_000 {
						t.Errorf("survivors %v: the next record of %s has the offset %d", survivors, topic, next)
					}
				}
			})
		})
	}
}

func TestAGroupThatHasReadATieredTopicHasNoLag(t *testing.T) {
	testutil.OnlyInFull(t, "restores a second cluster")
	withBackups(t, func(t *testing.T, c *backupCluster) {
		c.start()
		c.CreateTopic("jobs", 1, 3, "remote.storage.enable=true", "segment.ms=100", "local.retention.ms=100")
		producer := c.client(kgo.TransactionalID("jobs"))
		check(t, producer.BeginTransaction())
		check(t, errors.Join(producer.ProduceSync(c.deadline(), &kgo.Record{Topic: "jobs"}).FirstErr(), producer.EndTransaction(c.deadline(), kgo.TryCommit)))
		c.commit("done", 1, 0)
		c.commit("behind", 0, 0)
		c.awaitCopy("jobs", 2)
		c = c.lostAndRestored(c.nextPoint())
		for group, want := range map[string]int64{"done": c.offsetsOfJobs()[1], "behind": 0} {
			offsets, err := kadm.NewClient(c.client()).FetchOffsets(c.deadline(), group)
			if got, found := offsets["jobs"][0]; err != nil || !found || got.At != want {
				t.Errorf("the group %s has %+v, %v, want %d", group, offsets, err, want)
			}
		}
	})
}

// awaitCopy waits until the objects of a topic's first partition end at an offset.
func (c *backupCluster) awaitCopy(topic string, end int64) {
	c.Eventually("the copy of "+topic, func() error {
		if key := c.Image().Tier(c.Image().Topic(topic).ID, 0); key == nil || key.End != end {
			return fmt.Errorf("the key is %+v", key)
		}
		return nil
	})
}

// withStampingCluster is withCluster with nodes that stamp their disks, which they do not with metadata in memory.
func withStampingCluster(t *testing.T, test func(*testing.T, *backupCluster)) {
	withBackups(t, func(t *testing.T, c *backupCluster) {
		c.Settings = append(c.Settings, "metadata.store=etcd")
		test(t, c)
	})
}

// restoredAgain restores the newest restore point on the disks of a stopped cluster.
func (c *backupCluster) restoredAgain() *backupCluster {
	again := newCluster(c.t, c.bucket)
	for id := range int32(3) {
		again.TakeDisk(id+1, c.Cluster)
	}
	again.restore(node.TakeBucketOver)
	return again
}

// Broker 3 is down while the topics "jobs" and "gone" are deleted, and "jobs" is created again with fewer partitions.
func TestTheDeletedTopicsOfAnOutdatedDiskStayDeleted(t *testing.T) {
	testutil.OnlyInFull(t, "simulates a long time or much data")
	withStampingCluster(t, func(t *testing.T, old *backupCluster) {
		old.start()
		old.CreateTopic("jobs", 3, 3)
		old.CreateTopic("gone", 1, 3)
		old.write("jobs")
		old.write("gone")
		old.nextPoint()
		old.Stop(3)
		old.deleteTopic("jobs")
		old.deleteTopic("gone")
		old.CreateTopic("jobs", 1, 2)
		old.write("jobs")
		old.nextPoint()
		old.StopAll()

		c := newCluster(t, old.bucket)
		c.Settings = old.Settings
		c.TakeDisk(3, old.Cluster)
		c.restore(node.TakeBucketOver)
		if img := c.Image(); img.Topic("jobs").ID != old.Image().Topic("jobs").ID || img.Topic("gone") != nil {
			t.Fatalf("the topics are %+v and %+v", img.Topic("jobs"), img.Topic("gone"))
		}
		c.wantFirstOffsets("jobs", 1)

		c.nextPoint()
		c.StopAll()
		if c = c.restoredAgain(); c.Image().Topic("gone") != nil {
			t.Error("the second restore has brought the topic back")
		}
	})
}

func TestTopicsThatAreNewerThanTheRestorePointSurvive(t *testing.T) {
	testutil.OnlyInFull(t, "restores a cluster of three brokers")
	withStampingCluster(t, func(t *testing.T, old *backupCluster) {
		old.start()
		old.CreateTopic("jobs", 3, 3) // the brokers build more logs of this topic than its successor has
		old.nextPoint()
		c := newCluster(t, old.bucket.Clone())
		old.deleteTopic("jobs")
		for _, topic := range []string{"jobs", "new"} {
			old.CreateTopic(topic, 1, 3)
			old.write(topic)
		}
		old.StopAll()

		for id := range int32(3) {
			c.TakeDisk(id+1, old.Cluster)
		}
		c.restore(node.TakeBucketOver)
		c.wantFirstOffsets("jobs", 1)
		c.wantFirstOffsets("new", 1)
	})
}

// The cluster goes back to a restore point whose bundle is lost. The operator resumes deletion, puts the bundle back, and restores again.
func TestAPartitionThatCouldNotBeRestoredWaitsForTheNextRestore(t *testing.T) {
	testutil.OnlyInFull(t, "simulates a long time or much data")
	withBackups(t, func(t *testing.T, c *backupCluster) {
		c.start()
		c.CreateTopic("jobs", 1, 3, "unclean.leader.election.enable=true")
		c.write("jobs")
		point := c.nextPoint()
		whole := c.bucket.Clone()
		c.deleteTopic("jobs")
		c.undelete(`{"topic":"jobs"}`) // the log end moves by a million offsets
		used := c.write("jobs")
		c.nextPoint()
		c.StopAll()
		bundles := slices.DeleteFunc(c.objects(), func(name string) bool {
			_, err := remote.Stat(t.Context(), whole, name)
			return err != nil || !strings.Contains(name, "/bundles/")
		})
		for _, name := range bundles {
			check(t, c.bucket.Delete(t.Context(), name))
		}

		c = c.lostAndRestored(point)
		resumed, err := kadm.NewClient(c.client()).AlterBrokerConfigs(c.deadline(), []kadm.AlterConfig{{Op: kadm.DeleteConfig, Name: "log.deletion.paused"}})
		check(t, err)
		check(t, resumed[0].Err)
		_, err = kadm.NewClient(c.client()).ElectLeaders(c.deadline(), kadm.ElectLiveReplica, nil) // names no partition
		check(t, err)
		resumedAt := c.Image().Backup().Number
		c.Eventually("more restore points", func() error {
			if state := c.Image().Backup(); state.CheckFrom <= max(resumedAt, state.OwnFrom)+2 {
				return fmt.Errorf("the state is %+v", state)
			}
			return nil
		})
		if p := c.Image().Topic("jobs").Partitions[0]; p.Leader != metadata.NoLeader {
			t.Fatalf("the partition is online: %+v", p)
		}
		c.StopAll()
		for _, name := range bundles {
			data, err := remote.ReadAll(t.Context(), whole, name, 1<<20)
			check(t, err)
			check(t, c.bucket.Put(t.Context(), name, remote.Bytes(data), int64(len(data))))
		}
		c = c.restoredAgain()
		c.wantFirstOffsets("jobs", 1)
		if next := c.write("jobs"); next <= used {
			t.Errorf("a new record has the offset %d, and the first cluster had reached %d", next, used)
		}
	})
}

func TestASecondRestoreSetsTheDeletedTopicsOfTheFirstAside(t *testing.T) {
	testutil.OnlyInFull(t, "simulates a long time or much data")
	withStampingCluster(t, func(t *testing.T, old *backupCluster) {
		old.start()
		old.CreateTopic("jobs", 1, 3)
		early := old.nextPoint()
		old.deleteTopic("jobs")
		old.CreateTopic("jobs", 1, 3)
		old.write("jobs")
		late := old.nextPoint()
		old.StopAll()

		first := newCluster(t, old.bucket)
		first.Settings = old.Settings
		first.restorePoint(first.named(early), node.TakeBucketOver, nil)
		first.start()
		first.CreateTopic("new", 1, 3)
		first.write("new")
		first.StopAll()

		c := newCluster(t, old.bucket)
		for id := range int32(3) {
			c.TakeDisk(id+1, first.Cluster)
		}
		c.restorePoint(c.named(late), node.TakeBucketOver, nil)
		if c.start(); c.Image().Topic("jobs").ID != old.Image().Topic("jobs").ID {
			t.Fatal("the deleted topic has taken the place of its successor")
		}
		c.wantFirstOffsets("jobs", 1)
		c.wantFirstOffsets("new", 1)
	})
}

package cluster

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/replication/tier/object"
	"github.com/gregor-broker/gregor/storage/remote"
	"github.com/gregor-broker/gregor/storage/vfs"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
)

// tieredCluster is three brokers with the tiered topic t, which has one partition with one replica.
type tieredCluster struct {
	*clustertest.Cluster
	t     *testing.T
	ctx   context.Context
	admin *kadm.Client
}

func (c *tieredCluster) client(opts ...kgo.Opt) *kgo.Client {
	return c.Client(append(opts, kgo.MetadataMinAge(10*time.Millisecond), kgo.ProducerLinger(0), kgo.ProducerBatchCompression(kgo.NoCompression()))...)
}

// quickRetention lets a broker copy and delete segments soon after they are full.
var quickRetention = []string{"remote.log.manager.task.interval.ms=50", "log.retention.check.interval.ms=50", "log.initial.task.delay.ms=0"}

// offset returns the partition's offset from a listing, or -1.
func (c *tieredCluster) offset(list func(context.Context, ...string) (kadm.ListedOffsets, error)) int64 {
	listed, _ := list(c.ctx, "t")
	if o, found := listed.Lookup("t", 0); found && o.Err == nil {
		return o.Offset
	}
	return -1
}

func (c *tieredCluster) partition() kadm.PartitionDetail {
	m, err := c.admin.Metadata(c.ctx, "t")
	check(c.t, err)
	return m.Topics["t"].Partitions[0]
}

// produce writes records with a new idempotent producer, and returns the offset of the last one.
func (c *tieredCluster) produce(records int) (offset int64) {
	producer := c.client()
	for range records {
		r, err := producer.ProduceSync(c.ctx, &kgo.Record{Topic: "t", Value: make([]byte, 1000)}).First()
		check(c.t, err)
		offset = r.Offset
	}
	return offset
}

// consume checks that the log has exactly the offsets from start to end.
func (c *tieredCluster) consume(start, end int64) {
	c.t.Helper()
	consumer := c.client(kgo.ConsumeTopics("t"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	defer consumer.Close()
	for next := start; next < end; {
		fetches := consumer.PollFetches(c.ctx)
		check(c.t, fetches.Err())
		for _, r := range fetches.Records() {
			if r.Offset != next {
				c.t.Fatalf("got offset %d in the place of %d", r.Offset, next)
			}
			next++
		}
	}
}

// reassign asks to move the partition to the next broker, and returns that broker.
func (c *tieredCluster) reassign(from int32) int32 {
	var req kadm.AlterPartitionAssignmentsReq
	req.Assign("t", 0, []int32{from%3 + 1})
	resp, err := c.admin.AlterPartitionAssignments(c.ctx, req)
	check(c.t, errors.Join(err, resp.Error()))
	return from%3 + 1
}

func TestATieredTopicInACluster(t *testing.T) {
	clustertest.Run(t, clustertest.Options{
		Nodes: 3, Bucket: remote.NewMemory(), Settings: append([]string{"default.replication.factor=1", "min.insync.replicas=1"}, quickRetention...),
	}, func(t *testing.T, cluster *clustertest.Cluster) {
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		defer cancel()
		c := &tieredCluster{t: t, ctx: ctx, Cluster: cluster}
		c.admin = kadm.NewClient(c.client())
		c.CreateTopic("t", 1, 1, "remote.storage.enable=true", "local.retention.bytes=1", "internal.segment.bytes=11000")
		c.produce(1)
		c.produce(24)
		clustertest.Soon(t, "local retention", func() bool { return c.offset(c.admin.ListLocalLogStartOffsets) == 20 })

		// The new replica copies only what is on disk, but knows the producer of offset 0.
		second := c.reassign(c.partition().Leader)
		clustertest.Soon(t, "the reassignment", func() bool {
			p := c.partition()
			return p.Leader == second && slices.Equal(p.Replicas, []int32{second})
		})
		var set kadm.TopicsSet
		set.Add("t", 0)
		clustertest.Soon(t, "both producers at the new leader", func() bool {
			described, _ := c.admin.DescribeProducers(ctx, set)
			return len(described.SortedProducers()) == 2 && c.offset(c.admin.ListLocalLogStartOffsets) == 20
		})
		c.consume(0, 25)

		var before kadm.Offsets
		before.AddOffset("t", 0, 3, -1)
		deleted, err := c.admin.DeleteRecords(ctx, before)
		if check(c.t, errors.Join(err, deleted.Error())); deleted["t"][0].LowWatermark != 3 {
			t.Errorf("DeleteRecords: %+v", deleted)
		}
		altered, err := c.admin.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Name: "remote.storage.enable", Value: new("false")}}, "t")
		if check(c.t, err); !errors.Is(altered[0].Err, kerr.InvalidConfig) {
			t.Errorf("switching tiering off without remote.log.delete.on.disable: %v", altered[0].Err)
		}

		// The only replica is lost. Another broker continues after the bucket's last record.
		end := c.offset(c.admin.ListLatestRemoteOffsets) + 1
		c.Stop(second)
		third := c.reassign(second)
		clustertest.Soon(t, "the unclean election", func() bool {
			_, _ = c.admin.ElectLeaders(ctx, kadm.ElectLiveReplica, set)
			return c.partition().Leader == third
		})
		if offset := c.produce(1); offset != end || end < 20 {
			t.Errorf("the log continues at %d, and the bucket ended at %d", offset, end)
		}
		c.consume(3, end+1)
	})
}

// The replica that has the records of a lost object is away, and the leader's disk begins later.
func TestAReplicaKeepsTheLastCopyOfLostRecords(t *testing.T) {
	t.Parallel()
	cases := map[string]bool{"the replica continues its log": false, "the replica begins again": true}
	for name, setAside := range quickCases(cases, "the replica begins again") {
		t.Run(name, func(t *testing.T) {
			bucket := remote.NewMemory()
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
				defer cancel()
				c := &tieredCluster{t: t, ctx: ctx, Cluster: clustertest.New(t, clustertest.Options{
					Nodes: 2, Bucket: bucket, Settings: append([]string{"min.insync.replicas=1"}, quickRetention...),
				})}
				c.admin = kadm.NewClient(c.client())
				_, err := c.admin.CreateTopic(ctx, 1, 2, map[string]*string{"remote.storage.enable": new("true"), "internal.segment.bytes": new("11000")}, "t")
				check(c.t, err)
				end := c.produce(25) + 1
				clustertest.Soon(t, "the copy", func() bool { return c.offset(c.admin.ListLatestRemoteOffsets) >= 19 })
				keeper := c.partition().Replicas[0]
				c.Stop(keeper)
				if setAside {
					end = c.produce(20) + 1
				}
				_, err = c.admin.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Name: "local.retention.bytes", Value: new("1")}}, "t")
				check(c.t, err)
				clustertest.Soon(t, "local retention", func() bool { return c.offset(c.admin.ListLocalLogStartOffsets) == end-5 })

				key := func() *metadata.Tier { return c.Image().Tier(c.Image().Topic("t").ID, 0) }
				oldest, err := bucket.List(ctx, object.Folder(c.Image().ClusterID, key().Folder, 0), "", 1)
				check(c.t, err)
				check(c.t, bucket.Delete(ctx, oldest[0].Name))
				consumer := c.client(kgo.ConsumeTopics("t"))
				clustertest.Soon(t, "the consumer's report", func() bool { return key().LostEnd > 0 })
				consumer.Close()

				c.Start(keeper)
				clustertest.Soon(t, "the replica's return", func() bool { return len(c.partition().ISR) == 2 })
				time.Sleep(time.Second) // local retention runs many times
				if setAside {
					dirs, err := c.Disk(keeper).List(c.Config(keeper).List("log.dirs")[0])
					if check(c.t, err); !slices.ContainsFunc(dirs, func(dir vfs.Info) bool { return strings.HasSuffix(dir.Name, "-stray") }) {
						t.Errorf("the log directory has no stray: %v", dirs)
					}
					return
				}
				c.Stop(3 - keeper)
				clustertest.Soon(t, "the repair", func() bool { return !key().HasLoss() && c.offset(c.admin.ListLocalLogStartOffsets) == 20 })
				c.consume(0, end)
			})
		})
	}
}

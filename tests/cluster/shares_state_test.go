package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/vfs"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
)

// rawSharer is a member of the share group "g" on the topic "t" that keeps its sessions when it leaves.
type rawSharer struct {
	t        *testing.T
	ctx      context.Context
	c        *kgo.Client
	topic    kadm.TopicDetail
	sessions map[int32]int32 // the next epoch, by broker
}

func newRawSharer(t *testing.T, cluster *clustertest.Cluster) *rawSharer {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	t.Cleanup(cancel)
	m := &rawSharer{t: t, ctx: ctx, c: cluster.Client(), sessions: map[int32]int32{}}
	// Any broker may respond, also one that has not yet learned of the topic or its leaders.
	cluster.Eventually("the topic has leaders", func() error {
		topics, err := kadm.NewClient(cluster.Client()).ListTopics(ctx, "t")
		m.topic = topics["t"]
		for _, p := range m.topic.Partitions {
			err = errors.Join(err, p.Err)
		}
		return errors.Join(err, m.topic.Err)
	})
	return m
}

// heartbeat joins with epoch 0 and leaves with -1.
func (m *rawSharer) heartbeat(epoch int32) {
	m.t.Helper()
	req := &kmsg.ShareGroupHeartbeatRequest{GroupID: "g", MemberID: "m", MemberEpoch: epoch, SubscribedTopicNames: []string{"t"}}
	if _, err := clustertest.AskCoordinator(m.t, m.c, "g", req); err != nil {
		m.t.Fatal(err)
	}
}

// consume joins, accepts the next n records of a partition, leaves, and returns the first offset.
func (m *rawSharer) consume(partition int32, n int64) int64 {
	m.t.Helper()
	leader := m.topic.Partitions[partition].Leader
	var firsts []int64
	var acks []kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch
	for n > 0 || len(acks) > 0 {
		m.heartbeat(0)
		req := &kmsg.ShareFetchRequest{
			GroupID: new("g"), MemberID: new("m"), ShareSessionEpoch: m.sessions[leader],
			MaxWaitMillis: 200, MaxBytes: 1 << 20, MaxRecords: int32(n), BatchSize: 500,
			Topics: []kmsg.ShareFetchRequestTopic{{
				TopicID: m.topic.ID, Partitions: []kmsg.ShareFetchRequestTopicPartition{{Partition: partition, AcknowledgementBatches: acks}},
			}},
		}
		resp, err := req.RequestWith(m.ctx, m.c.Broker(int(leader)))
		if err != nil || resp.ErrorCode != 0 {
			m.t.Fatalf("%d records of partition %d do not come: %+v, %v", n, partition, resp, err)
		}
		m.sessions[leader]++
		acks = nil
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				if p.AcknowledgeErrorCode != 0 {
					m.t.Fatal(kerr.ErrorForCode(p.AcknowledgeErrorCode))
				}
				for _, a := range p.AcquiredRecords {
					n, firsts = n-(a.LastOffset-a.FirstOffset+1), append(firsts, a.FirstOffset)
					acks = append(acks, kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch{FirstOffset: a.FirstOffset, LastOffset: a.LastOffset, AcknowledgeTypes: []int8{1}})
				}
			}
		}
	}
	m.heartbeat(-1)
	return slices.Min(firsts)
}

// TestShareResetReachesTheLeaders: the member's sessions stay open, so each leader has a copy of the
// state. Two of the three leaders are not the group's coordinator.
func TestShareResetReachesTheLeaders(t *testing.T) {
	options := clustertest.Options{Nodes: 3, Settings: []string{"share.coordinator.state.topic.num.partitions=3", "offsets.topic.num.partitions=1"}}
	clustertest.Run(t, options, func(t *testing.T, cluster *clustertest.Cluster) {
		c := cluster.Client(kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
		cluster.CreateTopic("t", 3, 1)
		groupConfig(t, c, "g", "share.auto.offset.reset", "earliest")
		produceNumbers(t, c, "t", 0, 30)
		m := newRawSharer(t, cluster)
		beginsAt := func(what string, want int64) {
			t.Helper()
			for p := range int32(3) {
				if got := m.consume(p, 10-want); got != want {
					t.Fatalf("%s: partition %d begins at %d, not %d", what, p, got, want)
				}
			}
		}
		beginsAt("a new group", 0)

		reset := kmsg.AlterShareGroupOffsetsRequestTopic{Topic: "t"}
		for p := range int32(3) {
			reset.Partitions = append(reset.Partitions, kmsg.AlterShareGroupOffsetsRequestTopicPartition{Partition: p, StartOffset: 4})
		}
		altered, err := (&kmsg.AlterShareGroupOffsetsRequest{GroupID: "g", Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{reset}}).RequestWith(m.ctx, c)
		if err != nil || altered.ErrorCode != 0 {
			t.Fatalf("%+v, %v", altered, err)
		}
		beginsAt("after a reset", 4)

		deleted, err := (&kmsg.DeleteShareGroupOffsetsRequest{GroupID: "g", Topics: []kmsg.DeleteShareGroupOffsetsRequestTopic{{Topic: "t"}}}).RequestWith(m.ctx, c)
		if err != nil || deleted.ErrorCode != 0 || deleted.Topics[0].ErrorCode != 0 {
			t.Fatalf("%+v, %v", deleted, err)
		}
		beginsAt("after deleting the offsets", 0)

		if _, err := kadm.NewClient(c).DeleteGroup(m.ctx, "g"); err != nil {
			t.Fatal(err)
		}
		beginsAt("after deleting the group", 0)
	})
}

// writeBatch writes n records to the topic "t" on broker 1 as one batch, which franz-go's producer does not guarantee.
func writeBatch(t *testing.T, cluster *clustertest.Cluster, n int) {
	t.Helper()
	records := make([]protocol.Record, n)
	for i := range records {
		records[i].OffsetDelta = int32(i)
	}
	batch := protocol.AppendBatch(nil, protocol.BatchParams{BaseTimestamp: time.Now().UnixMilli()}, records)
	req := &kmsg.ProduceRequest{Acks: -1, TimeoutMillis: 30_000, Topics: []kmsg.ProduceRequestTopic{{
		Topic: "t", TopicID: cluster.Image().Topic("t").ID, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}},
	}}}
	leader := cluster.Client().Broker(1)
	cluster.Eventually("the leader accepts the batch", func() error {
		resp, err := req.RequestWith(t.Context(), leader)
		if err != nil {
			t.Fatal(err)
		}
		return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
	})
}

// keepBatches cuts the log of a stopped broker after its first batches.
func keepBatches(t *testing.T, disk vfs.FS, partition string, n int) {
	t.Helper()
	segment, err := disk.Open(filepath.Join(clustertest.LogDir, partition, "00000000000000000000.log"))
	if err != nil {
		t.Fatal(err)
	}
	data, err := io.ReadAll(io.NewSectionReader(segment, 0, math.MaxInt64))
	if err != nil {
		t.Fatal(err)
	}
	size := 0
	for range n {
		size += protocol.Batch(data[size:]).Size()
	}
	if err := errors.Join(segment.Truncate(int64(size)), segment.Close()); err != nil {
		t.Fatal(err)
	}
}

// TestShareGroupAfterALogLostItsEnd: the new records are written before the member returns, so the
// partition's log is longer than it was.
func TestShareGroupAfterALogLostItsEnd(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		partition   string
		keep        int
		start, size int64
	}{
		{"t-0", 1, 10, 60},
		{"__share_group_state-0", 0, 0, 100},
	} {
		options := clustertest.Options{Nodes: 1, Settings: []string{"share.coordinator.state.topic.num.partitions=1"}}
		clustertest.RunCase(t, c.partition, options, func(t *testing.T, cluster *clustertest.Cluster) {
			cluster.CreateTopic("t", 1, 1)
			groupConfig(t, cluster.Client(), "g", "share.auto.offset.reset", "earliest")
			writeBatch(t, cluster, 10)
			writeBatch(t, cluster, 40)
			newRawSharer(t, cluster).consume(0, 50)
			cluster.Stop(1)
			keepBatches(t, cluster.Disk(1), c.partition, c.keep)
			cluster.Start(1)
			writeBatch(t, cluster, 50)
			if got := newRawSharer(t, cluster).consume(0, c.size-c.start); got != c.start {
				t.Errorf("the group continues at %d, not %d", got, c.start)
			}
		})
	}
}

func TestShareStateIsPruned(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 3, Settings: []string{
		"share.coordinator.state.topic.num.partitions=1", "offsets.topic.num.partitions=1",
		"share.coordinator.snapshot.update.records.per.snapshot=2", "share.coordinator.state.topic.prune.interval.ms=1000",
	}}, func(t *testing.T, cluster *clustertest.Cluster) {
		c := cluster.Client()
		cluster.CreateTopic("t", 1, 1)
		groupConfig(t, c, "g", "share.auto.offset.reset", "earliest")
		m := newRawSharer(t, cluster)
		for i := range 10 {
			produceNumbers(t, c, "t", i, i+1)
			m.consume(0, 1)
		}
		cluster.Eventually("the log start rises", func() error {
			starts, err := kadm.NewClient(c).ListStartOffsets(m.ctx, metadata.ShareStateTopic)
			if start := starts[metadata.ShareStateTopic][0].Offset; err == nil && start < 8 {
				return fmt.Errorf("the log starts at %d", start)
			}
			return err
		})
		for _, id := range cluster.Running() {
			cluster.Stop(id)
		}
		cluster.StartTogether([]int32{1, 2, 3})
		produceNumbers(t, cluster.Client(), "t", 10, 11)
		if got := newRawSharer(t, cluster).consume(0, 1); got != 10 {
			t.Errorf("the group continues at %d, not 10", got)
		}
	})
}

// TestShareLagOmitsDeletedRecords: no member acknowledges records that were deleted before their delivery.
// The lag must reach 0 all the same, or alerts and autoscalers never rest. The leader finds that
// records are gone either in a fetch, or when it loads the group's state after a restart.
func TestShareLagOmitsDeletedRecords(t *testing.T) {
	t.Parallel()
	for name, restart := range map[string]bool{"in a fetch": false, "after a restart": true} {
		options := clustertest.Options{Nodes: 1, Settings: []string{"share.coordinator.state.topic.num.partitions=1"}}
		clustertest.RunCase(t, name, options, func(t *testing.T, cluster *clustertest.Cluster) {
			cluster.CreateTopic("t", 1, 1)
			m := newRawSharer(t, cluster)
			groupConfig(t, m.c, "g", "share.auto.offset.reset", "earliest")
			produceNumbers(t, m.c, "t", 0, 10)
			m.consume(0, 10)
			produceNumbers(t, m.c, "t", 10, 60)
			var end kadm.Offsets
			end.AddOffset("t", 0, 60, -1)
			if result, err := kadm.NewClient(m.c).DeleteRecords(m.ctx, end); err != nil || result.Error() != nil {
				t.Fatal(err, result.Error())
			}
			if restart {
				cluster.Stop(1)
				cluster.Start(1)
				m = newRawSharer(t, cluster)
			}
			for records := shareLag(m.ctx, m.c); records != 0; records = shareLag(m.ctx, m.c) {
				t.Log("lag:", records)
				m.fetchNothing() // fails when m.ctx ends
			}
		})
	}
}

// fetchNothing joins and fetches from partition 0, which must have no record for the member.
func (m *rawSharer) fetchNothing() {
	m.t.Helper()
	m.heartbeat(0)
	leader := m.topic.Partitions[0].Leader
	req := &kmsg.ShareFetchRequest{
		GroupID: new("g"), MemberID: new("m"), ShareSessionEpoch: m.sessions[leader],
		MaxWaitMillis: 200, MaxBytes: 1 << 20, MaxRecords: 500, BatchSize: 500,
		Topics: []kmsg.ShareFetchRequestTopic{{TopicID: m.topic.ID, Partitions: []kmsg.ShareFetchRequestTopicPartition{{Partition: 0}}}},
	}
	resp, err := req.RequestWith(m.ctx, m.c.Broker(int(leader)))
	if err != nil || resp.ErrorCode != 0 {
		m.t.Fatalf("%+v, %v", resp, err)
	}
	m.sessions[leader]++
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if len(p.AcquiredRecords) > 0 {
				m.t.Fatalf("the member receives %+v", p.AcquiredRecords)
			}
		}
	}
}

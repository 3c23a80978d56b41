package cluster

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
)

// acquireOne returns the next record of partition 0, and does not acknowledge the record.
func (m *rawSharer) acquireOne() kmsg.ShareFetchResponseTopicPartitionAcquiredRecord {
	m.t.Helper()
	leader := m.topic.Partitions[0].Leader
	for { // m.ctx ends the loop
		m.heartbeat(0)
		resp, err := (&kmsg.ShareFetchRequest{
			GroupID: new("g"), MemberID: new("m"), ShareSessionEpoch: m.sessions[leader],
			MaxWaitMillis: 200, MaxBytes: 1 << 20, MaxRecords: 1, BatchSize: 1,
			Topics: []kmsg.ShareFetchRequestTopic{{TopicID: m.topic.ID, Partitions: make([]kmsg.ShareFetchRequestTopicPartition, 1)}},
		}).RequestWith(m.ctx, m.c.Broker(int(leader)))
		if err != nil || resp.ErrorCode != 0 {
			m.t.Fatalf("%+v, %v", resp, err)
		}
		m.sessions[leader]++
		if len(resp.Topics) > 0 && len(resp.Topics[0].Partitions[0].AcquiredRecords) > 0 {
			return resp.Topics[0].Partitions[0].AcquiredRecords[0]
		}
	}
}

// accept acknowledges a record of partition 0.
func (m *rawSharer) accept(offset int64) {
	m.t.Helper()
	leader := m.topic.Partitions[0].Leader
	batch := kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch{FirstOffset: offset, LastOffset: offset, AcknowledgeTypes: []int8{1}}
	partition := kmsg.ShareAcknowledgeRequestTopicPartition{AcknowledgementBatches: []kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch{batch}}
	resp, err := (&kmsg.ShareAcknowledgeRequest{
		GroupID: new("g"), MemberID: new("m"), ShareSessionEpoch: m.sessions[leader],
		Topics: []kmsg.ShareAcknowledgeRequestTopic{{TopicID: m.topic.ID, Partitions: []kmsg.ShareAcknowledgeRequestTopicPartition{partition}}},
	}).RequestWith(m.ctx, m.c.Broker(int(leader)))
	if err != nil || resp.ErrorCode != 0 {
		m.t.Fatalf("%+v, %v", resp, err)
	}
	m.sessions[leader]++
	if err := kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode); err != nil {
		m.t.Fatalf("the acknowledgement of offset %d: %v", offset, err)
	}
}

// TestShareLocksOutliveAFollower: the removal of a follower begins a leader epoch, but the leader stays. The next leader must not
// take the records of that epoch for lost, and deliver them again.
func TestShareLocksOutliveAFollower(t *testing.T) {
	options := clustertest.Options{Nodes: 3, Settings: []string{"share.coordinator.state.topic.num.partitions=1", "offsets.topic.num.partitions=1"}}
	clustertest.Run(t, options, func(t *testing.T, cluster *clustertest.Cluster) {
		c := cluster.Client()
		cluster.CreateTopicOn("t", [][]int32{{1, 2, 3}})
		groupConfig(t, c, "g", "share.auto.offset.reset", "earliest")
		reassign := func(replicas ...int32) {
			t.Helper()
			before := cluster.Image().Topic("t").Partitions[0].LeaderEpoch
			if _, err := kadm.NewClient(c).AlterPartitionAssignments(t.Context(), kadm.AlterPartitionAssignmentsReq{"t": {0: replicas}}); err != nil {
				t.Fatal(err)
			}
			cluster.Await("the reassignment", func(img *metadata.Image) bool {
				p := img.Topic("t").Partitions[0]
				return slices.Equal(p.Replicas, replicas) && p.Leader == replicas[0] && p.LeaderEpoch > before
			})
		}
		produceNumbers(t, c, "t", 0, 1)
		m := newRawSharer(t, cluster)
		m.acquireOne()

		reassign(1, 2)
		produceNumbers(t, c, "t", 1, 2)
		if got := m.acquireOne(); got.FirstOffset != 1 {
			t.Fatalf("got %+v, although offset 0 is locked", got)
		}
		m.accept(0)
		m.accept(1)

		reassign(2)
		produceNumbers(t, c, "t", 2, 3)
		if got := newRawSharer(t, cluster).acquireOne(); got.FirstOffset != 2 {
			t.Errorf("the next leader delivers %+v", got)
		}
	})
}

// TestCleanRestartUsesUpNoDelivery: the broker ended the member's connection, so the record is not to blame.
func TestCleanRestartUsesUpNoDelivery(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 1}, func(t *testing.T, cluster *clustertest.Cluster) {
		c := cluster.Client()
		cluster.CreateTopic("t", 1, 1)
		groupConfig(t, c, "g", "share.auto.offset.reset", "earliest")
		produceNumbers(t, c, "t", 0, 1)
		newRawSharer(t, cluster).acquireOne()
		cluster.Stop(1)
		cluster.Start(1)
		if got := newRawSharer(t, cluster).acquireOne(); got.DeliveryCount != 1 {
			t.Errorf("got %+v, want the first delivery", got)
		}
	})
}

package node_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/node"
)

// TestShareLagOmitsDeletedRecords: no member acknowledges records that were deleted before their delivery.
// The lag must reach 0 all the same, or alerts and autoscalers never rest. The leader finds that
// records are gone either in a fetch, or when it loads the group's state after a restart.
func TestShareLagOmitsDeletedRecords(t *testing.T) {
	t.Parallel()
	for name, restart := range map[string]bool{"in a fetch": false, "after a restart": true} {
		node.RunSimulated(t, name, func(t *testing.T) {
			cluster := startBrokers(t, 1, "share.coordinator.state.topic.num.partitions=1")
			createTopic(t, cluster.Client(), "t", 1)
			m := newRawSharer(t, cluster)
			groupConfig(t, m.c, "g", "share.auto.offset.reset", "earliest")
			produce(t, m.c, "t", 0, 10)
			m.consume(0, 10)
			produce(t, m.c, "t", 10, 60)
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
			for records := lag(m.ctx, m.c); records != 0; records = lag(m.ctx, m.c) {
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

package broker

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
)

// TestCurrentLeader: who comes to the wrong broker is told where to go, in the
// versions that have room for it (KIP-951).
func TestCurrentLeader(t *testing.T) {
	b := startBroker(t, nil)
	b.register(2)
	id := b.createTopicOn("there", 2)
	c := b.dial()
	for v := int16(9); v <= b.h.API(kmsg.Produce.Int16()).Max; v++ {
		resp := c.ask(addRecords(produceRequest(v, 1), "there", id, 0, records(protocol.BatchParams{}, 1, 10))).(*kmsg.ProduceResponse)
		p := resp.Topics[0].Partitions[0]
		if p.ErrorCode != kerr.NotLeaderForPartition.Code {
			t.Errorf("produce v%d: %+v", v, p)
		}
		told := p.CurrentLeader.LeaderID == 2 && p.CurrentLeader.LeaderEpoch == 0 && len(resp.Brokers) == 1 &&
			resp.Brokers[0].NodeID == 2 && resp.Brokers[0].Host == "other" && resp.Brokers[0].Port == 9092 && *resp.Brokers[0].Rack == "there"
		if told != (v >= 10) {
			t.Errorf("produce v%d: leader %+v, brokers %+v", v, p.CurrentLeader, resp.Brokers)
		}
	}
	for v := int16(12); v <= b.h.API(kmsg.Fetch.Int16()).Max; v++ {
		r := fetchRequest(v)
		r.MaxWaitMillis = int32(time.Minute / time.Millisecond) // which it does not wait
		addFetch(r, "there", id, 0, 0)
		resp := c.fetch(r)
		p := c.only(resp)
		if p.ErrorCode != kerr.NotLeaderForPartition.Code {
			t.Errorf("fetch v%d: %+v", v, p)
		}
		told := p.CurrentLeader.LeaderID == 2 && p.CurrentLeader.LeaderEpoch == 0 && len(resp.Brokers) == 1 && resp.Brokers[0].NodeID == 2
		if told != (v >= 16) {
			t.Errorf("fetch v%d: leader %+v, brokers %+v", v, p.CurrentLeader, resp.Brokers)
		}
	}
}

// TestLeaderResigns: who waits for the others to have a record hears where to go
// when the leader resigns, in the epoch that made it resign.
func TestLeaderResigns(t *testing.T) {
	b := startBroker(t, nil)
	b.register(2)
	id := b.createTopicOn("moves", 1, 2)
	writer := b.dial()
	write := addRecords(produceRequest(13, -1), "moves", id, 0, records(protocol.BatchParams{}, 1, 10))
	write.TimeoutMillis = 60_000
	writer.send(writer.frame(write))
	await(t, func() bool {
		p, err := b.partitions.Partition("moves", 0)
		return err == nil && p.Snapshot().LogEnd == 1
	})
	// A planned handover would wait for the record's replication, so the leader loses its leadership by a failed disk.
	if err := b.controller.SetOffline(metadata.Replicas{id: {0}}); err != nil {
		t.Fatal(err)
	}
	resp := writer.answer(write, writer.correlation).(*kmsg.ProduceResponse)
	p := resp.Topics[0].Partitions[0]
	if p.ErrorCode != kerr.NotLeaderForPartition.Code || p.CurrentLeader.LeaderID != 2 || p.CurrentLeader.LeaderEpoch < 1 {
		t.Errorf("told %v, leader %+v", kerr.ErrorForCode(p.ErrorCode), p.CurrentLeader)
	}
	if len(resp.Brokers) != 1 || resp.Brokers[0].NodeID != 2 {
		t.Errorf("told of brokers %+v", resp.Brokers)
	}
}

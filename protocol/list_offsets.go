package protocol

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/internal/delayed"
)

// ConsumerID is the replica id in the requests of a client that is no broker.
const ConsumerID = -1

// OffsetQuery asks for the offset at a time in each of some partitions, including the records that wait for their delay.
type OffsetQuery struct {
	Times map[TopicPartition]int64
	// LeaderEpoch lets a leader reject a request from outdated metadata. It may be nil.
	LeaderEpoch func(TopicPartition) int32
	// Committed makes the latest offset the last stable offset.
	Committed bool
	// WithoutWaiting sends the plain request of Kafka. The replica id and the client id then decide whether the waiting records count.
	WithoutWaiting bool
	// Timeout is how long a leader may search its bucket, or 0 for the default.
	Timeout time.Duration
}

// Request builds the ListOffsets request, with the partitions in order.
func (q OffsetQuery) Request(version int16, replicaID int32) *kmsg.ListOffsetsRequest {
	req := kmsg.NewPtrListOffsetsRequest()
	req.Version, req.ReplicaID, req.TimeoutMillis = version, replicaID, cmp.Or(int32(q.Timeout.Milliseconds()), req.TimeoutMillis)
	if q.Committed {
		req.IsolationLevel = 1
	}
	for _, tp := range slices.SortedFunc(maps.Keys(q.Times), TopicPartition.Compare) {
		if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != tp.Topic {
			req.Topics = append(req.Topics, kmsg.ListOffsetsRequestTopic{Topic: tp.Topic})
		}
		p, t := kmsg.NewListOffsetsRequestTopicPartition(), &req.Topics[len(req.Topics)-1]
		p.Partition, p.Timestamp = tp.Partition, q.Times[tp]
		if !q.WithoutWaiting {
			delayed.ListWaiting(&p)
		}
		if q.LeaderEpoch != nil {
			p.CurrentLeaderEpoch = q.LeaderEpoch(tp)
		}
		t.Partitions = append(t.Partitions, p)
	}
	return req
}

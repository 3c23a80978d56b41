package fetching

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/replication"
)

// A follower takes no high watermark from a response that makes it truncate, that belongs to a former leader epoch, or whose records
// it has already. On an idle partition nothing else would bring the high watermark again.
func TestFollowerGetsTheOffsetsForEachPosition(t *testing.T) {
	request := func(replicaID int32, positions ...kmsg.FetchRequestTopicPartition) *Call {
		return &Call{replicaID: replicaID, req: kmsg.FetchRequest{Topics: []kmsg.FetchRequestTopic{{Topic: "t", Partitions: positions}}}}
	}
	const consumer, follower = -1, 2
	first := kmsg.FetchRequestTopicPartition{FetchOffset: 10, CurrentLeaderEpoch: 3}
	for name, c := range map[string]struct {
		next    *Call
		repeats bool
	}{
		"no position":          {request(follower), false},
		"a later position":     {request(follower, kmsg.FetchRequestTopicPartition{FetchOffset: 12, CurrentLeaderEpoch: 3}), true},
		"an earlier position":  {request(follower, kmsg.FetchRequestTopicPartition{FetchOffset: 8, CurrentLeaderEpoch: 3}), true},
		"another leader epoch": {request(follower, kmsg.FetchRequestTopicPartition{FetchOffset: 10, CurrentLeaderEpoch: 4}), true},
		"a consumer":           {request(consumer, kmsg.FetchRequestTopicPartition{FetchOffset: 12, CurrentLeaderEpoch: 3}), false},
	} {
		s := newSession(request(c.next.replicaID, first))
		s.bound = c.next.bound()
		r := result{ReadResult: replication.ReadResult{HighWatermark: 12, PreferredReplica: -1}, e: s.all[0]}
		r.told()
		s.update(c.next)
		if r.changed() != c.repeats {
			t.Errorf("%s: the next response has the partition: %t", name, r.changed())
		}
	}
}

package cli

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/admin/requests"
)

// Fetch is one question for records, outside of a reader and its sessions.
type Fetch struct {
	Broker int32
	// Topics has the ids of the topics in Offsets.
	Topics         kadm.TopicDetails
	Offsets        map[TopicPartition]int64
	PartitionBytes int32
	Wait           time.Duration
	Committed      bool
}

// Fetch asks one broker, which may be a follower.
func (a *Admin) Fetch(ctx context.Context, f Fetch) (map[TopicPartition]*kmsg.FetchResponseTopicPartition, error) {
	req, names := kmsg.NewPtrFetchRequest(), map[[16]byte]string{}
	req.MaxWaitMillis, req.MinBytes, req.MaxBytes = int32(f.Wait.Milliseconds()), 1, 50<<20
	if f.Committed {
		req.IsolationLevel = 1
	}
	for _, tp := range slices.SortedFunc(maps.Keys(f.Offsets), TopicPartition.Compare) {
		if id := f.Topics[tp.Topic].ID; names[id] != tp.Topic {
			req.Topics, names[id] = append(req.Topics, kmsg.FetchRequestTopic{Topic: tp.Topic, TopicID: id}), tp.Topic
		}
		p, t := kmsg.NewFetchRequestTopicPartition(), &req.Topics[len(req.Topics)-1]
		p.Partition, p.FetchOffset, p.PartitionMaxBytes = tp.Partition, f.Offsets[tp], f.PartitionBytes
		t.Partitions = append(t.Partitions, p)
	}
	resp, err := req.RequestWith(ctx, a.Broker(f.Broker))
	if err != nil {
		return nil, err
	}
	out := map[TopicPartition]*kmsg.FetchResponseTopicPartition{}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			out[TopicPartition{Topic: cmp.Or(t.Topic, names[t.TopicID]), Partition: p.Partition}] = &p
		}
	}
	return out, Refusal(resp.ErrorCode, nil)
}

// FetchOrFail is Fetch from a leader, for callers that take a response without records to mean that there are none. A leader also
// sends no records while it loads them from tiered storage, and such a partition gets the error REQUEST_TIMED_OUT here.
func (a *Admin) FetchOrFail(ctx context.Context, f Fetch) (map[TopicPartition]*kmsg.FetchResponseTopicPartition, error) {
	responses, err := a.Fetch(ctx, f)
	var empty []TopicPartition
	for tp, response := range responses {
		if response.ErrorCode == 0 && len(response.RecordBatches) == 0 && f.Offsets[tp] < response.HighWatermark {
			empty = append(empty, tp)
		}
	}
	if err != nil || len(empty) == 0 {
		return responses, err
	}
	localStarts, err := a.OffsetAnswers(ctx, empty, requests.EarliestLocal)
	if err != nil {
		return nil, err
	}
	for _, start := range localStarts {
		// A broker that is too old for this question has no tiered storage.
		if tp := (TopicPartition{Topic: start.Topic, Partition: start.Partition}); start.ErrorCode == 0 && f.Offsets[tp] < start.Offset {
			responses[tp].ErrorCode = kerr.RequestTimedOut.Code
		}
	}
	return responses, nil
}

package cli

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/admin/outcome"
	"github.com/gregor-broker/gregor/admin/records"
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
	responses, _, err := a.fetch(ctx, f)
	return responses, err
}

func (a *Admin) fetch(ctx context.Context, f Fetch) (_ map[TopicPartition]*kmsg.FetchResponseTopicPartition, isThrottled bool, _ error) {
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
		return nil, false, err
	}
	out := map[TopicPartition]*kmsg.FetchResponseTopicPartition{}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			out[TopicPartition{Topic: cmp.Or(t.Topic, names[t.TopicID]), Partition: p.Partition}] = &p
		}
	}
	return out, resp.ThrottleMillis > 0, Refusal(resp.ErrorCode, nil)
}

// Fetched is a leader's response for one partition.
type Fetched struct {
	*kmsg.FetchResponseTopicPartition
	// ifEmpty says what the response proves if it has neither batches nor an error.
	ifEmpty records.EmptyFetch
}

// isWithheld reports whether the leader may have records that the response lacks.
func (f *Fetched) isWithheld() bool {
	return f.ErrorCode == 0 && len(f.RecordBatches) == 0 && f.ifEmpty.Offset < f.ifEmpty.VisibleEnd && f.ifEmpty.Next() == f.ifEmpty.Offset
}

// FetchFromLeader is Fetch for callers that have to know what a response without records means.
func (a *Admin) FetchFromLeader(ctx context.Context, f Fetch) (map[TopicPartition]*Fetched, error) {
	responses, isLimited, err := a.fetch(ctx, f)
	if err != nil {
		return nil, err
	}
	for _, response := range responses { // only the first batch of a response may exceed the request's limits
		isLimited = isLimited || len(response.RecordBatches) > 0
	}
	all := make(map[TopicPartition]*Fetched, len(responses))
	var gaps []TopicPartition
	for tp, response := range responses {
		ifEmpty := records.EmptyFetch{Offset: f.Offsets[tp], VisibleEnd: response.HighWatermark, Limited: isLimited}
		if f.Committed {
			ifEmpty.VisibleEnd = response.LastStableOffset
		}
		all[tp] = &Fetched{response, ifEmpty}
		if response.ErrorCode == 0 && ifEmpty.Next() > ifEmpty.Offset {
			gaps, all[tp].ifEmpty.LocalStart = append(gaps, tp), math.MaxInt64 // until the leader tells
		}
	}
	localStarts, err := a.OffsetAnswers(ctx, gaps, requests.EarliestLocal)
	for _, start := range localStarts {
		// A broker that is too old for this question has no tiered storage, and its offset is -1.
		if one := all[TopicPartition{Topic: start.Topic, Partition: start.Partition}]; one != nil && !kerr.IsRetriable(kerr.ErrorForCode(start.ErrorCode)) {
			one.ifEmpty.LocalStart = start.Offset
		}
	}
	return all, err
}

// bucketWait is how long FetchOne waits for records that are in tiered storage.
const bucketWait = 10 * time.Second

// FetchOne reads uncommitted batches of one partition from its leader. A response without batches and error means that there are none.
func (a *Admin) FetchOne(ctx context.Context, topic kadm.TopicDetail, partition int32, offset int64, bytes int32) (*kmsg.FetchResponseTopicPartition, error) {
	tp := TopicPartition{Topic: topic.Topic, Partition: partition}
	f := Fetch{
		Broker: topic.Partitions[partition].Leader, Topics: kadm.TopicDetails{topic.Topic: topic},
		Offsets: map[TopicPartition]int64{tp: offset}, PartitionBytes: bytes,
	}
	for _, f.Wait = range []time.Duration{0, bucketWait} {
		responses, err := a.FetchFromLeader(ctx, f)
		if err != nil || responses[tp] == nil {
			return nil, cmp.Or(err, outcome.ErrNoResponse)
		}
		if !responses[tp].isWithheld() {
			return responses[tp].FetchResponseTopicPartition, nil
		}
	}
	return nil, kerr.RequestTimedOut
}

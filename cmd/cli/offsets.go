package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/protocol"
)

// TopicPartition is a partition of a topic.
type TopicPartition = protocol.TopicPartition

// Times that stand for places in a log.
const (
	Latest   = -1
	Earliest = -2
	// earliestLocal is the first offset that the leader has on disk.
	earliestLocal = -4
	// LastStable is the end for readers of committed records. The protocol has no time for it.
	LastStable = math.MinInt64
)

func (a *Admin) askOffsetsAt(ctx context.Context, partitions []TopicPartition, time int64) (map[TopicPartition]int64, error) {
	responses, err := a.OffsetAnswers(ctx, slices.DeleteFunc(slices.Clone(partitions), a.Missed), time)
	if err != nil {
		return nil, err
	}
	out := map[TopicPartition]int64{}
	for _, one := range responses {
		tp := TopicPartition{Topic: one.Topic, Partition: one.Partition}
		switch err := Refusal(one.ErrorCode, nil); {
		case err == nil && one.Offset >= 0:
			out[tp] = one.Offset
		case err != nil && (time >= 0 || !errors.Is(err, kerr.UnknownTopicOrPartition)): // by time, an omission would mean "no such record"
			a.missed[tp] = err
		}
	}
	return out, nil
}

// Missed reports whether OffsetsAt got no response for a partition.
func (a *Admin) Missed(tp TopicPartition) bool { return a.missed[tp] != nil }

// Skip records the error of a part that a command skips in order to continue.
func (a *Admin) Skip(err error) { a.skipped = errors.Join(a.skipped, err) }

// Incomplete names the skipped parts, and the partitions for which OffsetsAt got no response.
func (a *Admin) Incomplete() error {
	if len(a.missed) == 0 {
		return a.skipped
	}
	missed := slices.SortedFunc(maps.Keys(a.missed), TopicPartition.Compare)
	return errors.Join(a.skipped, fmt.Errorf("the offsets of %s are not known: %s", Names(missed), a.missed[missed[0]].Error()))
}

// halfOf ends after half of the time that ctx has left.
func halfOf(ctx context.Context) (context.Context, context.CancelFunc) {
	if deadline, ok := ctx.Deadline(); ok {
		return context.WithTimeout(ctx, time.Until(deadline)/2)
	}
	return context.WithCancel(ctx)
}

// OffsetAnswer is what a broker says of one partition.
type OffsetAnswer struct {
	Topic string
	kmsg.ListOffsetsResponseTopicPartition
}

// OffsetAnswers asks for the offset at a time in each partition. One whose leader cannot be
// asked has an error of its own.
func (a *Admin) OffsetAnswers(ctx context.Context, partitions []TopicPartition, time int64) (out []OffsetAnswer, _ error) {
	if len(partitions) == 0 {
		return nil, nil
	}
	req := kmsg.NewPtrListOffsetsRequest()
	req.ReplicaID = -1
	if time == LastStable {
		req.IsolationLevel, time = 1, Latest
	}
	for _, s := range slices.Compact(slices.SortedFunc(slices.Values(partitions), TopicPartition.Compare)) {
		if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != s.Topic {
			t := kmsg.NewListOffsetsRequestTopic()
			t.Topic = s.Topic
			req.Topics = append(req.Topics, t)
		}
		p := kmsg.NewListOffsetsRequestTopicPartition()
		p.Partition, p.Timestamp = s.Partition, time
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, p)
	}
	// If the caller has a deadline of its own, a leader that hangs must leave time for the caller's other requests.
	asking, cancel := halfOf(ctx)
	defer cancel()
	for _, shard := range a.listOffsets(asking, req, time) {
		if ctx.Err() != nil {
			return nil, cmp.Or(shard.Err, ctx.Err())
		}
		if resp, ok := shard.Resp.(*kmsg.ListOffsetsResponse); ok && shard.Err == nil {
			for _, t := range resp.Topics {
				for _, p := range t.Partitions {
					out = append(out, OffsetAnswer{t.Topic, p})
				}
			}
			continue
		}
		asked, ok := shard.Req.(*kmsg.ListOffsetsRequest)
		if !ok {
			return nil, shard.Err
		}
		out = append(out, failedOffsets(asked, shard.Err)...)
	}
	return out, nil
}

// failedOffsets returns an error result for each partition of a request that has failed.
func failedOffsets(req *kmsg.ListOffsetsRequest, err error) (out []OffsetAnswer) {
	code := kerr.LeaderNotAvailable.Code
	if known := (*kerr.Error)(nil); errors.As(err, &known) {
		code = known.Code
	} else if errors.Is(err, context.DeadlineExceeded) {
		code = kerr.RequestTimedOut.Code
	}
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			a := kmsg.NewListOffsetsResponseTopicPartition()
			a.Partition, a.ErrorCode = p.Partition, code
			out = append(out, OffsetAnswer{t.Topic, a})
		}
	}
	return out
}

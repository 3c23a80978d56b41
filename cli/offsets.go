package cli

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/admin/records"
	"github.com/gregor-broker/gregor/admin/requests"
	"github.com/gregor-broker/gregor/internal/delayed"
	"github.com/gregor-broker/gregor/protocol"
)

// TopicPartition is a partition of a topic.
type TopicPartition = protocol.TopicPartition

// Times that stand for places in a log.
const (
	Latest   = requests.Latest
	Earliest = requests.Earliest
	// LastStable is the end for readers of committed records. The protocol has no time for it.
	LastStable = math.MinInt64
)

// OffsetsAt finds the offset for a timestamp in each partition. It fails only if ctx ends.
func (a *Admin) OffsetsAt(ctx context.Context, partitions []TopicPartition, time int64) (Offsets, error) {
	if a.known != nil && len(partitions) > 0 {
		return a.rememberedOffsetsAt(ctx, partitions, time)
	}
	return a.askOffsetsAt(ctx, partitions, time)
}

func (a *Admin) askOffsetsAt(ctx context.Context, partitions []TopicPartition, time int64) (Offsets, error) {
	isUnresponsive := func(tp TopicPartition) bool { return a.unresponsive[tp] != nil }
	responses, err := a.OffsetAnswers(ctx, slices.DeleteFunc(slices.Clone(partitions), isUnresponsive), time)
	if err != nil {
		return Offsets{}, err
	}
	var rows []PartitionRow[int64]
	for _, one := range responses {
		tp := TopicPartition{Topic: one.Topic, Partition: one.Partition}
		switch err := Refusal(one.ErrorCode, nil); {
		case err == nil && one.Offset >= 0:
			rows = append(rows, PartitionRow[int64]{tp, one.Offset, delayed.StateOf(&one.ListOffsetsResponseTopicPartition)})
		case err != nil && (time >= 0 || !errors.Is(err, kerr.UnknownTopicOrPartition)): // by time, an omission would mean "no such record"
			a.unresponsive[tp] = err
		}
	}
	causes := map[TopicPartition]error{}
	for _, tp := range partitions {
		if isUnresponsive(tp) {
			causes[tp] = a.unresponsive[tp]
		}
	}
	return lookupOf(rows, causes), nil
}

// Bounds finds the first offset of each partition, and the offset after the last. An unknown start leaves the end unknown too.
func (a *Admin) Bounds(ctx context.Context, partitions []TopicPartition) (starts, ends Offsets, err error) {
	if starts, err = a.OffsetsAt(ctx, partitions, Earliest); err == nil {
		ends, err = a.OffsetsAt(ctx, partitions, Latest)
	}
	return starts, ends.DependingOn(starts), err
}

// Spans is Bounds with one row for each partition.
func (a *Admin) Spans(ctx context.Context, partitions []TopicPartition) (Lookup[records.Span], error) {
	starts, ends, err := a.Bounds(ctx, partitions)
	if err != nil {
		return Lookup[records.Span]{}, err
	}
	var rows []PartitionRow[records.Span]
	startOf := starts.Known()
	for _, end := range ends.Rows {
		if start, exists := startOf[end.TopicPartition]; exists {
			rows = append(rows, PartitionRow[records.Span]{end.TopicPartition, records.SpanOf(start, end.Value, end.Delay.Waiting), end.Delay})
		}
	}
	return lookupOf(rows, ends.causes), nil
}

// halfOf ends after half of the time that ctx has left.
func halfOf(ctx context.Context) (context.Context, context.CancelFunc) {
	if deadline, ok := ctx.Deadline(); ok {
		return context.WithTimeout(ctx, time.Until(deadline)/2)
	}
	return context.WithCancel(ctx)
}

// OffsetAnswers asks for the offset at a time in each partition. One whose leader cannot be
// asked has an error of its own.
func (a *Admin) OffsetAnswers(ctx context.Context, partitions []TopicPartition, time int64) ([]requests.Offset, error) {
	if len(partitions) == 0 {
		return nil, nil
	}
	q, client := requests.OffsetQuery{Times: map[TopicPartition]int64{}}, *a
	if time == LastStable {
		q.Committed, time = true, Latest
	} else if time >= 0 && a.searchTimeout != 0 {
		q.Timeout, client.timeout = a.searchTimeout, a.searchTimeout
	}
	for _, tp := range partitions {
		q.Times[tp] = time
	}
	// If the caller has a deadline of its own, a leader that hangs must leave time for the caller's other requests.
	asking, cancel := halfOf(ctx)
	defer cancel()
	offsets, err := requests.ListOffsets(asking, &client, q)
	if ctx.Err() != nil {
		return nil, cmp.Or(err, ctx.Err())
	}
	return offsets, nil
}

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
			if state := delayed.StateOf(&one.ListOffsetsResponseTopicPartition); state.Delay > 0 {
				a.delays[tp] = state
			}
		case err != nil && (time >= 0 || !errors.Is(err, kerr.UnknownTopicOrPartition)): // by time, an omission would mean "no such record"
			a.missed[tp] = err
		}
	}
	return out, nil
}

// Spans omits the same partitions as OffsetsAt.
func (a *Admin) Spans(ctx context.Context, partitions []TopicPartition) (map[TopicPartition]records.Span, error) {
	starts, err := a.OffsetsAt(ctx, partitions, Earliest)
	if err != nil {
		return nil, err
	}
	ends, err := a.OffsetsAt(ctx, partitions, Latest)
	spans := make(map[TopicPartition]records.Span, len(ends))
	for tp, end := range ends {
		if start, known := starts[tp]; known {
			spans[tp] = records.SpanOf(start, end, a.Waiting(tp))
		}
	}
	return spans, err
}

// Waiting is the number of offsets that wait for their delay before the end that OffsetsAt has last found in a partition.
func (a *Admin) Waiting(tp TopicPartition) int64 { return a.delays[tp].Waiting }

// DelayOf is Waiting, with the length of the delay.
func (a *Admin) DelayOf(tp TopicPartition) delayed.State { return a.delays[tp] }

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

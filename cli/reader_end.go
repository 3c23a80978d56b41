package cli

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// BeginsAt tells a reader without a group the offsets that its options name, for Undrained.
func (r *Reader) BeginsAt(offsets map[TopicPartition]int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.Copy(r.next, offsets)
}

// Undrained returns the partitions that may have more records for this reader, although none arrived
// since a given time. That does not prove that the end was reached, because the client silently retries
// most errors. So leaders that are responding are queried once more, directly.
func (r *Reader) Undrained(ctx context.Context, since time.Time, of []TopicPartition) []TopicPartition {
	if silent := r.unheard(since, of); len(silent) > 0 || len(of) == 0 {
		return silent
	}
	var names []string
	for _, tp := range of {
		names = append(names, tp.Topic)
	}
	admin := NewAdmin(r.client)
	topics, err := admin.ListTopicsWithInternal(ctx, slices.Compact(names)...)
	if err != nil {
		return of
	}
	drained := map[TopicPartition]bool{}
	for leader, offsets := range r.positions(topics, of) {
		// A leader that fails has no responses, so its partitions stay undrained.
		responses, _ := admin.FetchOrFail(ctx, Fetch{Broker: leader, Topics: topics, Offsets: offsets, PartitionBytes: 1 << 20, Committed: r.committed})
		for tp, response := range responses {
			drained[tp] = r.hasNothing(response, offsets[tp])
		}
	}
	return slices.DeleteFunc(slices.Clone(of), func(tp TopicPartition) bool { return drained[tp] })
}

// positions are the next offsets of partitions by their leaders, -1 where one is not known.
func (r *Reader) positions(topics kadm.TopicDetails, of []TopicPartition) map[int32]map[TopicPartition]int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	out := map[int32]map[TopicPartition]int64{}
	for _, tp := range of {
		leader := topics[tp.Topic].Partitions[tp.Partition].Leader
		if out[leader] == nil {
			out[leader] = map[TopicPartition]int64{}
		}
		next, known := r.next[tp]
		if !known {
			next = -1
		}
		out[leader][tp] = next
	}
	return out
}

// hasNothing judges a response. The client itself deals with an offset that is out of range.
func (r *Reader) hasNothing(response *kmsg.FetchResponseTopicPartition, offset int64) bool {
	opts := kgo.ProcessFetchPartitionOpts{Offset: offset}
	if r.committed {
		opts.IsolationLevel = kgo.ReadCommitted()
	}
	got, _ := kgo.ProcessFetchPartition(opts, response, kgo.DefaultDecompressor(), nil)
	return len(got.Records) == 0 && (got.Err == nil || errors.Is(got.Err, kerr.OffsetOutOfRange))
}

// unheard are the partitions whose leaders have answered no fetch since a time.
func (r *Reader) unheard(since time.Time, of []TopicPartition) []TopicPartition {
	return slices.DeleteFunc(slices.Clone(of), func(tp TopicPartition) bool {
		leader, _, err := r.client.PartitionLeader(tp.Topic, tp.Partition)
		r.mu.Lock()
		defer r.mu.Unlock()
		return err == nil && leader >= 0 && r.heard[leader].After(since)
	})
}

package cli

import (
	"cmp"
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregor-broker/gregor/admin/records"
	"github.com/gregor-broker/gregor/internal/overlap"
)

// SampleKeys reads a topic's newest keys. With an error, the sample has the keys that could be read. The client id has to be one of
// delayed.ReadingWaiting, because the keys of waiting records count too.
func (a *Admin) SampleKeys(ctx context.Context, topic kadm.TopicDetail) (*records.KeySample, error) {
	if len(topic.Partitions) == 1 {
		return records.SampleOfNewTopic(1), nil
	}
	spans, unknown := a.Spans(ctx, PartitionsOf(topic))
	source := records.KeySource{
		Partitions: int32(len(topic.Partitions)), Logs: map[int32]records.Span{},
		Each: func(ids []int32, read func(int, int32)) { overlap.Limited(records.SampledPartitions, ids, read) },
		Fetch: func(partition int32, offset int64) ([]byte, error) {
			response, err := a.FetchOne(ctx, topic, partition, offset, records.SampledFetch)
			if err != nil {
				return nil, err
			}
			return response.RecordBatches, Refusal(response.ErrorCode, nil)
		},
	}
	for tp, span := range spans {
		source.Logs[tp.Partition] = span
	}
	sample, err := records.SampleKeys(source)
	return sample, cmp.Or(unknown, err, a.Incomplete())
}

// PartitionsOf returns a topic's partitions in order.
func PartitionsOf(topic kadm.TopicDetail) (all []TopicPartition) {
	for id := range topic.Partitions {
		all = append(all, TopicPartition{Topic: topic.Topic, Partition: id})
	}
	slices.SortFunc(all, TopicPartition.Compare)
	return all
}

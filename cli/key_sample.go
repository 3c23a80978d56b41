package cli

import (
	"cmp"
	"context"
	"maps"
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
	var failure error
	unknown := map[TopicPartition]error{}
	source := records.KeySource{
		Partitions: int32(len(topic.Partitions)),
		Logs: func(ids []int32) map[int32]records.Span {
			asked := make([]TopicPartition, len(ids))
			for i, id := range ids {
				asked[i] = TopicPartition{Topic: topic.Topic, Partition: id}
			}
			spans, err := a.Spans(ctx, asked)
			failure = cmp.Or(failure, err)
			maps.Copy(unknown, spans.causes)
			logs := make(map[int32]records.Span, len(spans.Rows))
			for _, span := range spans.Rows {
				logs[span.Partition] = span.Value
			}
			return logs
		},
		Each: func(ids []int32, read func(int, int32)) { overlap.Limited(records.SampledPartitions, ids, read) },
		Fetch: func(partition int32, offset int64) ([]byte, error) {
			response, err := a.FetchOne(ctx, topic, partition, offset, records.SampledFetch)
			if err != nil {
				return nil, err
			}
			return response.RecordBatches, Refusal(response.ErrorCode, nil)
		},
	}
	sample, err := records.SampleKeys(source)
	if err == nil && len(unknown) > 0 {
		err = &UnknownOffsetsError{unknown}
	}
	return sample, cmp.Or(failure, err)
}

// PartitionsOf returns a topic's partitions in order.
func PartitionsOf(topic kadm.TopicDetail) (all []TopicPartition) {
	for id := range topic.Partitions {
		all = append(all, TopicPartition{Topic: topic.Topic, Partition: id})
	}
	slices.SortFunc(all, TopicPartition.Compare)
	return all
}

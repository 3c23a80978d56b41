package offsetreset

import (
	"cmp"
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/admin/outcome"
)

// Group is a group without members. Its coordinator rejects a reset if it has members.
type Group[P Partition[P]] struct {
	ID    string
	Share bool
	// Coordinator may raise the version of a request if TopicIDs has the topics.
	Coordinator kmsg.Requestor
	TopicIDs    map[string][16]byte
	// Error words an error code for the caller's users.
	Error func(code int16, message *string) error
}

// Commit stores offsets. Its error is an *outcome.Error.
func (g Group[P]) Commit(ctx context.Context, offsets map[P]int64) error {
	if len(offsets) == 0 {
		return nil
	}
	send := g.commitOffsets
	if g.Share {
		send = g.alterShareOffsets
	}
	results, err := send(ctx, offsets)
	var tally outcome.Tally
	for _, p := range sorted(offsets) {
		result, ok := results[topicPartition(p)]
		if !ok {
			result = cmp.Or(err, outcome.ErrNoResponse)
		}
		tally.Add(p.String(), result)
	}
	return tally.Err()
}

func (g Group[P]) result(code int16, message *string) error {
	if code == 0 {
		return nil
	}
	return &outcome.Error{Kind: outcome.Of(kerr.ErrorForCode(code)), Cause: g.Error(code, message)}
}

func (g Group[P]) commitOffsets(ctx context.Context, offsets map[P]int64) (map[topicPartition]error, error) {
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Version, req.Group = 8, g.ID
	names := map[[16]byte]string{}
	for _, p := range sorted(offsets) {
		tp := topicPartition(p)
		if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != tp.Topic {
			req.Topics = append(req.Topics, kmsg.OffsetCommitRequestTopic{Topic: tp.Topic, TopicID: g.TopicIDs[tp.Topic]})
			names[g.TopicIDs[tp.Topic]] = tp.Topic
		}
		one, last := kmsg.NewOffsetCommitRequestTopicPartition(), &req.Topics[len(req.Topics)-1]
		one.Partition, one.Offset, one.Metadata = tp.Partition, offsets[p], new(string)
		last.Partitions = append(last.Partitions, one)
	}
	resp, err := req.RequestWith(ctx, g.Coordinator)
	if err != nil {
		return nil, err
	}
	results := map[topicPartition]error{}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			results[topicPartition{cmp.Or(t.Topic, names[t.TopicID]), p.Partition}] = g.result(p.ErrorCode, nil)
		}
	}
	return results, nil
}

func (g Group[P]) alterShareOffsets(ctx context.Context, offsets map[P]int64) (map[topicPartition]error, error) {
	req := kmsg.NewPtrAlterShareGroupOffsetsRequest()
	req.GroupID = g.ID
	for _, p := range sorted(offsets) {
		tp := topicPartition(p)
		if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != tp.Topic {
			req.Topics = append(req.Topics, kmsg.AlterShareGroupOffsetsRequestTopic{Topic: tp.Topic})
		}
		last := &req.Topics[len(req.Topics)-1]
		last.Partitions = append(last.Partitions, kmsg.AlterShareGroupOffsetsRequestTopicPartition{Partition: tp.Partition, StartOffset: offsets[p]})
	}
	resp, err := req.RequestWith(ctx, g.Coordinator)
	if err == nil {
		err = g.result(resp.ErrorCode, resp.ErrorMessage)
	}
	if err != nil {
		return nil, err
	}
	results := map[topicPartition]error{}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			results[topicPartition{t.Topic, p.Partition}] = g.result(p.ErrorCode, p.ErrorMessage)
		}
	}
	return results, nil
}

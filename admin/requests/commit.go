package requests

import (
	"cmp"
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/admin/outcome"
	"github.com/gregor-broker/gregor/protocol"
)

// IdleGroup is a group without members. Its coordinator rejects a commit if it has members.
type IdleGroup struct {
	ID    string
	Share bool
	// Coordinator may raise the version of a request if TopicIDs has the topics.
	Coordinator Client
	TopicIDs    map[string][16]byte
}

// Commit stores offsets. Its error is an *outcome.Error.
func (g IdleGroup) Commit(ctx context.Context, offsets map[protocol.TopicPartition]int64) error {
	if len(offsets) == 0 {
		return nil
	}
	send := g.commitOffsets
	if g.Share {
		send = g.alterShareOffsets
	}
	results, err := send(ctx, offsets)
	var tally outcome.Tally
	for _, tp := range inOrder(offsets) {
		result, ok := results[tp]
		if !ok {
			result = cmp.Or(err, outcome.ErrNoResponse)
		}
		tally.Add(tp.String(), result)
	}
	return tally.Err()
}

func (g IdleGroup) result(code int16, message *string) error {
	if code == 0 {
		return nil
	}
	return &outcome.Error{Kind: outcome.Of(kerr.ErrorForCode(code)), Cause: result(g.Coordinator, code, message)}
}

func (g IdleGroup) commitOffsets(ctx context.Context, offsets map[protocol.TopicPartition]int64) (map[protocol.TopicPartition]error, error) {
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Version, req.Group = 8, g.ID
	names := map[[16]byte]string{}
	for _, tp := range inOrder(offsets) {
		if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != tp.Topic {
			req.Topics = append(req.Topics, kmsg.OffsetCommitRequestTopic{Topic: tp.Topic, TopicID: g.TopicIDs[tp.Topic]})
			names[g.TopicIDs[tp.Topic]] = tp.Topic
		}
		one, last := kmsg.NewOffsetCommitRequestTopicPartition(), &req.Topics[len(req.Topics)-1]
		one.Partition, one.Offset, one.Metadata = tp.Partition, offsets[tp], new(string)
		last.Partitions = append(last.Partitions, one)
	}
	resp, err := req.RequestWith(ctx, g.Coordinator)
	if err != nil {
		return nil, err
	}
	results := map[protocol.TopicPartition]error{}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			results[protocol.TopicPartition{Topic: cmp.Or(t.Topic, names[t.TopicID]), Partition: p.Partition}] = g.result(p.ErrorCode, nil)
		}
	}
	return results, nil
}

func (g IdleGroup) alterShareOffsets(ctx context.Context, offsets map[protocol.TopicPartition]int64) (map[protocol.TopicPartition]error, error) {
	req := kmsg.NewPtrAlterShareGroupOffsetsRequest()
	req.GroupID = g.ID
	for _, tp := range inOrder(offsets) {
		if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != tp.Topic {
			req.Topics = append(req.Topics, kmsg.AlterShareGroupOffsetsRequestTopic{Topic: tp.Topic})
		}
		last := &req.Topics[len(req.Topics)-1]
		last.Partitions = append(last.Partitions, kmsg.AlterShareGroupOffsetsRequestTopicPartition{Partition: tp.Partition, StartOffset: offsets[tp]})
	}
	resp, err := req.RequestWith(ctx, g.Coordinator)
	if err == nil {
		err = g.result(resp.ErrorCode, resp.ErrorMessage)
	}
	if err != nil {
		return nil, err
	}
	results := map[protocol.TopicPartition]error{}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			results[protocol.TopicPartition{Topic: t.Topic, Partition: p.Partition}] = g.result(p.ErrorCode, p.ErrorMessage)
		}
	}
	return results, nil
}

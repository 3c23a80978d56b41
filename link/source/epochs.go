package source

import (
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/metadata"
)

// EpochAt asks the leader in which leader epoch an offset of its log was written. It knows that also
// where compaction has removed the batch.
func (s *Source) EpochAt(ctx context.Context, id metadata.PartitionID, offset int64) (int32, error) {
	v, err := s.known(ctx)
	if err != nil {
		return 0, err
	}
	broker, err := v.leader(id)
	if err != nil {
		return 0, err
	}
	t, p, _ := v.partition(id)
	epoch := p.LeaderEpoch
	errs := s.askEach(ctx, []int32{broker}, func(ctx context.Context, _ int, c *conn) error {
		for epoch > 0 {
			before, end, err := c.epochEnd(ctx, t.Name, kmsg.OffsetForLeaderEpochRequestTopicPartition{
				Partition: id.Partition, CurrentLeaderEpoch: p.LeaderEpoch, LeaderEpoch: epoch - 1,
			})
			if err != nil || before < 0 || end <= offset {
				return err
			}
			epoch = min(before, epoch-1)
		}
		return nil
	})
	return epoch, errs[0]
}

// EpochEnds asks where a leader epoch of each partition ends. End.End is negative if the leader does not know, and End.Start is not set.
func (s *Source) EpochEnds(ctx context.Context, epochs map[metadata.PartitionID]int32) map[metadata.PartitionID]End {
	ids := slices.SortedFunc(maps.Keys(epochs), byTopic)
	return s.askLeaders(ctx, ids, func(ctx context.Context, c *conn, v *View, led []metadata.PartitionID) (map[metadata.PartitionID]End, error) {
		req := kmsg.NewPtrOffsetForLeaderEpochRequest()
		req.ReplicaID = consumerID
		ends := make(map[metadata.PartitionID]End, len(led))
		for i, id := range led {
			t, p, _ := v.partition(id)
			if i == 0 || id.Topic != led[i-1].Topic {
				req.Topics = append(req.Topics, kmsg.OffsetForLeaderEpochRequestTopic{Topic: t.Name})
			}
			last := &req.Topics[len(req.Topics)-1]
			last.Partitions = append(last.Partitions, kmsg.OffsetForLeaderEpochRequestTopicPartition{
				Partition: id.Partition, CurrentLeaderEpoch: p.LeaderEpoch, LeaderEpoch: epochs[id],
			})
			ends[id] = End{Err: errLeftOut}
		}
		return ends, c.askEpochEnds(ctx, req, func(topic string, partition int32, end End) {
			if t := v.Topics[topic]; t != nil {
				ends[metadata.PartitionID{Topic: t.ID, Partition: partition}] = end
			}
		})
	})
}

// epochEnd returns the leader's last epoch up to the one that is asked for, and where it ends.
func (c *conn) epochEnd(ctx context.Context, topic string, p kmsg.OffsetForLeaderEpochRequestTopicPartition) (epoch int32, end int64, _ error) {
	req := kmsg.NewPtrOffsetForLeaderEpochRequest()
	req.ReplicaID = consumerID
	req.Topics = []kmsg.OffsetForLeaderEpochRequestTopic{{Topic: topic, Partitions: []kmsg.OffsetForLeaderEpochRequestTopicPartition{p}}}
	rejection := errLeftOut
	err := c.askEpochEnds(ctx, req, func(_ string, _ int32, at End) { epoch, end, rejection = at.Epoch, at.End, at.Err })
	if err != nil {
		return 0, 0, err
	}
	return epoch, end, rejection
}

// askEpochEnds sends a request, and calls take for each partition of the response.
func (c *conn) askEpochEnds(ctx context.Context, req *kmsg.OffsetForLeaderEpochRequest, take func(topic string, partition int32, end End)) error {
	resp, err := ask[*kmsg.OffsetForLeaderEpochResponse](ctx, c, req)
	if err != nil {
		return err
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			take(t.Topic, p.Partition, End{End: p.EndOffset, Epoch: p.LeaderEpoch, Err: kerr.ErrorForCode(p.ErrorCode)})
		}
	}
	return nil
}

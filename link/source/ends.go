package source

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/replication"
)

// End is the log start and the high watermark of a partition, or why they are not known.
type End struct {
	Start, End int64
	// Epoch is set only by EpochEnds: the last leader epoch of the log up to the one that was asked for.
	Epoch int32
	Err   error
	// firstMs is set only by FirstTimestamps.
	firstMs int64
}

// Ends asks the leaders of the View, side by side. The result has every partition that was asked for.
func (s *Source) Ends(ctx context.Context, ids []metadata.PartitionID) map[metadata.PartitionID]End {
	return s.ends(ctx, ids, consumerID)
}

// WrittenEnds is Ends with the log end in place of the high watermark. Records in between were
// acknowledged to producers with acks=1.
func (s *Source) WrittenEnds(ctx context.Context, ids []metadata.PartitionID) map[metadata.PartitionID]End {
	return s.ends(ctx, ids, debuggingID)
}

// FirstTimestamps returns the timestamps of the partitions' first records, without those that are unknown.
func (s *Source) FirstTimestamps(ctx context.Context, ids []metadata.PartitionID) (timestamps []time.Time) {
	query := func(ctx context.Context, c *conn, v *View, led []metadata.PartitionID) (map[metadata.PartitionID]End, error) {
		firsts, err := c.listOffsets(ctx, v, led, consumerID, 0)
		ends := make(map[metadata.PartitionID]End, len(firsts))
		for id, first := range firsts {
			ends[id] = End{firstMs: first.timestamp, Err: first.err}
		}
		return ends, err
	}
	for _, end := range s.askLeaders(ctx, ids, query) {
		if end.Err == nil && end.firstMs >= 0 {
			timestamps = append(timestamps, time.UnixMilli(end.firstMs))
		}
	}
	return timestamps
}

// The replica ids of clients. Both need only the right to describe a topic.
const (
	consumerID  = protocol.ConsumerID
	debuggingID = -2
)

func (s *Source) ends(ctx context.Context, ids []metadata.PartitionID, asker int32) map[metadata.PartitionID]End {
	return s.askLeaders(ctx, ids, func(ctx context.Context, c *conn, v *View, led []metadata.PartitionID) (map[metadata.PartitionID]End, error) {
		return c.ends(ctx, v, led, asker)
	})
}

// leaderQuery asks a broker about the partitions that it leads in a View.
type leaderQuery func(ctx context.Context, c *conn, v *View, led []metadata.PartitionID) (map[metadata.PartitionID]End, error)

func (s *Source) askLeaders(ctx context.Context, ids []metadata.PartitionID, query leaderQuery) map[metadata.PartitionID]End {
	ends := make(map[metadata.PartitionID]End, len(ids))
	v, unknown := s.known(ctx)
	led := map[int32][]metadata.PartitionID{}
	for _, id := range ids {
		if _, twice := ends[id]; twice {
			continue
		}
		leader, err := v.leader(id)
		if ends[id] = (End{Err: cmp.Or(unknown, err)}); err == nil {
			led[leader] = append(led[leader], id)
		}
	}
	leaders := slices.Sorted(maps.Keys(led))
	responses := make([]map[metadata.PartitionID]End, len(leaders))
	errs := s.askEach(ctx, leaders, func(ctx context.Context, i int, c *conn) (err error) {
		responses[i], err = query(ctx, c, v, led[leaders[i]])
		return err
	})
	for i, leader := range leaders {
		for _, id := range led[leader] {
			if ends[id] = responses[i][id]; errs[i] != nil {
				ends[id] = End{Err: errs[i]}
			}
		}
	}
	for _, end := range ends {
		if outdated(end.Err) {
			s.markStale()
		}
	}
	return ends
}

// leader is the broker that leads a partition. v may be nil.
func (v *View) leader(id metadata.PartitionID) (int32, error) {
	switch _, p, ok := v.partition(id); {
	case !ok:
		return noLeader, kerr.UnknownTopicOrPartition
	case p.Leader == noLeader:
		return noLeader, kerr.LeaderNotAvailable
	default:
		return p.Leader, nil
	}
}

// ends asks one broker for partitions, which v has. ListOffsets names topics by name. So the broker
// is then asked whether it still has their ids.
func (c *conn) ends(ctx context.Context, v *View, ids []metadata.PartitionID, asker int32) (map[metadata.PartitionID]End, error) {
	ids = slices.SortedFunc(slices.Values(ids), byTopic)
	starts, err := c.listOffsets(ctx, v, ids, asker, replication.TimestampEarliest)
	if err != nil {
		return nil, err
	}
	marks, err := c.listOffsets(ctx, v, ids, asker, replication.TimestampLatest)
	if err != nil {
		return nil, err
	}
	topics := make([]metadata.ID, len(ids))
	for i, id := range ids {
		topics[i] = id.Topic
	}
	said, err := c.lookUp(ctx, slices.Compact(topics))
	if err != nil {
		return nil, err
	}
	ends := make(map[metadata.PartitionID]End, len(ids))
	for _, id := range ids {
		start, mark := starts[id], marks[id]
		err := cmp.Or(said[id.Topic], start.err, mark.err)
		if err == nil && (start.offset < 0 || mark.offset < start.offset) {
			err = fmt.Errorf("%w: the log is said to reach from %d to %d", kerr.OffsetNotAvailable, start.offset, mark.offset)
		}
		if ends[id] = (End{Start: start.offset, End: mark.offset}); err != nil {
			ends[id] = End{Err: err}
		}
	}
	return ends, nil
}

func byTopic(a, b metadata.PartitionID) int {
	return cmp.Or(bytes.Compare(a.Topic[:], b.Topic[:]), cmp.Compare(a.Partition, b.Partition))
}

type listed struct {
	offset, timestamp int64
	err               error
}

// listOffsets asks for partitions, which v has.
func (c *conn) listOffsets(ctx context.Context, v *View, ids []metadata.PartitionID, asker int32, timestamp int64) (map[metadata.PartitionID]listed, error) {
	offsets := make(map[metadata.PartitionID]listed, len(ids))
	times, epochs := map[protocol.TopicPartition]int64{}, map[protocol.TopicPartition]int32{}
	for _, id := range ids {
		t, p, _ := v.partition(id)
		named := protocol.TopicPartition{Topic: t.Name, Partition: id.Partition}
		times[named], epochs[named], offsets[id] = timestamp, p.LeaderEpoch, listed{err: errLeftOut}
	}
	query := protocol.OffsetQuery{Times: times, LeaderEpoch: func(tp protocol.TopicPartition) int32 { return epochs[tp] }, WithoutWaiting: true}
	resp, err := ask[*kmsg.ListOffsetsResponse](ctx, c, query.Request(spoken[kmsg.ListOffsets].max, asker))
	if err != nil {
		return nil, err
	}
	for _, topic := range resp.Topics {
		if t := v.Topics[topic.Topic]; t != nil {
			for _, p := range topic.Partitions {
				offsets[metadata.PartitionID{Topic: t.ID, Partition: p.Partition}] = listed{p.Offset, p.Timestamp, kerr.ErrorForCode(p.ErrorCode)}
			}
		}
	}
	return offsets, nil
}

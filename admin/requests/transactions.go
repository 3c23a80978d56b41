package requests

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/admin/outcome"
	"github.com/gregor-broker/gregor/protocol"
)

// Producer is what a partition knows of a producer.
type Producer = kmsg.DescribeProducersResponseTopicPartitionActiveProducer

// WriteAbortMarker ends a producer's transaction in one partition. The caller must know that the transaction hangs, because one that is
// aborted here and then committed by its coordinator would lose records.
func WriteAbortMarker(ctx context.Context, c Client, in protocol.TopicPartition, of Producer) error {
	req := &kmsg.WriteTxnMarkersRequest{Version: 1, Markers: []kmsg.WriteTxnMarkersRequestMarker{{
		ProducerID: of.ProducerID, ProducerEpoch: int16(of.ProducerEpoch), CoordinatorEpoch: max(of.CoordinatorEpoch, 0),
		Topics: []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: in.Topic, Partitions: []int32{in.Partition}}},
	}}}
	resp, err := req.RequestWith(ctx, c)
	if err != nil {
		return err
	}
	if m := resp.Markers; len(m) == 1 && len(m[0].Topics) == 1 && len(m[0].Topics[0].Partitions) == 1 {
		return result(c, m[0].Topics[0].Partitions[0].ErrorCode, nil)
	}
	return outcome.ErrNoResponse
}

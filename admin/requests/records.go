package requests

import (
	"cmp"
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/admin/outcome"
	"github.com/gregor-broker/gregor/protocol"
)

// Deletion is the result of Purge for one partition.
type Deletion struct {
	protocol.TopicPartition
	// Start is the partition's first offset afterwards.
	Start int64
	Err   error
}

// Purge deletes the records before an offset in each partition, and returns the results in the order of the partitions. It fails
// only if no leader responds, because the other leaders delete their records even if one cannot be asked.
func Purge(ctx context.Context, c Client, before map[protocol.TopicPartition]int64, timeout time.Duration) (results []Deletion, _ error) {
	partitions := inOrder(before)
	req := kmsg.NewPtrDeleteRecordsRequest()
	req.Version, req.TimeoutMillis = 2, int32(timeout.Milliseconds())
	for _, tp := range partitions {
		if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != tp.Topic {
			req.Topics = append(req.Topics, kmsg.DeleteRecordsRequestTopic{Topic: tp.Topic})
		}
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, kmsg.DeleteRecordsRequestTopicPartition{Partition: tp.Partition, Offset: before[tp]})
	}
	resp, err := req.RequestWith(ctx, c)
	if resp == nil {
		return nil, err
	}
	responses := map[protocol.TopicPartition]Deletion{}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			tp := protocol.TopicPartition{Topic: t.Topic, Partition: p.Partition}
			responses[tp] = Deletion{tp, p.LowWatermark, result(c, p.ErrorCode, nil)}
		}
	}
	for _, tp := range partitions {
		deletion, responded := responses[tp]
		if !responded {
			deletion = Deletion{TopicPartition: tp, Err: cmp.Or(worded(c, err), outcome.ErrNoResponse)}
		}
		results = append(results, deletion)
	}
	return results, nil
}

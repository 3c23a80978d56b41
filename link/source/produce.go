package source

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/storage"
)

// ErrNotSent is in the error of a Write that the source has certainly not received.
var ErrNotSent = errors.New("the batch was not sent")

// Write is a record batch for the source, and its outcome.
type Write struct {
	metadata.PartitionID
	Records []byte

	// LeaderEpoch is that of the source's leader, as it was known before the batch was sent.
	LeaderEpoch                               int32
	BaseOffset, LogAppendTime, LogStartOffset int64
	// Err is a *Rejection if the source has responded with an error.
	Err error

	topic string
}

// Rejection is a partition's error in a Produce response.
type Rejection struct {
	Code    *kerr.Error
	Message string
	Records []storage.RecordError
}

func (r *Rejection) Error() string { return r.Code.Message }
func (r *Rejection) Unwrap() error { return r.Code }

// producesByID is the first version of Produce that names topics by their ids.
const producesByID = 13

func newProduceRequest(version int16, writes []*Write, timeout time.Duration) *kmsg.ProduceRequest {
	req := &kmsg.ProduceRequest{Version: version, Acks: -1, TimeoutMillis: int32(timeout.Milliseconds())}
	for i, w := range writes {
		if i == 0 || w.Topic != writes[i-1].Topic {
			req.Topics = append(req.Topics, kmsg.ProduceRequestTopic{Topic: w.topic, TopicID: w.Topic})
		}
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, kmsg.ProduceRequestTopicPartition{Partition: w.Partition, Records: w.Records})
	}
	return req
}

// readProduceResponse gives each write its outcome, and returns the throttle time. The writes are sorted by byTopic.
func readProduceResponse(body []byte, version int16, writes []*Write) (throttle time.Duration, _ error) {
	ids := map[string]metadata.ID{}
	for _, write := range writes {
		write.Err, ids[write.topic] = errLeftOut, write.Topic
	}
	resp := &kmsg.ProduceResponse{Version: version}
	if err := decode(body, resp); err != nil {
		return 0, err
	}
	for _, t := range resp.Topics {
		if version < producesByID {
			t.TopicID = ids[t.Topic]
		}
		for _, p := range t.Partitions {
			id := metadata.PartitionID{Topic: t.TopicID, Partition: p.Partition}
			i, sent := slices.BinarySearchFunc(writes, id, func(write *Write, id metadata.PartitionID) int { return byTopic(write.PartitionID, id) })
			if !sent || p.ErrorCode == 0 && p.BaseOffset < 0 {
				return 0, malformed(resp, "it has a partition that was not sent, or neither an offset nor an error")
			}
			writes[i].takeOutcome(p)
		}
	}
	return min(max(time.Duration(resp.ThrottleMillis)*time.Millisecond, 0), maxMuteTime), nil
}

func (write *Write) takeOutcome(p kmsg.ProduceResponseTopicPartition) {
	write.BaseOffset, write.LogAppendTime, write.LogStartOffset, write.Err = p.BaseOffset, p.LogAppendTime, p.LogStartOffset, nil
	if p.ErrorCode == 0 {
		return
	}
	rejection := &Rejection{Code: kerr.TypedErrorForCode(p.ErrorCode), Message: orEmpty(p.ErrorMessage)}
	for _, r := range p.ErrorRecords {
		rejection.Records = append(rejection.Records, storage.RecordError{Index: r.RelativeOffset, Message: orEmpty(r.ErrorMessage)})
	}
	write.Err = rejection
}

// Unwritable lists the topics that the client may describe, and on which it lacks WRITE.
func (s *Source) Unwritable(ctx context.Context) ([]string, error) {
	return askAny(ctx, s, func(ctx context.Context, c *conn) (denied []string, _ error) {
		m, err := c.askMetadata(ctx, &kmsg.MetadataRequest{IncludeTopicAuthorizedOperations: true})
		if err != nil {
			return nil, err
		}
		for _, t := range m.topics {
			// A negative value says that the broker does not report operations.
			if t.err == nil && t.operations >= 0 && t.operations&(1<<kmsg.ACLOperationWrite) == 0 {
				denied = append(denied, t.Name)
			}
		}
		return denied, nil
	})
}

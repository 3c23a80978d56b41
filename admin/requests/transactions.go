package requests

import (
	"cmp"
	"context"
	"slices"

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

// PartitionProducers are the producers that one partition knows.
type PartitionProducers struct {
	protocol.TopicPartition
	Producers []Producer
	Err       error
}

// DescribeProducers takes partitions by topic. Along with an error it returns the partitions whose leaders responded.
func DescribeProducers(ctx context.Context, c Client, partitions map[string][]int32) (all []PartitionProducers, _ error) {
	req := kmsg.NewPtrDescribeProducersRequest()
	for topic, ids := range partitions {
		req.Topics = append(req.Topics, kmsg.DescribeProducersRequestTopic{Topic: topic, Partitions: ids})
	}
	resp, err := req.RequestWith(ctx, c)
	if resp == nil {
		return nil, err
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			in := protocol.TopicPartition{Topic: t.Topic, Partition: p.Partition}
			all = append(all, PartitionProducers{in, p.ActiveProducers, result(c, p.ErrorCode, p.ErrorMessage)})
		}
	}
	return all, err
}

// ListedTransaction is a transactional id in a list. Only a Splitter tells its Coordinator.
type ListedTransaction struct {
	kmsg.ListTransactionsResponseTransactionState
	Coordinator int32
}

// ListTransactions sorts the transactional ids that pass a request's filters. Along with an error it returns those of the coordinators
// that responded.
func ListTransactions(ctx context.Context, c Client, filters *kmsg.ListTransactionsRequest) (all []ListedTransaction, err error) {
	req := *filters
	req.Version = 1
	for _, part := range split(ctx, c, &req) {
		resp, ok := part.Response.(*kmsg.ListTransactionsResponse)
		if !ok || part.Err != nil {
			err = cmp.Or(err, part.Err)
			continue
		}
		err = cmp.Or(err, result(c, resp.ErrorCode, nil))
		for _, t := range resp.TransactionStates {
			all = append(all, ListedTransaction{t, part.Broker})
		}
	}
	slices.SortFunc(all, func(a, b ListedTransaction) int { return cmp.Compare(a.TransactionalID, b.TransactionalID) })
	return all, err
}

// Transaction is what the coordinator says of a transactional id. Only a Splitter tells that Coordinator.
type Transaction struct {
	kmsg.DescribeTransactionsResponseTransactionState
	Coordinator int32
}

// DescribeTransactions has a result for each id.
func DescribeTransactions(ctx context.Context, c Client, ids ...string) Results[Transaction] {
	return askCoordinators(ctx, c, &kmsg.DescribeTransactionsRequest{TransactionalIDs: ids},
		func(req *kmsg.DescribeTransactionsRequest) []string { return req.TransactionalIDs },
		func(broker int32, resp *kmsg.DescribeTransactionsResponse, into Results[Transaction]) {
			for _, t := range resp.TransactionStates {
				into[t.TransactionalID] = Result[Transaction]{Transaction{t, broker}, result(c, t.ErrorCode, nil)}
			}
		})
}

// FenceProducer takes a transactional id over, as a new producer does, so that the coordinator aborts the open transaction in all
// partitions. The error CONCURRENT_TRANSACTIONS says that the abort has begun.
func FenceProducer(ctx context.Context, c Client, id string, transactionTimeoutMs int32) error {
	req := kmsg.NewPtrInitProducerIDRequest()
	req.Version, req.TransactionalID, req.TransactionTimeoutMillis = 4, &id, transactionTimeoutMs
	resp, err := req.RequestWith(ctx, c)
	if err != nil {
		return err
	}
	return result(c, resp.ErrorCode, nil)
}

package driver

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/coordinator/runtime"
	"github.com/gregor-broker/gregor/coordinator/txn"
	"github.com/gregor-broker/gregor/internal/rpc"
	"github.com/gregor-broker/gregor/metadata"
)

// Peers sends requests to other brokers of the cluster.
type Peers interface {
	// Request sends a request, in the version that it names, and returns the
	// response. An error means that it is unknown whether it was handled.
	Request(ctx context.Context, node int32, req kmsg.Request) (kmsg.Response, error)
}

// AddPartitions has another broker, which coordinates the transaction, add partitions
// to it, or with VerifyOnly check that they are in it. It returns an error for each
// partition, or one for all. That broker waits for as long as is set there. The request
// is given up soon after still has become false.
func AddPartitions(ctx context.Context, peers Peers, coordinator int32, img *metadata.Image, add txn.AddPartitions, still func() bool) ([]error, error) {
	req := kmsg.NewPtrAddPartitionsToTxnRequest()
	req.Version = 5
	tagSince(&req.UnknownTags, topicsSince(img, add.Partitions))
	t := kmsg.NewAddPartitionsToTxnRequestTransaction()
	t.TransactionalID, t.ProducerID, t.ProducerEpoch, t.VerifyOnly = add.TransactionalID, add.ProducerID, add.Epoch, add.VerifyOnly
	for _, topic := range byTopic(add.Partitions) {
		rt := kmsg.NewAddPartitionsToTxnRequestTransactionTopic()
		rt.Topic, rt.Partitions = topic.name, topic.partitions
		t.Topics = append(t.Topics, rt)
	}
	req.Transactions = append(req.Transactions, t)
	ctx, cancel := rpc.WhilePolled(ctx, still)
	defer cancel()
	response, err := peers.Request(ctx, coordinator, req)
	if err != nil {
		return nil, unreachable(coordinator, err)
	}
	resp, ok := response.(*kmsg.AddPartitionsToTxnResponse)
	if !ok || len(resp.Transactions) != 1 && resp.ErrorCode == 0 {
		return nil, kerr.NetworkException
	}
	if resp.ErrorCode != 0 {
		return nil, kerr.ErrorForCode(resp.ErrorCode)
	}
	said := make(map[txn.TopicPartition]int16)
	for _, rt := range resp.Transactions[0].Topics {
		for _, rp := range rt.Partitions {
			said[txn.TopicPartition{Topic: rt.Topic, Partition: rp.Partition}] = rp.ErrorCode
		}
	}
	return errorsOf(said, add.Partitions), nil
}

// markersAtOnce is for how many partitions another broker is asked at once: a request takes
// memory there for each.
const markersAtOnce = 5000

// writeRemotely has another broker write a marker to partitions, and returns an error for
// each. The request is given up soon after it leads none of them any more.
func (m *Markers) writeRemotely(ctx context.Context, leader int32, marker runtime.Marker, tps []txn.TopicPartition, since int64) (_ []error, receipts []txn.Receipt) {
	ctx, cancel := rpc.WhilePolled(ctx, func() bool {
		img := m.o.Image()
		return slices.ContainsFunc(tps, func(tp txn.TopicPartition) bool {
			now, _ := img.Topic(tp.Topic).LeaderOf(tp.Partition)
			return now == leader
		})
	})
	defer cancel()
	errs := make([]error, 0, len(tps))
	for part := range slices.Chunk(tps, markersAtOnce) {
		response, err := m.o.Peers.Request(ctx, leader, markersRequest(marker, part, since))
		resp, ok := response.(*kmsg.WriteTxnMarkersResponse)
		if err != nil || !ok {
			return append(errs, slices.Repeat([]error{unreachable(leader, err)}, len(tps)-len(errs))...), receipts
		}
		said := make(map[txn.TopicPartition]int16)
		for _, rm := range resp.Markers {
			for _, rt := range rm.Topics {
				for _, rp := range rt.Partitions {
					said[txn.TopicPartition{Topic: rt.Topic, Partition: rp.Partition}] = rp.ErrorCode
					receipts = append(receipts, txn.TaggedReceipts(&rp.UnknownTags)...)
				}
			}
		}
		errs = append(errs, errorsOf(said, part)...)
	}
	return errs, receipts
}

func markersRequest(marker runtime.Marker, tps []txn.TopicPartition, since int64) *kmsg.WriteTxnMarkersRequest {
	req := kmsg.NewPtrWriteTxnMarkersRequest()
	req.Version = 2
	tagSince(&req.UnknownTags, since)
	rm := kmsg.NewWriteTxnMarkersRequestMarker()
	rm.ProducerID, rm.ProducerEpoch, rm.Committed = marker.Producer.ID, marker.Producer.Epoch, marker.Commit
	rm.CoordinatorEpoch, rm.TransactionVersion = marker.CoordinatorEpoch, int8(marker.Version)
	for _, topic := range byTopic(tps) {
		rt := kmsg.NewWriteTxnMarkersRequestMarkerTopic()
		rt.Topic, rt.Partitions = topic.name, topic.partitions
		rm.Topics = append(rm.Topics, rt)
	}
	req.Markers = append(req.Markers, rm)
	return req
}

// topicPartitions are partitions of one topic.
type topicPartitions struct {
	name       string
	partitions []int32
}

// byTopic names each topic once, as requests do.
func byTopic(tps []txn.TopicPartition) []topicPartitions {
	var topics []topicPartitions
	places := make(map[string]int)
	for _, tp := range tps {
		at, ok := places[tp.Topic]
		if !ok {
			at = len(topics)
			places[tp.Topic] = at
			topics = append(topics, topicPartitions{name: tp.Topic})
		}
		topics[at].partitions = append(topics[at].partitions, tp.Partition)
	}
	return topics
}

// errorsOf puts another broker's answers in the order of the partitions that it was asked
// about. Of one that it left out nothing is known.
func errorsOf(said map[txn.TopicPartition]int16, tps []txn.TopicPartition) []error {
	errs := make([]error, len(tps))
	for i, tp := range tps {
		errs[i] = kerr.NetworkException
		if code, ok := said[tp]; ok {
			errs[i] = kerr.ErrorForCode(code)
		}
	}
	return errs
}

func unreachable(broker int32, err error) error {
	return fmt.Errorf("%w: broker %d: %w", kerr.NetworkException, broker, err)
}

package console

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/admin/requests"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
)

var errEnded = errors.New("This transaction is not open any more.")

// transaction asks the coordinator about a transactional id.
func (v *visit) transaction(id string) (requests.Transaction, error) {
	broker := v.coordinator(metadata.TransactionsTopic, id)
	if broker < 0 {
		broker = v.site.o.BrokerID // It still tells whether the viewer may ask.
	}
	described := requests.DescribeTransactions(v.Context(), requestor{v, broker}, id)[id]
	return described.Value, described.Err
}

// abortTransaction fences the producer, so that its coordinator aborts the transaction in all partitions.
// The form names the transaction's start: an old page must not end a later transaction.
func abortTransaction(v *visit) (string, error) {
	id := v.FormValue("id")
	t, err := v.transaction(id)
	if err != nil {
		return "", err
	}
	if t.State != "Ongoing" || strconv.FormatInt(t.StartTimestamp, 10) != v.FormValue("started") {
		return "", errEnded
	}
	err = requests.FenceProducer(v.Context(), requestor{v, v.coordinator(metadata.TransactionsTopic, id)}, id, t.TimeoutMillis)
	if errors.Is(err, kerr.ConcurrentTransactions) { // The end has begun.
		err = nil
	}
	return "/ui/transactions?done=ending", err
}

// abortHanging writes an abort marker into one partition, for a transaction that no coordinator will end.
func abortHanging(v *visit) (string, error) {
	topic, err := v.named()
	if err != nil {
		return "", err
	}
	id, err := v.partitionNumber(topic)
	if err != nil {
		return "", err
	}
	in := partition{topic, id}
	producer, err := v.openAt(in, v.FormValue("offset"))
	if err == nil {
		err = v.checkHanging(in, producer.ProducerID)
	}
	if err == nil { // The coordinator may have ended it in the meantime.
		producer, err = v.openAt(in, v.FormValue("offset"))
	}
	if err != nil {
		return "", err
	}
	leader, _ := v.img.Topic(topic).LeaderOf(id)
	err = requests.WriteAbortMarker(v.Context(), requestor{v, leader}, protocol.TopicPartition{Topic: topic, Partition: id}, *producer)
	return topicURL(topic, "/producers?done=aborted"), err
}

// openAt finds the producer whose open transaction begins at an offset.
func (v *visit) openAt(in partition, offset string) (*requests.Producer, error) {
	leader, _ := v.img.Topic(in.Topic).LeaderOf(in.ID)
	described, err := requests.DescribeProducers(v.Context(), requestor{v, leader}, map[string][]int32{in.Topic: {in.ID}})
	for _, p := range described {
		err = cmp.Or(err, p.Err)
		for _, producer := range p.Producers {
			if at := producer.CurrentTxnStartOffset; at >= 0 && strconv.FormatInt(at, 10) == offset {
				return &producer, nil
			}
		}
	}
	return nil, cmp.Or(err, errEnded)
}

// checkHanging fails unless all coordinators say that the producer has no transaction in the partition.
// A transaction that is aborted in one partition and then committed would lose records.
func (v *visit) checkHanging(in partition, producer int64) error {
	live, err := v.cluster().InTransaction(v.Context(), producer, in.Topic, in.ID)
	switch {
	case err != nil:
		return errors.New("Not all coordinators tell whether the transaction hangs: " + reason(err))
	case live:
		return fmt.Errorf("The transaction does not hang: its coordinator knows it. Look for producer %d under Transactions.", producer)
	}
	return nil
}

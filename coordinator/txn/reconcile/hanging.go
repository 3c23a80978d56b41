package reconcile

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/coordinator/txn"
	"github.com/gregor-broker/gregor/metadata"
)

// ListTransactions cannot prove that a transaction hangs. It silently leaves out the ids that the caller
// may not describe, and the shards that are on their way to another broker. So brokers have a call for it.

// transactionRequest asks whether one of some shards has a partition in a producer's transaction.
type transactionRequest struct {
	Shards    []int32 `json:"Shards"`
	Producer  int64   `json:"Producer"`
	Topic     string  `json:"Topic"`
	Partition int32   `json:"Partition"`
}

type transactionResponse struct {
	Found bool `json:"Found"`
}

// InTransaction reports whether a coordinator has a partition in a producer's transaction. It fails unless all
// coordinators have responded.
func (r *Reconciler) InTransaction(ctx context.Context, producer int64, topic string, partition int32) (bool, error) {
	for leader, shards := range ShardsByLeader(r.o.Image().Topic(metadata.TransactionsTopic)) {
		if leader == metadata.NoLeader {
			return false, kerr.CoordinatorNotAvailable
		}
		response, err := transactionCall.Ask(ctx, r.o.Calls, leader, transactionRequest{shards, producer, topic, partition})
		if response.Found || err != nil {
			return response.Found, err
		}
	}
	return false, nil
}

func (r *Reconciler) findTransaction(ctx context.Context, q transactionRequest) (transactionResponse, error) {
	for _, shard := range q.Shards {
		latest, err := Look(ctx, r.o.Transactions, shard, func(s *txn.Shard) []txn.Past { return s.Latest([]int64{q.Producer})[q.Producer] })
		if err != nil {
			return transactionResponse{}, err
		}
		if len(latest) > 0 && slices.Contains(latest[0].Partitions, txn.TopicPartition{Topic: q.Topic, Partition: q.Partition}) {
			return transactionResponse{Found: true}, nil
		}
	}
	return transactionResponse{}, nil
}

package doctor

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/coordinator/runtime"
	"github.com/gregor-broker/gregor/coordinator/txn"
	"github.com/gregor-broker/gregor/internal/clients"
	"github.com/gregor-broker/gregor/internal/diagnosis"
	"github.com/gregor-broker/gregor/internal/incident"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/node/internal/metrics"
)

// A transaction is a problem when it has been open for longer than the clients' default timeout.
const (
	transactionNoted = 15 * time.Second
	transactionLong  = time.Minute
)

type openTransaction = *kmsg.DescribeTransactionsResponseTransactionState

func longTransactions(s *txn.Shard, now time.Time, t runtime.Ticket) runtime.Result {
	r := s.List(now, t, txn.Filter{States: []string{txn.Ongoing.String(), txn.PrepareCommit.String(), txn.PrepareAbort.String()}, RunningFor: transactionNoted})
	var open []openTransaction
	for _, listed := range r.Replies[0].Response.([]kmsg.ListTransactionsResponseTransactionState) {
		if tx := s.Describe(now, t, listed.TransactionalID).Replies[0].Response.(openTransaction); len(tx.Topics) > 0 {
			open = append(open, tx)
		}
	}
	r.Replies[0].Response = open
	return r
}

func (e *exam) checkTransactions(context.Context) {
	open, complete := askShards[openTransaction](e.Transactions, longTransactions)
	if !complete {
		e.unchecked("Some transactions: their coordinator on broker %d is loading or does not respond.", e.NodeID)
	}
	for _, tx := range open {
		var topics, protected []string
		for _, t := range tx.Topics {
			if topics = append(topics, t.Topic); t.Topic != metadata.OffsetsTopic {
				protected = append(protected, t.Topic)
			}
		}
		id, age := quoted(tx.TransactionalID), e.Now().Sub(time.UnixMilli(tx.StartTimestamp))
		e.report(warningIf(age > transactionLong), "open-transaction", "The transaction of %s has been open for %v, and blocks read_committed consumers", id, rounded(age)).
			about(metadata.ACLTransactionalID, tx.TransactionalID, protected...).
			detail("Topics: %s. Its state is %s, and its transaction.timeout.ms is %v.", diagnosis.List(topics), tx.State, time.Duration(tx.TimeoutMillis)*time.Millisecond).
			cure("Restart the producer. To abort the transaction, run: gregor kafka-transactions --bootstrap-server HOST:PORT forceTerminateTransaction --transactionalId=%s", id)
	}
	if late := e.Partitions.ProducerStats(e.Now(), e.Config.Duration("transaction.max.timeout.ms")+metrics.LateTransactionMargin).Late; late > 0 {
		e.report(diagnosis.Warning, "open-transaction", "A transaction may hang in %s that broker %d leads", diagnosis.Count(late, "partition"), e.NodeID).
			cure("Run: gregor kafka-transactions --bootstrap-server HOST:PORT find-hanging --broker-id %d", e.NodeID)
	}
}

// afterTimeout are the errors that a producer gets once its transaction has timed out.
var afterTimeout = []string{"PRODUCER_FENCED", "INVALID_PRODUCER_EPOCH", "INVALID_TXN_STATE"}

// mergeIntoTimeouts removes the errors that only follow from a timeout, because their advice is about rival producers.
// The timeout gets their clients, which the coordinator does not know.
func mergeIntoTimeouts(sums map[incident.Incident]*incidentSum) {
	for key, symptom := range sums {
		timeout := sums[incident.Incident{Kind: incident.TransactionTimeout, TransactionalID: key.TransactionalID}]
		if timeout == nil || key.TransactionalID == clients.Hidden || !slices.Contains(afterTimeout, key.Kind) {
			continue
		}
		cameAfter := symptom.ago <= timeout.firstAgo
		// Rivals keep fencing each other without further timeouts.
		outlasts := timeout.ago-symptom.ago > ongoing && !symptom.isTakeover()
		if cameAfter && !outlasts {
			timeout.clientIDs = append(timeout.clientIDs, symptom.clientIDs...)
			timeout.clients = append(timeout.clients, symptom.clients...)
			timeout.applications = append(slices.DeleteFunc(timeout.applications, func(name string) bool { return name == "" }), symptom.applications...)
			delete(sums, key)
		}
	}
}

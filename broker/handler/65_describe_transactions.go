package handler

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/coordinator/runtime"
	"github.com/gregor-broker/gregor/coordinator/txn"
	"github.com/gregor-broker/gregor/protocol"
)

// describeTransactions answers DescribeTransactions (KIP-664), version 0, for
// transactional ids that this broker coordinates.
func describeTransactions(b *Broker, r *Request) (kmsg.Response, error) {
	req := r.Body.(*kmsg.DescribeTransactionsRequest)
	resp := req.ResponseKind().(*kmsg.DescribeTransactionsResponse)
	budget := b.responseBudget(r)
	for _, id := range req.TransactionalIDs {
		if budget.full(&kmsg.DescribeTransactionsResponse{Version: req.Version, TransactionStates: last(resp.TransactionStates)}) {
			d := kmsg.NewDescribeTransactionsResponseTransactionState()
			d.TransactionalID, d.ErrorCode = id, errResponseFull.Code
			resp.TransactionStates = append(resp.TransactionStates, d)
			continue
		}
		var d *kmsg.DescribeTransactionsResponseTransactionState
		err := error(kerr.InvalidRequest)
		if id != "" {
			d, err = readTxn[*kmsg.DescribeTransactionsResponseTransactionState](r.Ctx, b, id, func(s *txn.Shard, now time.Time, t runtime.Ticket) runtime.Result {
				return s.Describe(now, t, id)
			})
		}
		if err != nil {
			failed := kmsg.NewDescribeTransactionsResponseTransactionState()
			failed.TransactionalID, failed.ErrorCode = id, protocol.Code(err)
			d = &failed
		}
		resp.TransactionStates = append(resp.TransactionStates, *d)
	}
	return resp, nil
}

func gateDescribeTransactions(b *Broker, r *Request, next Func) (kmsg.Response, error) {
	req := r.Body.(*kmsg.DescribeTransactionsRequest)
	response, err := serveAllowed(b, r, next, &req.TransactionalIDs, func(id *string) *kerr.Error {
		return r.lacks(toDescribeTransaction, *id)
	})
	if err != nil {
		return nil, err
	}
	resp := response.(*kmsg.DescribeTransactionsResponse)
	for i := range resp.TransactionStates {
		s := &resp.TransactionStates[i]
		s.Topics = slices.DeleteFunc(s.Topics, func(t kmsg.DescribeTransactionsResponseTransactionStateTopic) bool {
			return !r.sees(toDescribeTopic, t.Topic)
		})
	}
	return resp, nil
}

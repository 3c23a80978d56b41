package handler

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/broker/faults"
	"github.com/gregor-broker/gregor/coordinator/group"
	"github.com/gregor-broker/gregor/coordinator/runtime"
	"github.com/gregor-broker/gregor/coordinator/share/sharepartition/leader"
	"github.com/gregor-broker/gregor/coordinator/txn"
	"github.com/gregor-broker/gregor/internal/backoff"
)

// A client believes an error: after UNKNOWN_MEMBER_ID it forgets its member id. If the broker still had the member, the group
// would wait for it until its session expires. So the broker enters the state that an injected error reports.

// impliedStates has the errors that report a state of the sender, and how the broker gets there.
var impliedStates = map[*kerr.Error]func(context.Context, *Broker, kmsg.Request) error{
	kerr.UnknownMemberID:          removeSender,
	kerr.FencedMemberEpoch:        removeSender,
	kerr.FencedInstanceID:         removeSender,
	kerr.GroupIDNotFound:          removeSender,
	kerr.RebalanceInProgress:      rebalanceSender,
	kerr.IllegalGeneration:        rebalanceSender,
	kerr.ProducerFenced:           fenceSender,
	kerr.InvalidProducerEpoch:     abortSender,
	kerr.InvalidProducerIDMapping: abortSender,
	kerr.FetchSessionIDNotFound:   endSenderSession,
	kerr.ShareSessionNotFound:     endSenderSession,
}

// enactTimeout bounds the change of state, which the client's request waits for.
const enactTimeout = 10 * time.Second

// enact makes an injected error true.
func (b *Broker) enact(r *Request, code int16) {
	enter := impliedStates[kerr.TypedErrorForCode(code)]
	if enter == nil {
		return
	}
	ctx, cancel := context.WithTimeout(r.Ctx, enactTimeout)
	defer cancel()
	if err := enter(ctx, b, r.Body); err != nil { // usually the member or session is gone already
		b.Log.Debug().Err(err).Int16("code", code).Msg("an injected error did not change the broker's state")
	}
}

func removeSender(ctx context.Context, b *Broker, req kmsg.Request) error {
	from := faults.SenderOf(req)
	if from.Group == "" || from.MemberID == "" {
		return nil
	}
	return b.ExpireMember(ctx, from.Group, from.MemberID)
}

func rebalanceSender(ctx context.Context, b *Broker, req kmsg.Request) error {
	from := faults.SenderOf(req)
	if from.Group == "" || from.MemberID == "" {
		return nil
	}
	_, err := callGroup[struct{}](ctx, b, from.Group, func(s *group.Shard, now time.Time, t runtime.Ticket) runtime.Result {
		return s.Rebalance(now, t, from.Group)
	})
	return err
}

// senderTransaction is the transactional id of a producer that has an epoch to lose, or "".
func senderTransaction(req kmsg.Request) string {
	if init, ok := req.(*kmsg.InitProducerIDRequest); ok && init.ProducerID < 0 {
		return ""
	}
	return faults.SenderOf(req).TransactionalID
}

// fencePause is the time between two attempts to take over a transactional id whose transaction is being aborted.
const fencePause = 5 * time.Millisecond

// fenceSender takes over the transactional id, as a second producer would.
func fenceSender(ctx context.Context, b *Broker, req kmsg.Request) error {
	id := senderTransaction(req)
	if id == "" {
		return nil
	}
	for {
		code, err := b.takeOverTransaction(ctx, id)
		if err != nil || code != kerr.ConcurrentTransactions.Code {
			return err
		}
		if err := backoff.Sleep(ctx, fencePause); err != nil {
			return err
		}
	}
}

// abortSender aborts an open transaction as its timeout would: the producer may continue with a new epoch.
func abortSender(ctx context.Context, b *Broker, req kmsg.Request) error {
	id := senderTransaction(req)
	if id == "" {
		return nil
	}
	resp, err := b.askBroker(ctx, b.txnCoordinator(b.Cluster.Image(), id), &kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{id}})
	if err != nil {
		return err
	}
	if states := resp.(*kmsg.DescribeTransactionsResponse).TransactionStates; len(states) == 1 && states[0].State == txn.Ongoing.String() {
		_, err = b.takeOverTransaction(ctx, id)
	}
	return err
}

// takeOverTransaction sends the first request of a new producer. If a transaction is open, that request only aborts it.
func (b *Broker) takeOverTransaction(ctx context.Context, id string) (code int16, _ error) {
	req := kmsg.NewPtrInitProducerIDRequest()
	req.Version, req.TransactionalID, req.TransactionTimeoutMillis = 4, &id, b.Config.Int32("transaction.max.timeout.ms")
	resp, err := b.askBroker(ctx, b.txnCoordinator(b.Cluster.Image(), id), req)
	if err != nil {
		return 0, err
	}
	return resp.(*kmsg.InitProducerIDResponse).ErrorCode, nil
}

func endSenderSession(_ context.Context, b *Broker, req kmsg.Request) error {
	if fetch, ok := req.(*kmsg.FetchRequest); ok {
		b.fetches.CloseSession(fetch.SessionID)
		return nil
	}
	if b.Shares == nil {
		return nil
	}
	from := faults.SenderOf(req)
	session, err := b.Shares.Leader.Acknowledges(from.Group, from.MemberID, leader.EpochClose)
	if err == nil {
		b.Shares.Leader.End(session)
	}
	return err
}

package work

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/compat-tests/chaos/history"
)

const (
	acksOneTopic = "acks-one"
	acksOneParts = 3
)

// acksOneSender is a producer with acks=1 and without idempotence. It has one partition, so that it goes on while others have no leader.
// It sends one record at a time, so that the history tells which broker has acknowledged each.
func (r *Run) acksOneSender(partition int32) func(context.Context, *life) error {
	return func(ctx context.Context, l *life) error {
		l.uses(franzGo)
		var responder lastResponder
		cl, err := l.client(fmt.Sprintf("acks-one-%d", l.slot), kgo.DisableIdempotentWrite(), kgo.RequiredAcks(kgo.LeaderAck()), kgo.WithHooks(&responder))
		if err != nil {
			return err
		}
		defer cl.Close()
		for l.pace(ctx) {
			sends := []*history.Sent{r.sent(history.Key{Topic: r.named(acksOneTopic), Partition: partition})}
			sends[0].AcksOne = true
			op := l.op(history.Send)
			op.Mops = mops(sends)
			o := l.rec.Begin(op)
			err := produce(cl, sends)[0]
			o.Broker = responder.broker.Load()
			l.rec.End(o, history.Classify(history.ProduceRetried, err), err)
			if err != nil {
				return err
			}
		}
		return nil
	}
}

// lastResponder notes which broker has sent a client's last Produce response.
type lastResponder struct{ broker atomic.Int32 }

// OnBrokerRead implements kgo.HookBrokerRead.
func (l *lastResponder) OnBrokerRead(from kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, err error) {
	if kmsg.Key(key) == kmsg.Produce && err == nil {
		l.broker.Store(from.NodeID)
	}
}

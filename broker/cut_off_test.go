package broker

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/protocol"
)

func TestLoneBrokerSendsProducersElsewhereForMetadata(t *testing.T) {
	t.Parallel()
	var alone atomic.Bool
	b := startBroker(t, func(o *Options) { o.Alone = alone.Load })
	topic, batch := b.createTopic("t", 1, nil), records(protocol.BatchParams{}, 1, 10)
	leaders := kmsg.NewPtrMetadataRequest()
	leaders.Version, leaders.Topics = 12, []kmsg.MetadataRequestTopic{{Topic: new("t")}}
	producer, consumer := b.dial(), b.dial()
	producer.produce(10, 1, "t", topic, 0, batch)
	producer.ask(leaders)

	alone.Store(true)
	if p := producer.produce(10, 1, "t", topic, 0, batch); p.ErrorCode != 0 {
		t.Errorf("a partition with one replica: %+v", p)
	}
	producer.send(producer.frame(leaders))
	producer.expectClosed()
	withoutAcks := b.dial() // it could not tell that the records behind its Metadata request are lost
	withoutAcks.send(withoutAcks.frame(addRecords(produceRequest(10, 0), "t", topic, 0, batch)))
	withoutAcks.ask(leaders)
	consumer.ask(fetchRequest(16))
	consumer.ask(leaders)
	b.dial().ask(leaders)
}

func TestCutOffBrokerClosesOnlyConnectionsThatGetNowhere(t *testing.T) {
	t.Parallel()
	var alone, outOfTouch atomic.Bool
	var late atomic.Int64
	b := startBroker(t, func(o *Options) {
		o.Alone, o.OutOfTouch = alone.Load, outOfTouch.Load
		o.Handler.Now = func() time.Time { return time.Now().Add(time.Duration(late.Load())) }
	})
	topic, batch := b.createTopic("t", 1, nil), records(protocol.BatchParams{}, 1, 10)
	leaders, backlog, nothing := kmsg.NewPtrMetadataRequest(), fetchRequest(16), fetchRequest(16)
	addFetch(backlog, "t", topic, 0, 0)
	coordinator := kmsg.NewPtrFindCoordinatorRequest()
	coordinator.Version = 4
	seeksLeader, seeksCoordinator, waiting, reading, producer, tool, node := b.dial(), b.dial(), b.dial(), b.dial(), b.dial(), b.dial(), b.dial()
	producer.produce(10, 1, "t", topic, 0, batch)
	transactional := b.dial()
	transactional.produce(10, 1, "t", topic, 0, batch)
	requests := map[*client][]kmsg.Request{
		seeksLeader: {leaders}, seeksCoordinator: {kmsg.NewPtrEndTxnRequest(), coordinator}, transactional: {leaders, coordinator},
		waiting: {nothing, leaders}, reading: {backlog, nothing, leaders},
		producer: {leaders}, tool: {leaders, apiVersionsRequest(3)},
	}
	askTwice := func(closed ...*client) {
		for range 2 {
			for c, list := range requests {
				for _, req := range list {
					c.ask(req)
				}
			}
			node.askAsNode(nothing)
			late.Add(int64(futileAfter))
		}
		for _, c := range closed {
			c.expectClosed()
			delete(requests, c)
		}
	}
	askTwice()
	outOfTouch.Store(true)
	askTwice(seeksLeader, seeksCoordinator, transactional)
	alone.Store(true)
	requests[producer], requests[waiting] = []kmsg.Request{nothing}, []kmsg.Request{leaders, nothing}
	askTwice(waiting)
	askTwice()
}

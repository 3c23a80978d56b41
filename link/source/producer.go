package source

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"
)

// maxProduceConns is the number of connections to one broker at which clients begin to share them.
const maxProduceConns = 64

// Producer sends the batches of other clients to the source, unchanged and with acks=all. It never sends a batch twice.
//
// Kafka handles one request of a connection at a time. So each client has a connection to itself while it has requests in flight, and
// a slow partition delays no other client. All of the client's requests to a broker use that connection, which keeps their order.
type Producer struct {
	source   *Source
	clientID string
	open     context.Context //nolint:containedctx // the lifetime of the connections
	close    context.CancelFunc
	running  sync.WaitGroup

	// mu also guards the queues of all connections.
	mu    sync.Mutex
	conns map[int32][]*produceConn
	// newest has each client's last request to a broker, until that request has its outcome.
	newest map[produceRoute]*produceCall
}

type produceRoute struct {
	client any
	broker int32
}

// produceCall is one request to one broker.
type produceCall struct {
	route    produceRoute
	conn     *produceConn
	writes   []*Write
	deadline time.Time
	timeout  *time.Timer
	done     *sync.WaitGroup
}

// NewProducer returns a Producer without connections. The caller must close it.
func (s *Source) NewProducer(clientID string) *Producer {
	p := &Producer{source: s, clientID: clientID, conns: map[int32][]*produceConn{}, newest: map[produceRoute]*produceCall{}}
	p.open, p.close = context.WithCancel(s.open)
	return p
}

// Close fails all writes, and waits for the end of the connections.
func (p *Producer) Close() {
	p.mu.Lock()
	p.close()
	p.mu.Unlock()
	p.running.Wait()
}

// Send queues writes to different partitions, and does not block. client is any comparable value. wait returns when each write has its
// outcome, at the latest at the deadline.
func (p *Producer) Send(client any, writes []*Write, deadline time.Time) (wait func()) {
	done := new(sync.WaitGroup)
	byLeader := p.groupByLeader(writes)
	p.mu.Lock()
	defer p.mu.Unlock()
	for broker, led := range byLeader {
		if p.open.Err() != nil {
			failWrites(led, fmt.Errorf("%w: %w", ErrNotSent, ErrClosed))
			continue
		}
		call := &produceCall{route: produceRoute{client, broker}, writes: led, deadline: deadline, done: done}
		call.conn = p.connFor(call.route)
		p.newest[call.route] = call
		done.Add(1)
		call.conn.enqueue(call)
	}
	return done.Wait
}

// groupByLeader fails the writes whose partitions have no leader.
func (p *Producer) groupByLeader(writes []*Write) map[int32][]*Write {
	view, byLeader := p.source.View(), map[int32][]*Write{}
	for _, w := range slices.SortedFunc(slices.Values(writes), func(a, b *Write) int { return byTopic(a.PartitionID, b.PartitionID) }) {
		leader, err := view.leader(w.PartitionID)
		if err != nil {
			w.Err = fmt.Errorf("%w: %w", ErrNotSent, err)
			p.source.markStale()
			continue
		}
		topic, partition, _ := view.partition(w.PartitionID)
		w.topic, w.LeaderEpoch = topic.Name, partition.LeaderEpoch
		byLeader[leader] = append(byLeader[leader], w)
	}
	return byLeader
}

// connFor chooses the connection for a request. The caller holds mu.
func (p *Producer) connFor(route produceRoute) *produceConn {
	if previous := p.newest[route]; previous != nil {
		return previous.conn
	}
	if conns := p.conns[route.broker]; len(conns) > 0 {
		leastUsed := slices.MinFunc(conns, func(a, b *produceConn) int { return cmp.Compare(a.load(), b.load()) })
		if leastUsed.load() == 0 || len(conns) >= maxProduceConns {
			return leastUsed
		}
	}
	ctx, abort := context.WithCancelCause(p.open)
	c := &produceConn{producer: p, broker: route.broker, abort: abort, wake: make(chan struct{}, 1)}
	p.conns[route.broker] = append(p.conns[route.broker], c)
	p.running.Go(func() { c.run(ctx) })
	return c
}

// retire gives a connection no further requests. The caller holds mu.
func (p *Producer) retire(c *produceConn) {
	p.conns[c.broker] = slices.DeleteFunc(p.conns[c.broker], func(other *produceConn) bool { return other == c })
}

// finish ends a request whose writes have their outcomes. The caller holds mu.
func (p *Producer) finish(call *produceCall) {
	call.timeout.Stop()
	if p.newest[call.route] == call {
		delete(p.newest, call.route)
	}
	call.done.Done()
}

func failWrites(writes []*Write, err error) {
	for _, w := range writes {
		w.Err = err
	}
}

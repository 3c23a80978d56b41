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

// Request is a client's writes to different partitions.
type Request struct {
	// Client is any comparable value.
	Client any
	Writes []*Write
	// Timeout begins when the source can read the request, as in Kafka: after its response to the connection's previous request, and
	// after the throttle time of that response.
	Timeout time.Duration
	// Recheck is called while the request is waiting to be sent. An error withdraws the request, and becomes that of its writes and of
	// the client's writes behind them.
	Recheck func() error
	// Abandoned reports that the client has gone without its response. It must not block, and is nil if the client expects none.
	Abandoned func() bool
}

// Timing says how the source has delayed a Request.
type Timing struct {
	// Throttle is the longest throttle time in the responses.
	Throttle time.Duration
	// Deadline is when the Timeout ends.
	Deadline time.Time
}

// pendingRequest is a Request that Send has taken.
type pendingRequest struct {
	Request
	queued time.Time
	// timing is under Producer.mu.
	timing Timing
	done   sync.WaitGroup
}

// produceCall is the part of a request for one broker.
type produceCall struct {
	request *pendingRequest
	route   produceRoute
	conn    *produceConn
	writes  []*Write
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

// Send queues a request, and does not block. wait returns when each write has its outcome.
func (p *Producer) Send(r Request) (wait func() Timing) {
	pending := &pendingRequest{Request: r, queued: time.Now()}
	byLeader := p.groupByLeader(r.Writes)
	p.mu.Lock()
	defer p.mu.Unlock()
	for broker, led := range byLeader {
		if p.open.Err() != nil {
			failWrites(led, fmt.Errorf("%w: %w", ErrNotSent, ErrClosed))
			continue
		}
		call := &produceCall{request: pending, route: produceRoute{r.Client, broker}, writes: led}
		call.conn = p.connFor(call.route)
		p.newest[call.route] = call
		pending.done.Add(1)
		call.conn.enqueue(call)
	}
	return func() Timing {
		pending.done.Wait()
		return pending.timing
	}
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
	conns, now := p.conns[route.broker], time.Now()
	if i := slices.IndexFunc(conns, func(c *produceConn) bool { return c.mute.route == route && c.mute.left(now) > 0 }); i >= 0 {
		return conns[i] // on another connection, the client would escape the quota
	}
	if len(conns) > 0 {
		best := slices.MinFunc(conns, func(a, b *produceConn) int {
			return cmp.Or(cmp.Compare(a.mute.left(now), b.mute.left(now)), cmp.Compare(a.load(), b.load()))
		})
		if best.load() == 0 && best.mute.left(now) == 0 || len(conns) >= maxProduceConns {
			return best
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
	if p.newest[call.route] == call {
		delete(p.newest, call.route)
	}
	call.request.done.Done()
}

func failWrites(writes []*Write, err error) {
	for _, w := range writes {
		w.Err = err
	}
}

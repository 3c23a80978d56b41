package peer

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/internal/delayed"
	"github.com/gregor-broker/gregor/internal/rpc"
	"github.com/gregor-broker/gregor/protocol"
)

// ErrNotSent marks the errors of requests of which the other broker cannot have
// heard: it was not connected to.
var ErrNotSent = rpc.ErrNotSent

// Options say how brokers are reached. Zero durations and sizes are replaced by
// the defaults given here.
type Options struct {
	// ClientID is what requests of Peers.Request say who they are.
	ClientID string
	// Address is the host and port of a broker's inter-broker listener; ok is
	// false while the cluster knows no such broker.
	Address func(id int32) (address string, ok bool)
	// Alive reports whether the metadata shows a broker as running. Request fails soon after that has
	// become false, because a broker that hangs does not close its connections. It may be nil.
	Alive func(id int32) bool
	// Dial connects; a net.Dialer's DialContext unless set.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// ConnectTimeout bounds one attempt to connect. Default 10s.
	ConnectTimeout time.Duration
	// RequestTimeout limits the time from a request to the end of its response, and
	// restarts with each mebibyte of the response. A broker that hangs or has become
	// unreachable does not close its connections, and the network does not report
	// the failure either. Default 30s.
	RequestTimeout time.Duration
	// Backoff is the pause after a failed attempt, doubled with each up to
	// MaxBackoff. Defaults 50ms and 1s.
	Backoff, MaxBackoff time.Duration
	// MaxAnswerBytes limits the size of a response, so that a faulty peer cannot
	// exhaust memory. Default 100 MiB.
	MaxAnswerBytes int
	// MaxIdle is how many connections to one broker are kept that are not used. Default 4.
	// More are kept for IdleTime: as many as there were requests at a time. Default 10s.
	MaxIdle  int
	IdleTime time.Duration
	// Relay downloads the Fetch responses that come through a bucket. It may be nil.
	Relay *Relay
}

func (o Options) withDefaults() Options {
	if o.Dial == nil {
		o.Dial = (&net.Dialer{}).DialContext
	}
	for _, d := range []struct {
		v *time.Duration
		d time.Duration
	}{{&o.ConnectTimeout, 10 * time.Second}, {&o.RequestTimeout, 30 * time.Second}, {&o.Backoff, 50 * time.Millisecond}, {&o.MaxBackoff, time.Second}, {&o.IdleTime, 10 * time.Second}} {
		if *d.v == 0 {
			*d.v = d.d
		}
	}
	if o.MaxAnswerBytes == 0 {
		o.MaxAnswerBytes = 100 << 20
	}
	if o.MaxIdle == 0 {
		o.MaxIdle = 4
	}
	return o
}

// Peers reaches the brokers of the cluster. Its methods may be called from any
// goroutine.
type Peers struct {
	opts Options

	mu     sync.Mutex
	nodes  map[int32]*node
	closed bool
	// fetching are the connections of fetchers.
	fetching map[*Conn]bool
	// created is the zero of the clock in silent.go.
	created time.Time
}

// node is what is known of the way to one broker, under Peers.mu.
type node struct {
	// idle has the connection that was used last at its end, and is taken from there.
	idle []*Conn
	// trim closes what is not needed any more, nil while there is nothing to close.
	trim *time.Timer
	// failures counts failed attempts at address in a row; the next one is
	// made at retryAt.
	address  string
	failures int
	retryAt  time.Time
}

// New returns peers to whom nothing is connected yet.
func New(o Options) *Peers {
	return &Peers{opts: o.withDefaults(), nodes: map[int32]*node{}, fetching: map[*Conn]bool{}, created: time.Now()}
}

// Close closes the idle connections. Requests under way end with their contexts.
func (p *Peers) Close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
	for _, n := range p.nodes {
		for _, c := range n.idle {
			c.Close()
		}
		n.idle = nil
		if n.trim != nil {
			n.trim.Stop()
		}
	}
}

// Request sends req, whose version the caller has set, to a broker and returns
// the response. It connects as needed, waiting as long as the backoff demands.
// Byte slices in the response belong to the caller.
func (p *Peers) Request(ctx context.Context, id int32, req kmsg.Request) (kmsg.Response, error) {
	if p.opts.Alive == nil || !p.opts.Alive(id) { // a broker that is joining, or is suspected, can be asked too
		return p.request(ctx, id, req)
	}
	alive, stop := rpc.WhilePolled(ctx, func() bool { return p.opts.Alive(id) })
	defer stop()
	resp, err := p.request(alive, id, req)
	if err != nil && alive.Err() != nil && ctx.Err() == nil {
		return nil, fmt.Errorf("broker %d has left the cluster", id) // context.Canceled would say that the caller has given up
	}
	return resp, err
}

func (p *Peers) request(ctx context.Context, id int32, req kmsg.Request) (kmsg.Response, error) {
	var c *Conn
	release := p.give
	if fetch, ok := req.(protocol.BufferedFetch); ok && fetch.Waiting { // that needs another client id than the idle connections have
		c, release = p.Conn(id, delayed.ReadingWaiting(p.opts.ClientID)), func(c *Conn) { c.Close() }
	} else {
		c = p.take(id)
	}
	frame, err := c.Do(ctx, req, nil)
	if err != nil {
		c.Close()
		return nil, err
	}
	resp := req.ResponseKind()
	if _, err := protocol.ReadResponse(frame, resp); err != nil {
		c.Close()
		return nil, fmt.Errorf("response of broker %d: %w", id, err)
	}
	release(c)
	return resp, nil
}

// take returns an idle connection that is still good, or a new one that is not
// connected yet.
func (p *Peers) take(id int32) *Conn {
	address, _ := p.opts.Address(id)
	for {
		p.mu.Lock()
		n := p.node(id)
		if len(n.idle) == 0 {
			p.mu.Unlock()
			return p.Conn(id, p.opts.ClientID)
		}
		c := n.idle[len(n.idle)-1]
		n.idle = n.idle[:len(n.idle)-1]
		p.mu.Unlock()
		// A request on a connection to a broker that has restarted since would fail with an unknown outcome.
		if c.address == address && rpc.Quiet(c.net) {
			return c
		}
		c.Close()
	}
}

// give takes back a connection that may carry another request.
func (p *Peers) give(c *Conn) {
	c.used = time.Now()
	p.mu.Lock()
	closed := p.closed
	if !closed {
		n := p.node(c.id)
		n.idle = append(n.idle, c)
		if len(n.idle) > p.opts.MaxIdle && n.trim == nil {
			n.trim = time.AfterFunc(p.opts.IdleTime, func() { p.trim(n) })
		}
	}
	p.mu.Unlock()
	if closed {
		c.Close()
	}
}

// trim closes the connections beyond MaxIdle that were not used for IdleTime, and comes
// again while there are others.
func (p *Peers) trim(n *node) {
	p.mu.Lock()
	var old []*Conn
	for len(n.idle)-len(old) > p.opts.MaxIdle && time.Since(n.idle[len(old)].used) >= p.opts.IdleTime {
		old = append(old, n.idle[len(old)])
	}
	n.idle = slices.Delete(n.idle, 0, len(old))
	if n.trim = nil; len(n.idle) > p.opts.MaxIdle && !p.closed {
		n.trim = time.AfterFunc(p.opts.IdleTime-time.Since(n.idle[0].used), func() { p.trim(n) })
	}
	p.mu.Unlock()
	for _, c := range old {
		c.Close()
	}
}

// node finds the entry of a broker. The caller holds mu.
func (p *Peers) node(id int32) *node {
	n := p.nodes[id]
	if n == nil {
		n = &node{}
		p.nodes[id] = n
	}
	return n
}

// dial connects to a broker once its backoff is over.
func (p *Peers) dial(ctx context.Context, id int32) (net.Conn, string, error) {
	for {
		address, ok := p.opts.Address(id)
		if !ok {
			return nil, "", fmt.Errorf("%w: broker %d is not known", ErrNotSent, id)
		}
		pause := p.pause(id, address)
		if pause <= 0 {
			return p.attempt(ctx, id, address)
		}
		if backoff.Sleep(ctx, pause) != nil {
			return nil, "", fmt.Errorf("%w: broker %d cannot be connected: %w", ErrNotSent, id, ctx.Err())
		}
	}
}

// pause is how long to wait before the next attempt. An address that was not
// tried yet is tried at once.
func (p *Peers) pause(id int32, address string) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	n := p.node(id)
	if n.address != address {
		n.address, n.failures, n.retryAt = address, 0, time.Time{}
	}
	if n.failures == 0 {
		return 0
	}
	return time.Until(n.retryAt)
}

func (p *Peers) attempt(ctx context.Context, id int32, address string) (net.Conn, string, error) {
	dialing, cancel := context.WithTimeout(ctx, p.opts.ConnectTimeout)
	defer cancel()
	conn, err := p.opts.Dial(dialing, "tcp", address)
	p.mu.Lock()
	defer p.mu.Unlock()
	n := p.node(id)
	if err == nil {
		n.failures = 0
		return conn, address, nil
	}
	if ctx.Err() == nil && n.address == address {
		pause := backoff.Jitter(backoff.Doubled(p.opts.Backoff, p.opts.MaxBackoff, n.failures))
		n.failures++
		n.retryAt = time.Now().Add(pause)
	}
	return nil, "", fmt.Errorf("%w: broker %d: %w", ErrNotSent, id, err)
}

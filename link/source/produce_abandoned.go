package source

import (
	"context"
	"errors"
	"net"
	"slices"
	"time"

	"github.com/gregor-broker/gregor/internal/backoff"
)

// A client that gives up closes its connection, and sends its backlog again. A broker drops that backlog with the connection. The
// source must do the same, so a socket that has only such a backlog is reset.

// resetGrace is how long after its throttle time the source may still append a request of a socket that was reset.
const resetGrace = time.Second

var errAbandoned = errors.New("the producer has disconnected, so the link has dropped its backlog")

func (r *pendingRequest) abandoned() bool { return r.Abandoned != nil && r.Abandoned() }

// watchAbandoned looks between the responses, which a throttled source may not send for minutes.
func (c *produceConn) watchAbandoned(ctx context.Context) error {
	for backoff.Sleep(ctx, recheckEvery) == nil {
		if c.sealIfAbandoned() {
			return errAbandoned
		}
	}
	return context.Cause(ctx)
}

// sealIfAbandoned reports whether the socket has a backlog for which no client waits. The socket then gets no further request.
// A single request is no backlog, because the source reads it in any case.
func (c *produceConn) sealIfAbandoned() bool {
	c.producer.mu.Lock()
	defer c.producer.mu.Unlock()
	if len(c.sent) > 1 && time.Since(c.sent[0].request.queued) >= recheckEvery &&
		!slices.ContainsFunc(c.sent, func(call *produceCall) bool { return !call.request.abandoned() }) {
		c.sealed = true
	}
	return c.sealed
}

// wouldAddToAbandoned reports whether a request's client has gone, and has two requests in the socket already. Kafka too handles two
// requests of a closed connection, until the second response fails.
func (c *produceConn) wouldAddToAbandoned(call *produceCall) bool {
	c.producer.mu.Lock()
	defer c.producer.mu.Unlock()
	n := len(c.sent)
	return n > 1 && c.sent[n-1].route == call.route && c.sent[n-2].route == call.route && call.request.abandoned()
}

// dropAbandoned fails the requests of a sealed socket once the source can append none of them, because a cutover waits for that.
func (c *produceConn) dropAbandoned(ctx context.Context) error {
	c.producer.mu.Lock()
	left := c.mute.left(time.Now())
	c.producer.mu.Unlock()
	if err := backoff.Sleep(ctx, left+resetGrace); err != nil {
		return err
	}
	c.producer.mu.Lock()
	defer c.producer.mu.Unlock()
	c.failSent(errAbandoned)
	c.sealed = false
	c.restartTimeout()
	return nil
}

// discardOnClose makes Close drop the unsent bytes, and lets the peer's next write fail.
func discardOnClose(socket net.Conn) {
	switch s := socket.(type) {
	case *net.TCPConn:
		_ = s.SetLinger(0)
	case interface{ NetConn() net.Conn }:
		discardOnClose(s.NetConn())
	}
}

package broker

import (
	"errors"
	"io"
	"sync/atomic"
	"syscall"

	"github.com/gregor-broker/gregor/internal/neterr"
)

// closer says which side has ended a connection. The first side counts, because the other side then closes too.
// Only a close by the peer can mean that a member of a group has crashed.
type closer struct {
	side atomic.Int32
	// requests counts up to reusedAfter.
	requests atomic.Int32
}

// reusedAfter is the number of requests from which a close means something. Tests of the protocol, including Apache Kafka's, open a
// connection for each request, and their members live on. Client libraries begin with ApiVersions, and keep their connections.
const reusedAfter = 2

const (
	stillOpen int32 = iota
	byBroker
	byPeer
)

// noteRequest belongs to the connection's goroutine.
func (c *closer) noteRequest() {
	if c.requests.Load() < reusedAfter {
		c.requests.Add(1)
	}
}

// noteBroker must be called before another goroutine than the connection's closes the socket, or its sending side.
func (c *closer) noteBroker() { c.side.CompareAndSwap(stillOpen, byBroker) }

// noteEnd takes the reason why the connection serves no further request.
func (c *closer) noteEnd(err error) {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, neterr.Reset) || errors.Is(err, syscall.EPIPE) {
		c.side.CompareAndSwap(stillOpen, byPeer)
	} else {
		c.noteBroker()
	}
}

// closedByPeer is handler.ConnInfo.ClosedByPeer.
func (c *conn) closedByPeer() bool {
	if c.closer.requests.Load() < reusedAfter {
		return false
	}
	hungUp := c.closer.side.Load() == stillOpen && c.HungUp()
	side := c.closer.side.Load() // HungUp also reports a socket that the broker has closed meanwhile
	return side == byPeer || side == stillOpen && hungUp
}

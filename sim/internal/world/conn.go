package world

import (
	"context"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"slices"
	"syscall"
	"time"
)

// conn is one end of a connection. Its buffers have no limit, so a write never waits.
type conn struct {
	owner *Process
	port  int
	peer  *conn
	// inbox is what the peer sent, whether or not it has arrived.
	inbox         []packet
	closed, reset bool
	// forgotten says that the host has lost power since, and knows nothing of the connection.
	forgotten bool
	// tap is nil unless somebody watches what this end writes.
	tap func([]byte)

	readBy, writeBy time.Time
	changed         Signal
	// alarm wakes the reader at the next arrival, or at its deadline.
	alarm *time.Timer
}

// packet is one write. Without data it is the end of the stream.
type packet struct {
	data    []byte
	arrival time.Time
}

func newConn(owner *Process, port int) *conn {
	c := &conn{owner: owner, port: port}
	c.alarm = time.AfterFunc(0, c.changed.Notify)
	owner.Host.network.conns = append(owner.Host.network.conns, c)
	return c
}

func passed(t time.Time) bool { return !t.IsZero() && !time.Now().Before(t) }

// readable tells whether a read can return. If not, it sets the alarm.
func (c *conn) readable() bool {
	next := c.readBy
	if len(c.inbox) > 0 && c.peer.owner.Host.reaches(c.owner.Host) && (next.IsZero() || c.inbox[0].arrival.Before(next)) {
		next = c.inbox[0].arrival
	}
	if c.closed || c.reset || passed(next) {
		return true
	}
	if !next.IsZero() {
		c.alarm.Reset(time.Until(next))
	}
	return false
}

func (c *conn) failure(op string, deadline time.Time) error {
	switch {
	case c.closed:
		return &net.OpError{Op: op, Err: net.ErrClosed}
	case c.reset:
		return &net.OpError{Op: op, Err: syscall.ECONNRESET}
	case passed(deadline):
		return &net.OpError{Op: op, Err: os.ErrDeadlineExceeded}
	}
	return nil
}

func (c *conn) Read(b []byte) (int, error) {
	for c.changed.Await(c.readable); !c.owner.runs(); c.changed.Await(c.readable) {
		c.owner.awaitRunning()
	}
	if err := c.failure("read", c.readBy); err != nil {
		return 0, err
	}
	first := &c.inbox[0]
	if first.data == nil {
		return 0, io.EOF
	}
	n := copy(b, first.data)
	if first.data = first.data[n:]; len(first.data) == 0 {
		c.inbox = slices.Delete(c.inbox, 0, 1)
	}
	return n, nil
}

func (c *conn) Write(b []byte) (int, error) {
	c.owner.awaitRunning()
	if err := c.failure("write", c.writeBy); err != nil || len(b) == 0 {
		return 0, err
	}
	if cut := rand.N(len(b)); cut > 0 && rand.N(32) == 0 { // a connection may end, and a read return, in the middle of a write
		c.send(slices.Clone(b[:cut]))
		c.send(slices.Clone(b[cut:]))
	} else {
		c.send(slices.Clone(b))
	}
	if c.tap != nil {
		c.tap(b)
	}
	return len(b), nil
}

func (c *conn) send(data []byte) {
	host := c.owner.Host
	host.network.record(data)
	if c.peer.forgotten {
		go c.probe()
		return
	}
	c.peer.inbox = append(c.peer.inbox, packet{data, time.Now().Add(host.Latency/4 + UpTo(host.Latency*3/4) + host.network.stall())})
	if c.peer.readable() {
		c.peer.changed.Notify()
	}
}

func (c *conn) Close() error {
	c.owner.awaitRunning()
	c.close()
	return nil
}

func (c *conn) close() {
	if c.closed {
		return
	}
	c.closed = true
	c.alarm.Stop()
	c.changed.Notify()
	c.send(nil)
	n := c.owner.Host.network
	n.conns = slices.DeleteFunc(n.conns, func(other *conn) bool { return other == c })
}

// These are the defaults of Go's TCP keepalive: the idle time before the first probe, and how long nine probes take.
const (
	keepAliveIdle   = 15 * time.Second
	keepAliveProbes = 135 * time.Second
)

// forget ends a connection without a word to the peer. What is under way is lost.
func (c *conn) forget() {
	c.forgotten, c.closed = true, true
	c.alarm.Stop()
	if i := slices.IndexFunc(c.peer.inbox, func(p packet) bool { return !passed(p.arrival) }); i >= 0 {
		c.peer.inbox = c.peer.inbox[:i] // a stream has no holes
	}
	time.AfterFunc(rand.N(keepAliveIdle), c.peer.probe)
}

// probe sends a segment to a peer that has forgotten the connection. That ends with a reset, or when the host gives up.
func (c *conn) probe() {
	ctx, cancel := context.WithTimeout(context.Background(), keepAliveProbes)
	defer cancel()
	if here, there := c.owner.Host, c.peer.owner.Host; here.travel(ctx, there) == nil {
		_ = there.travel(ctx, here) // the connection ends either way
	}
	c.reset = true
	c.changed.Notify()
}

// Stale tells package peer that the other side has ended an idle connection. Of a real one it asks the socket.
func (c *conn) Stale() bool {
	return c.reset || len(c.inbox) > 0 && passed(c.inbox[0].arrival) && c.peer.owner.Host.reaches(c.owner.Host)
}

func (c *conn) LocalAddr() net.Addr  { return &net.TCPAddr{IP: c.owner.Host.IP, Port: c.port} }
func (c *conn) RemoteAddr() net.Addr { return c.peer.LocalAddr() }

func (c *conn) SetDeadline(t time.Time) error {
	c.writeBy = t
	return c.SetReadDeadline(t)
}

func (c *conn) SetReadDeadline(t time.Time) error {
	c.readBy = t
	c.changed.Notify()
	return nil
}

func (c *conn) SetWriteDeadline(t time.Time) error {
	c.writeBy = t
	return nil
}

package memnet

import (
	"io"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"
)

// BufferBytes is how much a connection holds in each direction before a write waits for the reader.
const BufferBytes = 1 << 20

// A write arrives at once, because franz-go holds mutexes during some requests, and the simulated clock stands still while another
// goroutine waits for such a mutex. But requests in a loop would then stop the clock too. So after a burst of writes, a
// connection delivers one write per interval.
const (
	burstWrites   = 100
	writeInterval = time.Millisecond
)

// conn is one end of a connection.
type conn struct {
	host *Host
	at   netip.AddrPort
	peer *conn
	// inbox is what the peer has written and this end has not read, whether or not it has arrived. buffered counts its bytes.
	inbox    []segment
	buffered int
	// pacedUntil is when all writes so far would have arrived without a burst.
	pacedUntil time.Time
	// sentEnd is true after Close or CloseWrite.
	closed, sentEnd bool
	// reset is true after a write has reached a closed peer.
	reset           bool
	reader, writer  waiter
	readBy, writeBy time.Time
}

// segment is one write. A segment without data ends the stream.
type segment struct {
	data    []byte
	arrival time.Time
}

// waiter is a condition variable with a timeout.
type waiter struct{ sync.Cond }

// waitUntil returns after a broadcast, or at a time unless that is zero.
func (w *waiter) waitUntil(t time.Time) {
	if !t.IsZero() {
		defer time.AfterFunc(time.Until(t), func() {
			w.L.Lock()
			defer w.L.Unlock()
			w.Broadcast()
		}).Stop()
	}
	w.Wait()
}

func newConn(h *Host, at netip.AddrPort) *conn {
	c := &conn{host: h, at: at}
	c.reader.L, c.writer.L = &h.network.mu, &h.network.mu
	h.network.conns[c] = struct{}{}
	return c
}

func passed(t time.Time) bool { return !t.IsZero() && !time.Now().Before(t) }

func (c *conn) wake() {
	c.reader.Broadcast()
	c.writer.Broadcast()
}

func (c *conn) hearsPeer() bool { return c.host.network.reaches(c.peer.host.machine, c.host.machine) }

func (c *conn) readable() bool {
	return len(c.inbox) > 0 && passed(c.inbox[0].arrival) && c.hearsPeer()
}

func (c *conn) opError(op string, err error) error {
	return &net.OpError{Op: op, Net: "tcp", Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: err}
}

func (c *conn) Read(p []byte) (int, error) {
	c.host.network.mu.Lock()
	defer c.host.network.mu.Unlock()
	for {
		switch {
		case c.closed:
			return 0, c.opError("read", net.ErrClosed)
		case passed(c.readBy):
			return 0, c.opError("read", os.ErrDeadlineExceeded)
		case len(p) == 0:
			return 0, nil
		case c.readable():
			return c.take(p)
		}
		next := c.readBy
		if len(c.inbox) > 0 && c.hearsPeer() && (next.IsZero() || c.inbox[0].arrival.Before(next)) {
			next = c.inbox[0].arrival
		}
		c.reader.waitUntil(next)
	}
}

// take moves the bytes that have arrived to p.
func (c *conn) take(p []byte) (n int, _ error) {
	if c.inbox[0].data == nil {
		return 0, io.EOF
	}
	for n < len(p) && c.readable() && c.inbox[0].data != nil {
		first := &c.inbox[0]
		copied := copy(p[n:], first.data)
		n += copied
		if first.data = first.data[copied:]; len(first.data) == 0 {
			first.data, c.inbox = nil, c.inbox[1:]
		}
	}
	c.buffered -= n
	c.peer.writer.Broadcast()
	return n, nil
}

func (c *conn) Write(p []byte) (n int, _ error) {
	c.host.network.mu.Lock()
	defer c.host.network.mu.Unlock()
	for {
		room := BufferBytes - c.peer.buffered
		switch {
		case c.closed:
			return n, c.opError("write", net.ErrClosed)
		case passed(c.writeBy):
			return n, c.opError("write", os.ErrDeadlineExceeded)
		case c.sentEnd || c.reset:
			return n, c.opError("write", syscall.EPIPE)
		case n == len(p):
			return n, nil
		case c.peer.closed && c.host.exchanges(c.peer.host.machine):
			// As with TCP, the first write to a closed peer succeeds if it fits into the buffer.
			if c.reset = true; len(p)-n <= room {
				return len(p), nil
			}
		case room > 0:
			part := p[n:min(len(p), n+room)]
			c.send(slices.Clone(part))
			n += len(part)
		default:
			c.writer.waitUntil(c.writeBy)
		}
	}
}

func (c *conn) send(data []byte) {
	if passed(c.pacedUntil) || c.pacedUntil.IsZero() {
		c.pacedUntil = time.Now()
	}
	c.pacedUntil = c.pacedUntil.Add(writeInterval)
	c.peer.inbox = append(c.peer.inbox, segment{data, c.pacedUntil.Add(-burstWrites * writeInterval)})
	c.peer.buffered += len(data)
	c.peer.reader.Broadcast()
}

// CloseWrite ends the stream to the peer, as the method of net.TCPConn does.
func (c *conn) CloseWrite() error {
	c.host.network.mu.Lock()
	defer c.host.network.mu.Unlock()
	c.sendEnd()
	return nil
}

func (c *conn) sendEnd() {
	if !c.sentEnd {
		c.sentEnd = true
		c.send(nil)
	}
}

func (c *conn) Close() error {
	c.host.network.mu.Lock()
	defer c.host.network.mu.Unlock()
	if c.closed {
		return c.opError("close", net.ErrClosed)
	}
	c.close()
	return nil
}

func (c *conn) close() {
	delete(c.host.network.conns, c)
	c.closed = true
	c.sendEnd()
	c.wake()
	c.peer.wake()
}

// Stale tells package peer that the other side has ended an idle connection. For a real connection, peer asks the socket.
func (c *conn) Stale() bool {
	c.host.network.mu.Lock()
	defer c.host.network.mu.Unlock()
	return c.readable()
}

func (c *conn) LocalAddr() net.Addr  { return net.TCPAddrFromAddrPort(c.at) }
func (c *conn) RemoteAddr() net.Addr { return c.peer.LocalAddr() }

func (c *conn) SetDeadline(t time.Time) error      { return c.setDeadlines(t, &c.readBy, &c.writeBy) }
func (c *conn) SetReadDeadline(t time.Time) error  { return c.setDeadlines(t, &c.readBy) }
func (c *conn) SetWriteDeadline(t time.Time) error { return c.setDeadlines(t, &c.writeBy) }

func (c *conn) setDeadlines(t time.Time, deadlines ...*time.Time) error {
	c.host.network.mu.Lock()
	defer c.host.network.mu.Unlock()
	for _, deadline := range deadlines {
		*deadline = t
	}
	c.wake()
	return nil
}

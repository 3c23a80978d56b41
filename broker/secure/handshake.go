package secure

import (
	"context"
	"crypto/tls"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/gregor-broker/gregor/internal/rpc"
	"github.com/gregor-broker/gregor/internal/turns"
)

// Handshakes makes the new connections of one port take turns at computing, so that established connections do not wait for them.
// The zero value is ready for use.
type Handshakes struct {
	// first is for the response to a ClientHello. later is for all further steps of TLS and SASL. In a single queue, each step would
	// wait for all new connections again, and none would finish before the end of a burst.
	first, later turns.Queue
}

// Accept does the server's side of a TLS handshake. config must come from an HTTPS method of this package. The connection is valid
// after an error too, and then returns that error from Read and Write.
func (h *Handshakes) Accept(conn net.Conn, config *tls.Config) (*tls.Conn, error) {
	c := newConn(conn, config)
	return c.Conn, (&handshake{ctx: context.Background(), queues: h}).run(c)
}

// handshake has a turn while crypto/tls computes, and never while it reads or writes. So a slow client delays no other client.
// On a nil handshake, pause and resume do nothing.
type handshake struct {
	ctx    context.Context
	queues *Handshakes
	// limit is the time that the client gets before the first turn, and again after it. With 0, the caller sets the deadline.
	limit time.Duration

	socket   net.Conn
	hasHello bool
	turn     *turns.Turn
}

func (h *handshake) run(c *Conn) error {
	h.socket = c.Below()
	if err := h.setDeadline(); err != nil {
		return err
	}
	c.below.handshake = h
	err := c.Handshake()
	h.pause()
	c.below.handshake = nil
	return err
}

func (h *handshake) setDeadline() error {
	if h.limit == 0 {
		return nil
	}
	if err := h.socket.SetDeadline(time.Now().Add(h.limit)); err != nil {
		return err
	}
	return h.ctx.Err() // the deadline may have replaced that of a shutdown
}

// awaitFirstTurn is a part of each tls.Config.GetConfigForClient, which runs when the ClientHello is complete.
func awaitFirstTurn(hello *tls.ClientHelloInfo) (err error) {
	below, ok := hello.Conn.(*collector)
	if !ok || below.handshake == nil {
		return nil
	}
	h := below.handshake
	h.hasHello = true
	if h.turn, err = h.queues.first.Await(h.ctx, addressOf(h.socket)); err != nil {
		return err
	}
	if rpc.HungUp(h.socket) { // otherwise clients that time out and try again would make the queue ever longer
		return net.ErrClosed
	}
	return h.setDeadline() // the wait was not the client's fault
}

func (h *handshake) pause() {
	if h != nil {
		h.turn.End()
	}
}

// resume waits for the turn in which to process what has arrived, such as the client's certificate.
func (h *handshake) resume() (err error) {
	if h != nil && h.hasHello {
		h.turn, err = h.queues.later.Await(h.ctx, addressOf(h.socket))
	}
	return err
}

// addressOf is the zero address for a connection in memory.
func addressOf(conn net.Conn) netip.Addr {
	if a, ok := conn.RemoteAddr().(*net.TCPAddr); ok {
		return a.AddrPort().Addr().Unmap()
	}
	return netip.Addr{}
}

// arrivals keeps the new connections of nodes apart from those of clients, on a listener that both use. Otherwise a controller that
// has to connect again would wait for all clients, and declare the broker failed. Before a handshake, only the address is known.
type arrivals struct {
	ofClients, ofNodes Handshakes

	mu    sync.Mutex
	nodes map[netip.Addr]bool
}

// mostNodeAddresses bounds the memory in a cluster whose nodes keep changing their addresses.
const mostNodeAddresses = 4096

func (a *arrivals) from(address netip.Addr) *Handshakes {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.nodes[address] {
		return &a.ofNodes
	}
	return &a.ofClients
}

// NoteNode tells the listener that the other end is a node. Further connections from that address do not queue with those of clients.
func (s *Session) NoteNode() {
	a := &s.l.arrivals
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.nodes == nil || len(a.nodes) >= mostNodeAddresses {
		a.nodes = map[netip.Addr]bool{}
	}
	a.nodes[s.address] = true
}

package world

import (
	"context"
	"encoding/binary"
	"hash/crc32"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"syscall"
	"time"
)

// Network connects hosts as TCP does. Each connection keeps its order, and overtakes others. What meets a cut arrives when
// the cut heals, even if its sender has given up by then.
type Network struct {
	// Digest covers every byte that was sent, and when. It tells whether two runs were the same.
	Digest uint32
	// Tap, if set, is called for each new connection. The functions that it returns see each write of the two ends, and must not block.
	Tap func(client, server *Host) (fromClient, fromServer func([]byte))

	// Stalls let single messages take much longer than the latency, as after a lost packet. So messages on different connections
	// overtake each other by whole round trips. Each entry applies to every message.
	Stalls []*Stall

	hosts     []*Host
	listeners []*listener
	conns     []*conn
	healed    Signal
}

// Stall delays one message in OneIn, by up to Most.
type Stall struct {
	OneIn int
	Most  time.Duration
}

func (n *Network) stall() (delay time.Duration) {
	for _, s := range n.Stalls {
		if rand.N(s.OneIn) == 0 {
			delay += rand.N(s.Most)
		}
	}
	return delay
}

// AddHost adds a host with the next address of a range that is kept for documentation.
func (n *Network) AddHost(latency time.Duration) *Host {
	h := &Host{IP: net.IPv4(192, 0, 2, byte(len(n.hosts)+1)), Latency: latency, network: n, cuts: map[*Host]int{}}
	n.hosts = append(n.hosts, h)
	return h
}

// Hosts lists all hosts.
func (n *Network) Hosts() []*Host { return slices.Clone(n.hosts) }

// Cut holds back what some hosts send to others. The other direction stays open.
func (n *Network) Cut(from, to []*Host) (heal func()) {
	count := func(delta int) {
		for _, a := range from {
			for _, b := range to {
				a.cuts[b] += delta
			}
		}
	}
	count(1)
	return func() {
		count(-1)
		n.healed.Notify()
		for _, c := range n.conns {
			c.changed.Notify()
		}
	}
}

func (h *Host) reaches(other *Host) bool { return h == other || h.cuts[other] == 0 }

// travel lasts as long as a message takes to another host.
func (h *Host) travel(ctx context.Context, to *Host) error {
	Sleep(UpTo(h.Latency) + h.network.stall())
	return h.network.healed.awaitWithin(ctx, func() bool { return h.reaches(to) })
}

// ResetConnections breaks the connections of a host. What is under way is lost.
func (h *Host) ResetConnections() {
	for _, c := range h.network.conns {
		if c.owner.Host == h || c.peer.owner.Host == h {
			c.reset = true
			c.changed.Notify()
		}
	}
}

func (n *Network) endSockets(p *Process, end func(*conn)) {
	n.listeners = slices.DeleteFunc(n.listeners, func(l *listener) bool { return l.owner == p })
	for _, c := range slices.Clone(n.conns) {
		if c.owner == p {
			end(c)
		}
	}
	n.conns = slices.DeleteFunc(n.conns, func(c *conn) bool { return c.owner == p })
}

func (n *Network) record(data []byte) {
	n.Digest = crc32.Update(n.Digest, crc32.IEEETable, binary.BigEndian.AppendUint64(nil, uint64(time.Now().UnixNano())))
	n.Digest = crc32.Update(n.Digest, crc32.IEEETable, data)
}

// Listen implements node.Network.
func (p *Process) Listen(_ context.Context, _, address string) (net.Listener, error) {
	p.awaitRunning()
	at, err := netip.ParseAddrPort(address)
	if err != nil {
		return nil, err
	}
	l := &listener{owner: p, at: at}
	p.Host.network.listeners = append(p.Host.network.listeners, l)
	return l, nil
}

// DialContext implements node.Network.
func (p *Process) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	p.awaitRunning()
	l, err := p.handshake(ctx, address)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: network, Err: err}
	}
	near, far := newConn(p, 0), newConn(l.owner, int(l.at.Port()))
	near.peer, far.peer = far, near
	if tap := p.Host.network.Tap; tap != nil {
		near.tap, far.tap = tap(p.Host, l.owner.Host)
	}
	l.backlog = append(l.backlog, far)
	l.changed.Notify()
	return near, nil
}

func (p *Process) handshake(ctx context.Context, address string) (*listener, error) {
	n := p.Host.network
	at, err := netip.ParseAddrPort(address)
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(n.hosts, func(h *Host) bool { return h.IP.Equal(at.Addr().AsSlice()) })
	if i < 0 {
		return nil, syscall.EHOSTUNREACH
	}
	if err := p.Host.travel(ctx, n.hosts[i]); err != nil {
		return nil, err
	}
	if err := n.hosts[i].travel(ctx, p.Host); err != nil {
		return nil, err
	}
	p.awaitRunning()
	if i = slices.IndexFunc(n.listeners, func(l *listener) bool { return l.at == at }); i < 0 {
		return nil, syscall.ECONNREFUSED
	}
	return n.listeners[i], nil
}

type listener struct {
	owner   *Process
	at      netip.AddrPort
	backlog []*conn
	closed  bool
	changed Signal
}

func (l *listener) Accept() (net.Conn, error) {
	l.changed.Await(func() bool { return l.closed || len(l.backlog) > 0 })
	l.owner.awaitRunning()
	if l.closed {
		return nil, net.ErrClosed
	}
	c := l.backlog[0]
	l.backlog = l.backlog[1:]
	return c, nil
}

func (l *listener) Close() error {
	l.owner.awaitRunning()
	n := l.owner.Host.network
	n.listeners = slices.DeleteFunc(n.listeners, func(other *listener) bool { return other == l })
	for _, c := range l.backlog {
		c.close()
	}
	l.closed = true
	l.changed.Notify()
	return nil
}

func (l *listener) Addr() net.Addr { return net.TCPAddrFromAddrPort(l.at) }

package memnet

import (
	"context"
	"net"
	"net/http"
	"net/netip"
	"strconv"
	"sync"
	"syscall"
	"time"
)

// Host is one process on a machine, and implements node.Network. Its Listen also fits node.Options.ListenHTTP, and its
// DialContext fits kgo.Dialer.
type Host struct {
	network *Network
	machine netip.Addr
	closed  bool
}

// Host returns a new process on the machine with an IP address, such as 192.0.2.1. The processes of one machine share its ports and
// its loopback addresses.
func (n *Network) Host(ip string) *Host { return &Host{network: n, machine: netip.MustParseAddr(ip)} }

// IP is the address of the host's machine.
func (h *Host) IP() string { return h.machine.String() }

// Close closes all listeners and connections of the host, as the end of a process does. Later calls of the host fail.
func (h *Host) Close() {
	n := h.network
	n.mu.Lock()
	defer n.mu.Unlock()
	h.closed = true
	for l := range n.listeners {
		if l.host == h {
			l.close()
		}
	}
	for c := range n.conns {
		if c.host == h {
			c.close()
		}
	}
	n.wakeAll()
}

// Reaches reports whether the host and the machine at an IP address can exchange messages now.
func (h *Host) Reaches(ip string) bool {
	h.network.mu.Lock()
	defer h.network.mu.Unlock()
	return !h.closed && h.exchanges(netip.MustParseAddr(ip))
}

// AwaitReach waits until Reaches is true. It fails when ctx ends or the host closes.
func (h *Host) AwaitReach(ctx context.Context, ip string) error {
	h.network.mu.Lock()
	defer h.network.mu.Unlock()
	return h.awaitReach(ctx, netip.MustParseAddr(ip))
}

func (h *Host) exchanges(machine netip.Addr) bool {
	return h.network.reaches(h.machine, machine) && h.network.reaches(machine, h.machine)
}

func (h *Host) awaitReach(ctx context.Context, machine netip.Addr) error {
	for !h.closed && !h.exchanges(machine) {
		if err := h.network.awaitHealed(ctx); err != nil {
			return err
		}
	}
	if h.closed {
		return net.ErrClosed
	}
	return ctx.Err()
}

// resolve knows IP addresses, localhost, and the empty host.
func resolve(address string) (netip.AddrPort, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return netip.AddrPort{}, err
	}
	switch host {
	case "":
		host = "0.0.0.0"
	case "localhost":
		host = "127.0.0.1"
	}
	ip, err := netip.ParseAddr(host)
	if err != nil {
		return netip.AddrPort{}, &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}
	}
	number, err := strconv.ParseUint(port, 10, 16)
	return netip.AddrPortFrom(ip, uint16(number)), err
}

func isLocal(ip netip.Addr) bool { return ip.IsLoopback() || ip.IsUnspecified() }

// Listen binds a TCP address of the host's machine. Port 0 chooses a free port.
func (h *Host) Listen(_ context.Context, network, address string) (net.Listener, error) {
	n := h.network
	n.mu.Lock()
	defer n.mu.Unlock()
	at, err := resolve(address)
	switch {
	case err != nil:
	case h.closed:
		err = net.ErrClosed
	case at.Addr() != h.machine && !isLocal(at.Addr()):
		err = syscall.EADDRNOTAVAIL
	case at.Port() == 0:
		at = n.freePort(h.machine, at.Addr())
	case n.listenerAt(h.machine, at) != nil:
		err = syscall.EADDRINUSE
	}
	if err != nil {
		return nil, &net.OpError{Op: "listen", Net: network, Addr: net.TCPAddrFromAddrPort(at), Err: err}
	}
	l := &listener{host: h, at: at, changed: sync.NewCond(&n.mu)}
	n.listeners[l] = struct{}{}
	return l, nil
}

// freePort counts upwards, so that a port which was closed is not given out again soon.
func (n *Network) freePort(machine, ip netip.Addr) netip.AddrPort {
	const firstEphemeral = 32768
	for {
		n.lastPort = max(n.lastPort+1, firstEphemeral)
		if at := netip.AddrPortFrom(ip, n.lastPort); n.listenerAt(machine, at) == nil {
			return at
		}
	}
}

func (n *Network) listenerAt(machine netip.Addr, at netip.AddrPort) *listener {
	for l := range n.listeners {
		overlaps := l.at.Addr() == at.Addr() || l.at.Addr().IsUnspecified() || at.Addr().IsUnspecified()
		if l.host.machine == machine && l.at.Port() == at.Port() && overlaps {
			return l
		}
	}
	return nil
}

// connectTimeout is how long Linux tries to connect.
const connectTimeout = 127 * time.Second

// DialContext connects to a TCP address. The connection is refused if nothing listens there. Across a cut, the call waits.
func (h *Host) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	to, err := resolve(address)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: network, Err: err}
	}
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	c, err := h.connect(ctx, to)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: network, Addr: net.TCPAddrFromAddrPort(to), Err: err}
	}
	return c, nil
}

func (h *Host) connect(ctx context.Context, to netip.AddrPort) (*conn, error) {
	n := h.network
	n.mu.Lock()
	defer n.mu.Unlock()
	if to.Addr().IsUnspecified() {
		to = netip.AddrPortFrom(netip.MustParseAddr("127.0.0.1"), to.Port())
	}
	machine, from := to.Addr(), h.machine
	if to.Addr().IsLoopback() {
		machine, from = h.machine, to.Addr()
	}
	if err := h.awaitReach(ctx, machine); err != nil {
		return nil, err
	}
	l := n.listenerAt(machine, to)
	if l == nil {
		return nil, syscall.ECONNREFUSED
	}
	near, far := newConn(h, n.freePort(h.machine, from)), newConn(l.host, to)
	near.peer, far.peer = far, near
	l.backlog = append(l.backlog, far)
	l.changed.Broadcast()
	return near, nil
}

// HTTPClient returns a client on this host. It keeps no idle connections, whose goroutines would outlive a bubble.
func (h *Host) HTTPClient() *http.Client {
	return &http.Client{Transport: &http.Transport{DialContext: h.DialContext, DisableKeepAlives: true}}
}

type listener struct {
	host    *Host
	at      netip.AddrPort
	backlog []*conn
	closed  bool
	changed *sync.Cond
}

func (l *listener) Addr() net.Addr { return net.TCPAddrFromAddrPort(l.at) }

func (l *listener) Accept() (net.Conn, error) {
	l.host.network.mu.Lock()
	defer l.host.network.mu.Unlock()
	for !l.closed && len(l.backlog) == 0 {
		l.changed.Wait()
	}
	if l.closed {
		return nil, &net.OpError{Op: "accept", Net: "tcp", Addr: l.Addr(), Err: net.ErrClosed}
	}
	c := l.backlog[0]
	l.backlog = l.backlog[1:]
	return c, nil
}

func (l *listener) Close() error {
	l.host.network.mu.Lock()
	defer l.host.network.mu.Unlock()
	if l.closed {
		return &net.OpError{Op: "close", Net: "tcp", Addr: l.Addr(), Err: net.ErrClosed}
	}
	l.close()
	return nil
}

func (l *listener) close() {
	delete(l.host.network.listeners, l)
	for _, c := range l.backlog {
		c.close()
	}
	l.closed, l.backlog = true, nil
	l.changed.Broadcast()
}

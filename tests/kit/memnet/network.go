// Package memnet is a TCP network in memory, for tests under testing/synctest. Every wait blocks durably, so the simulated clock
// advances while a connection is idle. Create the network inside the bubble.
//
// One mutex guards a whole network, and there are no goroutines.
package memnet

import (
	"context"
	"net/netip"
	"sync"
)

// Network connects hosts. Data that meets a cut is delivered when the cut heals, as TCP retransmits it.
type Network struct {
	mu sync.Mutex
	// healed is closed and replaced when a cut ends or a host closes.
	healed    chan struct{}
	cuts      map[link]int
	unplugged map[netip.Addr]int
	listeners map[*listener]struct{}
	conns     map[*conn]struct{}
	lastPort  uint16
}

type link struct{ from, to netip.Addr }

// New returns an empty network.
func New() *Network {
	return &Network{
		healed: make(chan struct{}), cuts: map[link]int{}, unplugged: map[netip.Addr]int{},
		listeners: map[*listener]struct{}{}, conns: map[*conn]struct{}{},
	}
}

// Cut holds back what the machine at one IP address sends to another. The other direction stays open.
func (n *Network) Cut(from, to string) (heal func()) {
	l := link{netip.MustParseAddr(from), netip.MustParseAddr(to)}
	return n.fault(func(delta int) { n.cuts[l] += delta })
}

// Unplug holds back everything between the machine at an IP address and all other machines.
func (n *Network) Unplug(ip string) (heal func()) {
	machine := netip.MustParseAddr(ip)
	return n.fault(func(delta int) { n.unplugged[machine] += delta })
}

// fault counts a fault until its heal is called, so that faults may overlap.
func (n *Network) fault(count func(delta int)) (heal func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	count(1)
	return sync.OnceFunc(func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		count(-1)
		n.wakeAll()
	})
}

func (n *Network) wakeAll() {
	close(n.healed)
	n.healed = make(chan struct{})
	for c := range n.conns {
		c.wake()
	}
}

func (n *Network) reaches(from, to netip.Addr) bool {
	return from == to || n.cuts[link{from, to}]+n.unplugged[from]+n.unplugged[to] == 0
}

// awaitHealed waits for the next change of the network. The caller holds the mutex, which is released meanwhile.
func (n *Network) awaitHealed(ctx context.Context) error {
	healed := n.healed
	n.mu.Unlock()
	defer n.mu.Lock()
	select {
	case <-healed:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

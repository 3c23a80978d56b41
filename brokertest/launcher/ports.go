package launcher

import (
	"context"
	"errors"
	"io"
	"net"
	"strconv"
	"time"

	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/internal/keptport"
	"github.com/gregor-broker/gregor/internal/neterr"
)

// Ports is the network of one broker. It replaces the port 0 with a port that is still free when the stopped broker starts again.
// Only the goroutine that starts the broker may bind ports.
type Ports struct {
	net.Dialer
	// reserved has the sockets that Reserve has bound, and that the broker has not taken yet.
	reserved map[string]net.Listener
	// chosen has the addresses that replaced those with the port 0. Each start asks for them in the same order, and has taken
	// the first few.
	chosen []string
	taken  int
	claims []io.Closer
}

// Listen binds a TCP address for the node.
func (p *Ports) Listen(ctx context.Context, _, address string) (net.Listener, error) {
	host, port, _ := net.SplitHostPort(address)
	if port != "0" {
		return p.listen(ctx, address)
	}
	p.taken++
	if p.taken <= len(p.chosen) {
		return p.listen(ctx, p.chosen[p.taken-1])
	}
	l, err := p.listenOnKeptPort(ctx, host)
	if err == nil {
		p.chosen = append(p.chosen, net.JoinHostPort(host, portOf(l)))
	}
	return l, err
}

func (p *Ports) listen(ctx context.Context, address string) (net.Listener, error) {
	if l, ok := p.reserved[address]; ok {
		delete(p.reserved, address)
		return l, nil
	}
	return listenOnceFree(ctx, "tcp", address)
}

func (p *Ports) listenOnKeptPort(ctx context.Context, host string) (net.Listener, error) {
	l, claim, err := keptport.Listen(ctx, host)
	if err != nil { // In a sandbox without UDP, a port of the system's choice is better than none.
		return new(net.ListenConfig).Listen(ctx, "tcp", net.JoinHostPort(host, "0"))
	}
	p.claims = append(p.claims, claim)
	return l, nil
}

func portOf(l net.Listener) string { return strconv.Itoa(l.Addr().(*net.TCPAddr).Port) }

// portWait is how long a broker waits for a port that is in use.
const portWait = 2 * time.Second

// listenOnceFree waits for the port, because a program that the test starts holds a stopped broker's listeners from its fork until its exec.
func listenOnceFree(ctx context.Context, network, address string) (net.Listener, error) {
	waiting, cancel := context.WithTimeout(ctx, portWait)
	defer cancel()
	pause := backoff.Backoff{First: time.Millisecond, Longest: 50 * time.Millisecond}
	for {
		l, err := new(net.ListenConfig).Listen(ctx, network, address)
		if !errors.Is(err, neterr.InUse) || pause.Wait(waiting) != nil {
			return l, err
		}
	}
}

// endStart closes the sockets that the broker has not taken, and prepares for its next start.
func (p *Ports) endStart() {
	for _, l := range p.reserved {
		_ = l.Close()
	}
	p.reserved, p.taken = nil, 0
}

func (p *Ports) release() (err error) {
	p.endStart()
	for _, claim := range p.claims {
		err = errors.Join(err, claim.Close())
	}
	p.claims = nil
	return err
}

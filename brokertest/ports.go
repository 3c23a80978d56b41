package brokertest

import (
	"context"
	"errors"
	"io"
	"net"
	"sync"

	"github.com/gregor-broker/gregor/internal/keptport"
)

// ports is the network of a cluster. It replaces the port 0 with a port that is still free when a stopped broker starts again.
type ports struct {
	net.Dialer
	mu     sync.Mutex
	claims []io.Closer
}

func (p *ports) Listen(ctx context.Context, network, address string) (net.Listener, error) {
	if host, port, _ := net.SplitHostPort(address); port == "0" {
		// Where that fails, as in a sandbox without UDP, a port of the system's choice is better than none.
		if l, claim, err := keptport.Listen(ctx, host); err == nil {
			p.mu.Lock()
			defer p.mu.Unlock()
			p.claims = append(p.claims, claim)
			return l, nil
		}
	}
	return new(net.ListenConfig).Listen(ctx, network, address)
}

func (p *ports) release() (err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, claim := range p.claims {
		err = errors.Join(err, claim.Close())
	}
	p.claims = nil
	return err
}

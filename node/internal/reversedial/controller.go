package reversedial

import (
	"context"
	"fmt"
	"maps"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/gregor-broker/gregor/broker/secure"
	"github.com/gregor-broker/gregor/internal/rpc"
	"github.com/gregor-broker/gregor/metadata"
)

// Controller has the spare connections at a controller. Each spare belongs to the goroutine that has accepted it, until it is taken.
type Controller struct {
	// Brokers returns the registered brokers.
	Brokers func() []*metadata.Broker
	// Direct and DirectProbe are Dial and Probe for an ordinary address.
	Direct, DirectProbe DialFunc

	mu sync.Mutex
	// spares has an unbuffered channel for each process, by its incarnation.
	spares map[string]chan net.Conn
}

// Address stands for the connections that a process offers. Only Probe uses hostPort, which is the broker's inter-broker listener.
func Address(process metadata.ID, hostPort string) string {
	return metadata.FormatID(process) + "@" + hostPort
}

// sparesOf forgets the processes that are no longer registered whenever a new process appears.
func (c *Controller) sparesOf(process string) chan net.Conn {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.spares == nil {
		c.spares = map[string]chan net.Conn{}
	}
	if c.spares[process] == nil {
		registered := map[string]bool{}
		for _, b := range c.Brokers() {
			registered[metadata.FormatID(b.Incarnation)] = true
		}
		maps.DeleteFunc(c.spares, func(other string, _ chan net.Conn) bool { return !registered[other] })
		c.spares[process] = make(chan net.Conn)
	}
	return c.spares[process]
}

// IsOffer reports whether an Envelope request with this client id offers its connection.
func (*Controller) IsOffer(clientID string) bool { return strings.HasPrefix(clientID, offerPrefix) }

// Keep holds the connection of an authorized offer. Unless the connection was taken, the caller must close it.
func (c *Controller) Keep(ctx context.Context, clientID string, conn *secure.Admitted) (wasTaken bool) {
	for ctx.Err() == nil && send(offered{conn}, spare) {
		select {
		case c.sparesOf(strings.TrimPrefix(clientID, offerPrefix)) <- offered{conn}:
			return true
		case <-time.After(spareInterval):
		case <-ctx.Done():
		}
	}
	return false
}

// Dial waits for a spare connection if the address is an Address.
func (c *Controller) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	process, _, reversed := strings.Cut(address, "@")
	if !reversed {
		return c.Direct(ctx, network, address)
	}
	for {
		select {
		case conn := <-c.sparesOf(process):
			if take(conn) {
				return conn, nil
			}
		case <-ctx.Done():
			return nil, &net.OpError{Op: "dial", Err: fmt.Errorf("the broker has not connected to this controller's listener: %w", ctx.Err())}
		}
	}
}

// briefWait is how long DialBriefly waits for a spare connection.
const briefWait = 100 * time.Millisecond

// DialBriefly is Dial for a caller that looks for dead processes. Waiting for a spare does not end when the broker dies, so that caller
// has to Probe again soon.
func (c *Controller) DialBriefly(ctx context.Context, network, address string) (net.Conn, error) {
	if strings.Contains(address, "@") {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, briefWait)
		defer cancel()
	}
	return c.Dial(ctx, network, address)
}

// Probe opens a connection without TLS or a login, to see whether a process is there. A spare connection proves that too, and comes
// first, because a firewall may reject a controller's connections to a running broker.
func (c *Controller) Probe(ctx context.Context, network, address string) (net.Conn, error) {
	process, hostPort, reversed := strings.Cut(address, "@")
	if !reversed {
		return c.DirectProbe(ctx, network, address)
	}
	select {
	case conn := <-c.sparesOf(process):
		if take(conn) {
			return conn, nil
		}
	default:
	}
	return c.DirectProbe(ctx, network, hostPort)
}

// take tells the broker to expect requests, or closes a connection that has ended.
func take(conn net.Conn) bool {
	ok := send(conn, taken)
	if !ok {
		_ = conn.Close()
	}
	return ok
}

func send(conn net.Conn, word byte) bool {
	if isStale(conn) || !rpc.Quiet(conn) || conn.SetWriteDeadline(time.Now().Add(silenceLimit)) != nil {
		return false
	}
	_, err := conn.Write([]byte{word})
	return err == nil && conn.SetWriteDeadline(time.Time{}) == nil
}

// offered is a connection from a broker.
type offered struct{ *secure.Admitted }

// Stale lets package peer replace a connection whose login has expired.
func (o offered) Stale() bool { return o.Expired() || isStale(o.Conn) }

func isStale(conn net.Conn) bool {
	s, ok := conn.(interface{ Stale() bool })
	return ok && s.Stale()
}

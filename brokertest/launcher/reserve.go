package launcher

import (
	"context"
	"net"
	"strconv"

	"github.com/gregor-broker/gregor/internal/defaultport"
)

// Port is a port to reserve. The number 0 stands for any free port.
type Port struct {
	Number int
	// Required means that the user named the port, so that no other port may replace it.
	Required bool
}

// bindAttempts bounds the search for a port that is free on both loopback addresses.
const bindAttempts = 20

// Reserve binds a port, or a free one in place of a default port that is in use. It returns the bound addresses, for the
// broker's settings. The broker gets the same sockets, so no other process can take the port in between.
func (p *Ports) Reserve(ctx context.Context, host string, port Port) (addresses []string, err error) {
	for range bindAttempts {
		if addresses, err = p.reserveOnce(ctx, host, port); err == nil || port.Required && port.Number != 0 {
			break
		}
		port.Number = 0
	}
	return addresses, err
}

// reserveOnce binds both loopback addresses for localhost, because some clients try only one of them.
func (p *Ports) reserveOnce(ctx context.Context, host string, port Port) ([]string, error) {
	listen := new(net.ListenConfig).Listen
	if port.Number != 0 && !port.Required {
		listen = defaultport.Guard(listen)
	}
	both := host == "localhost"
	if both {
		host = "127.0.0.1"
	}
	var first net.Listener
	var err error
	if port.Number == 0 {
		first, err = p.listenOnKeptPort(ctx, host)
	} else {
		first, err = listen(ctx, "tcp", net.JoinHostPort(host, strconv.Itoa(port.Number)))
	}
	if err != nil {
		return nil, err
	}
	bound := portOf(first)
	addresses := []string{net.JoinHostPort(host, bound)}
	if p.reserved == nil {
		p.reserved = map[string]net.Listener{}
	}
	if both {
		address := net.JoinHostPort("::1", bound)
		if second, err := listen(ctx, "tcp", address); err == nil {
			addresses, p.reserved[address] = append(addresses, address), second
		} else if hasIPv6(ctx) {
			_ = first.Close()
			return nil, err
		}
	}
	p.reserved[addresses[0]] = first
	return addresses, nil
}

func hasIPv6(ctx context.Context) bool {
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", "[::1]:0")
	return err == nil && l.Close() == nil
}

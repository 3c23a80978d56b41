package defaultport

import (
	"context"
	"errors"
	"net"
	"strconv"

	"github.com/gregor-broker/gregor/internal/neterr"
)

// BindAll binds an address. For localhost it binds both loopback addresses, because some clients try only one of them.
func BindAll(ctx context.Context, listen Listen, address string) ([]net.Listener, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil || host != "localhost" {
		l, err := listen(ctx, "tcp", address)
		if err != nil {
			return nil, err
		}
		return []net.Listener{l}, nil
	}
	four, err := listen(ctx, "tcp", net.JoinHostPort("127.0.0.1", port))
	if err != nil {
		return nil, err
	}
	all := []net.Listener{four}
	if tcp, ok := four.Addr().(*net.TCPAddr); ok {
		port = strconv.Itoa(tcp.Port)
	}
	six, err := listen(ctx, "tcp", net.JoinHostPort("::1", port))
	if errors.Is(err, neterr.InUse) {
		_ = four.Close()
		return nil, err
	}
	if err == nil { // else the machine has no such address
		all = append(all, six)
	}
	return all, nil
}

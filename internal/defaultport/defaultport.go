// Package defaultport binds ports that the user has not chosen, without taking connections away from another program.
//
// Linux rejects a bind to 127.0.0.1:9092 while another program listens on *:9092. macOS and Windows allow that bind, and give the new
// listener the local connections. On those systems, this package first connects to the port, to find out whether a program listens there.
package defaultport

import (
	"context"
	"net"
	"os"
	"runtime"
	"time"

	"github.com/gregor-broker/gregor/internal/neterr"
)

// Listen binds an address, as net.ListenConfig.Listen does.
type Listen = func(ctx context.Context, network, address string) (net.Listener, error)

// probeTimeout matters only behind a firewall that drops local packets, because a closed port refuses the connection at once.
const probeTimeout = 250 * time.Millisecond

// Guard makes listen fail with neterr.InUse if another program accepts connections at the address.
func Guard(listen Listen) Listen { return guardOn(runtime.GOOS, listen) }

func guardOn(system string, listen Listen) Listen {
	if system == "linux" {
		return listen
	}
	return func(ctx context.Context, network, address string) (net.Listener, error) {
		dialer := net.Dialer{Timeout: probeTimeout}
		for _, local := range reachedAt(address) {
			conn, err := dialer.DialContext(ctx, network, local)
			if err != nil {
				continue
			}
			_ = conn.Close()
			return nil, &net.OpError{Op: "listen", Net: network, Addr: conn.RemoteAddr(), Err: os.NewSyscallError("bind", neterr.InUse)}
		}
		return listen(ctx, network, address)
	}
}

// reachedAt returns the addresses at which clients on this machine would reach a listener.
func reachedAt(address string) []string {
	host, port, err := net.SplitHostPort(address)
	switch {
	case err != nil, port == "0":
		return nil
	case host == "", net.ParseIP(host).IsUnspecified():
		return []string{net.JoinHostPort("127.0.0.1", port), net.JoinHostPort("::1", port)}
	}
	return []string{address}
}

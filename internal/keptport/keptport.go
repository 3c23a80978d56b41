// Package keptport gives test brokers ports that they can close and bind again. A port that the system chooses is not safe for that,
// because any other listener or outgoing connection may get it while the broker is stopped.
package keptport

import (
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"strconv"
)

// Listen listens on a port from a range that systems do not give out by themselves. claim is a UDP socket with the same number.
// Until it is closed, no other call of Listen, in any process, chooses that port.
func Listen(ctx context.Context, host string) (_ net.Listener, claim io.Closer, failed error) {
	const first, count, attempts = 20_000, 12_000, 100
	var system net.ListenConfig
	for range attempts {
		address := net.JoinHostPort(host, strconv.Itoa(first+rand.IntN(count)))
		claim, err := system.ListenPacket(ctx, "udp", address)
		if err != nil {
			failed = err
			continue
		}
		l, err := system.Listen(ctx, "tcp", address)
		if err == nil {
			return l, claim, nil
		}
		failed = errors.Join(err, claim.Close())
	}
	return nil, nil, errors.Join(errors.New("no port is free"), failed)
}

package testutil

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
	"testing"
)

// claims holds a UDP socket for each port that ListenKept gave out, until the process ends. The
// socket keeps other tests, in any process, from choosing the number while the TCP port is closed.
var claims sync.Map

// ListenKept listens on a port of this machine that can be closed and bound again. Systems do not give
// out ports of this range by themselves, so no other test gets it meanwhile, as those that ask for
// any port would.
func ListenKept() (net.Listener, error) {
	const first, count, attempts = 20_000, 12_000, 100
	var failed error
	for range attempts {
		address := fmt.Sprint("127.0.0.1:", first+rand.IntN(count))
		claim, err := net.ListenPacket("udp", address)
		if err != nil {
			failed = err
			continue
		}
		l, err := net.Listen("tcp", address)
		if err == nil {
			claims.Store(address, claim)
			return l, nil
		}
		failed = errors.Join(err, claim.Close())
	}
	return nil, errors.Join(errors.New("no port is free"), failed)
}

// ClosedPort returns an address at which nothing listens, and which no other test gets.
func ClosedPort(t testing.TB) string {
	t.Helper()
	l, err := ListenKept()
	if err != nil {
		t.Fatal(err)
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	return l.Addr().String()
}

package testutil

import (
	"context"
	"net"
	"sync"
	"testing"

	"github.com/gregor-broker/gregor/internal/keptport"
)

// claims holds a UDP socket for each port that ListenKept gave out, until the process ends. The
// socket keeps other tests, in any process, from choosing the number while the TCP port is closed.
var claims sync.Map

// ListenKept listens on a port of this machine that can be closed and bound again. Systems do not give
// out ports of this range by themselves, so no other test gets it meanwhile, as those that ask for
// any port would.
func ListenKept() (net.Listener, error) {
	l, claim, err := keptport.Listen(context.Background(), "127.0.0.1")
	if err == nil {
		claims.Store(l.Addr().String(), claim)
	}
	return l, err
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

package adminhttp

import (
	"net"
	"testing"

	"github.com/rs/zerolog"
)

func TestBindLocalhost(t *testing.T) {
	t.Parallel()
	held, err := net.Listen("tcp", "127.0.0.1:0") //nolint:noctx // loopback: there is nothing to wait for
	if err != nil {
		t.Fatal(err)
	}
	defer held.Close()
	_, port, _ := net.SplitHostPort(held.Addr().String())
	if _, err := BindRegistry(t.Context(), new(net.ListenConfig).Listen, "localhost:"+port, true, zerolog.Nop()); err == nil {
		t.Error("bound a port that was asked for and is in use")
	}
	all, err := BindRegistry(t.Context(), new(net.ListenConfig).Listen, "localhost:"+port, false, zerolog.Nop())
	if err != nil {
		t.Fatal(err)
	}
	for _, l := range all {
		if _, p, _ := net.SplitHostPort(l.Addr().String()); p == port || !Loopback(l.Addr().String()) {
			t.Errorf("bound %v", l.Addr())
		}
		_ = l.Close()
	}
}

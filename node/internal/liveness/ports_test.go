package liveness

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/controller"
	"github.com/gregor-broker/gregor/metadata/memstore"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// TestDyingProcess: a process whose connection ended while its port was still open
// for a moment is as dead as any other, and nobody waits for it as for one that
// was never reached.
func TestDyingProcess(t *testing.T) {
	l, err := testutil.ListenKept()
	if err != nil {
		t.Fatal(err)
	}
	c, err := controller.New(controller.Options{Store: memstore.New(), NodeID: 1})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var slept []time.Duration
	s := &PortWatch{
		Probe:      (&net.Dialer{}).DialContext,
		Controller: c, NodeID: 1, Dial: (&net.Dialer{}).DialContext, Log: zerolog.Nop(), declared: map[metadata.ID]bool{},
		sleep: func(_ context.Context, d time.Duration) error {
			slept = append(slept, d)
			return nil
		},
		Gone: func(context.Context, int32) { cancel() },
	}
	watched := make(chan struct{})
	go func() {
		defer close(watched)
		s.watch(ctx, process{id: 2, incarnation: metadata.ID{1}, address: l.Addr().String()})
	}()
	for range 2 { // the connection that is held, and the look whether the port is open
		conn, err := l.Accept()
		if err != nil {
			t.Fatal(err)
		}
		if err := conn.Close(); err != nil {
			t.Fatal(err)
		}
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	<-watched
	if !s.isDeclared(metadata.ID{1}) {
		t.Error("not declared dead")
	}
	for _, d := range slept {
		if d == unreachedPause {
			t.Errorf("slept %v", slept)
			break
		}
	}
}

func TestHasClosedConnections(t *testing.T) {
	// Each case is what the process does with its connections, one after the other. Later connections get no response.
	respond := func(conn net.Conn) { _, _ = conn.Write([]byte("versions")) }
	respondAndClose := func(conn net.Conn) {
		respond(conn)
		_ = conn.Close()
	}
	for name, tc := range map[string]struct {
		connections []func(net.Conn)
		want        bool
	}{
		"falls silent":                     {[]func(net.Conn){respond}, false},
		"never responds":                   {nil, false},
		"rejects the connection":           {[]func(net.Conn){func(conn net.Conn) { _ = conn.Close() }}, false},
		"ends, and its address is silent":  {[]func(net.Conn){respondAndClose}, true},
		"closes an idle connection before": {[]func(net.Conn){respondAndClose, respond}, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				left := tc.connections
				ports := &PortWatch{sleep: backoff.Sleep, Dial: func(context.Context, string, string) (net.Conn, error) {
					here, there := net.Pipe()
					serve := func(net.Conn) {}
					if len(left) > 0 {
						serve, left = left[0], left[1:]
					}
					go func() {
						_, _ = there.Read(make([]byte, 100))
						serve(there)
					}()
					return here, nil
				}}
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				ports.observe(ctx, process{id: 2, incarnation: metadata.ID{1}})
				if got := ports.HasClosedConnections(2, metadata.ID{1}); got != tc.want {
					t.Errorf("got %v", got)
				}
				if ports.HasClosedConnections(2, metadata.ID{2}) {
					t.Error("the broker's next process counts as closed")
				}
			})
		})
	}
}

package secure

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/netip"
	"os"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/internal/certify"
	"github.com/gregor-broker/gregor/internal/rpc"
	"github.com/gregor-broker/gregor/internal/turns"
)

func listenerWithTLS(t *testing.T) *Listener {
	return must(NewListener(storesOf(t, issue(must(certify.New()), asUsual, "broker"), nil), "X", "SSL", Options{}))
}

// occupy takes all turns, which end after turns.Longest.
func occupy(t *testing.T, q *turns.Queue) {
	for range turns.AtOnce() {
		must(q.Await(t.Context(), netip.Addr{}))
	}
}

// connect returns the server's end of a connection whose client does a handshake.
func connect(t *testing.T) net.Conn {
	client, server := net.Pipe()
	t.Cleanup(func() { client.Close() })
	go tls.Client(client, &tls.Config{InsecureSkipVerify: true}).Read(make([]byte, 1))
	return server
}

// deafConn is a client that sends its ClientHello and reads nothing.
type deafConn struct{ net.Conn }

func (deafConn) Read([]byte) (int, error) { return 0, net.ErrClosed }

func sendHello(conn net.Conn) {
	_ = tls.Client(deafConn{conn}, &tls.Config{InsecureSkipVerify: true}).Handshake()
}

func TestWhatAHandshakeWaitsFor(t *testing.T) {
	for name, c := range map[string]struct {
		before func(*testing.T, *Listener)
		waits  bool
	}{
		"other ClientHellos": {func(t *testing.T, l *Listener) { occupy(t, &l.arrivals.ofClients.first) }, true},
		"other later steps":  {func(t *testing.T, l *Listener) { occupy(t, &l.arrivals.ofClients.later) }, true},
		"another listener":   {func(t *testing.T, _ *Listener) { occupy(t, &listenerWithTLS(t).arrivals.ofClients.first) }, false},
		"clients, if it is a node's": {func(t *testing.T, l *Listener) {
			occupy(t, &l.arrivals.ofClients.first)
			earlier, _ := l.Begin(connect(t), nil)
			earlier.NoteNode()
		}, false},
		"slow clients": {func(t *testing.T, l *Listener) {
			for range turns.AtOnce() {
				client, server := net.Pipe()
				t.Cleanup(func() { client.Close() })
				s, conn := l.Begin(server, nil)
				go s.Open(conn)
				sendHello(client)
			}
			synctest.Wait()
		}, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			l, began := listenerWithTLS(t), time.Now()
			c.before(t, l)
			s, conn := l.Begin(connect(t), nil)
			if err := s.Open(conn); err != nil || (time.Since(began) > 0) != c.waits {
				t.Errorf("%s: %v after %v", name, err, time.Since(began))
			}
		})
	}
}

func TestHandshakesOfHTTPSTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := listenerWithTLS(t)
		for _, port := range []SharedPort{{l}, {l, l}} {
			h, began := new(Handshakes), time.Now()
			occupy(t, &h.first)
			if _, err := h.Accept(connect(t), port.HTTPS()); err != nil || time.Since(began) != turns.Longest {
				t.Errorf("%v after %v", err, time.Since(began))
			}
		}
	})
}

func TestShutdownEndsTheWaitForATurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := listenerWithTLS(t)
		occupy(t, &l.arrivals.ofClients.first)
		ctx, cancel := context.WithTimeout(t.Context(), turns.Longest/2)
		defer cancel()
		s, conn := l.Begin(connect(t), nil)
		if err := s.OpenWithin(ctx, conn, HandshakeTime); !errors.Is(err, context.DeadlineExceeded) || l.failed.Load() != 0 {
			t.Error(err)
		}
	})
}

func TestOnlyTheClientsTimeIsLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := listenerWithTLS(t)
		occupy(t, &l.arrivals.ofClients.first)
		s, conn := l.Begin(connect(t), nil)
		if err := s.OpenWithin(t.Context(), conn, turns.Longest/2); err != nil {
			t.Errorf("after a long wait for a turn: %v", err)
		}
		_, silent := net.Pipe()
		s, conn = l.Begin(silent, nil)
		if err := s.OpenWithin(t.Context(), conn, HandshakeTime); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("a silent client: %v", err)
		}
	})
}

func TestLoginsTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &Session{l: new(Listener), mechanism: new(mechanism), server: auth.NewPlainServer(auth.PlainUsers{"alice": "secret"})}
		occupy(t, &s.l.arrivals.ofClients.later)
		began := time.Now()
		if _, err := s.step([]byte("\x00alice\x00secret"), began); err != nil || time.Since(began) != turns.Longest {
			t.Errorf("%v after %v", err, time.Since(began))
		}
	})
}

func TestClientThatHasHungUpCostsNoHandshake(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux reports a hang-up without a read")
	}
	l, port := listenerWithTLS(t), must(net.Listen("tcp", "127.0.0.1:0"))
	defer port.Close()
	client := must(net.Dial("tcp", port.Addr().String()))
	server := must(port.Accept())
	defer server.Close()
	sendHello(client)
	client.Close()
	for !rpc.HungUp(server) {
		runtime.Gosched()
	}
	s, conn := l.Begin(server, nil)
	if err := s.Open(conn); !errors.Is(err, net.ErrClosed) || l.failed.Load() != 0 {
		t.Errorf("%v, with %d failed authentications", err, l.failed.Load())
	}
}

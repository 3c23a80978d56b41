package webaccess

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/gregor-broker/gregor/broker/secure"
)

// Serve serves HTTP on a listener until the server is shut down, and HTTPS on the same port
// if the gate has a certificate. In that case clear decides, by remote address, which clients
// may connect without TLS; nil allows all clients. Other clients are told that the port uses
// HTTPS. Serve sets the server's ConnContext and wraps its Handler.
func (g *Gate) Serve(s *http.Server, l net.Listener, clear func(remote net.Addr) bool) error {
	config := g.https.HTTPS()
	if config == nil {
		return s.Serve(l)
	}
	s.ConnContext = func(ctx context.Context, c net.Conn) context.Context { return context.WithValue(ctx, connKey{}, c) }
	next := s.Handler
	s.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if c, ok := r.Context().Value(connKey{}).(*conn); ok {
			if secured := c.tls.Load(); secured != nil {
				state := secured.ConnectionState()
				r.TLS = &state
			}
		}
		next.ServeHTTP(w, r)
	})
	return s.Serve(&listener{Listener: l, config: config, clear: clear})
}

// ServesHTTPS reports whether the gate has a certificate.
func (g *Gate) ServesHTTPS() bool { return g.https != nil }

type connKey struct{}

type listener struct {
	net.Listener
	config     *tls.Config
	clear      func(net.Addr) bool
	handshakes secure.Handshakes
}

func (l *listener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &conn{Conn: c, l: l}, nil
}

// conn is a connection that shows by its first byte whether it has TLS. The server's
// deadlines hold for that and the handshake, too.
//
// The goroutine that reads first does so before any other uses the connection, but for
// Close.
type conn struct {
	net.Conn
	l     *listener
	begun bool
	// first is what was read to look at it.
	first []byte
	tls   atomic.Pointer[tls.Conn]
}

// handshakeByte is how connections with TLS begin, and none of HTTP does.
const handshakeByte = 0x16

var errClear = errors.New("HTTP where only HTTPS is served")

func (c *conn) Read(p []byte) (int, error) {
	if !c.begun {
		if err := c.begin(); err != nil {
			return 0, err
		}
	}
	if secured := c.tls.Load(); secured != nil {
		return secured.Read(p)
	}
	return c.readClear(p)
}

func (c *conn) begin() error {
	var first [1]byte
	if _, err := io.ReadFull(c.Conn, first[:]); err != nil {
		return err
	}
	c.begun, c.first = true, first[:]
	switch {
	case first[0] == handshakeByte:
		secured, err := c.l.handshakes.Accept(below{c}, c.l.config)
		c.tls.Store(secured)
		return err
	case c.l.clear != nil && !c.l.clear(c.RemoteAddr()):
		c.rejectPlainHTTP()
		return errClear
	}
	return nil
}

// rejectPlainHTTP tells a client to use HTTPS. It then keeps reading for a moment, because closing a connection with unread
// bytes would discard the response.
func (c *conn) rejectPlainHTTP() {
	_, _ = io.WriteString(c.Conn, "HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain\r\nConnection: close\r\n\r\nThis port speaks HTTPS: the address begins with https://\n")
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok && half.CloseWrite() == nil {
		_ = c.SetReadDeadline(time.Now().Add(drainTimeout))
		_, _ = io.CopyN(io.Discard, c.Conn, drainBytes)
	}
}

const (
	drainTimeout = time.Second
	drainBytes   = 1 << 20
)

func (c *conn) readClear(p []byte) (int, error) {
	if len(c.first) > 0 && len(p) > 0 {
		n := copy(p, c.first)
		c.first = c.first[n:]
		return n, nil
	}
	return c.Conn.Read(p)
}

func (c *conn) Write(p []byte) (int, error) {
	if secured := c.tls.Load(); secured != nil {
		return secured.Write(p)
	}
	return c.Conn.Write(p)
}

func (c *conn) Close() error {
	if secured := c.tls.Load(); secured != nil {
		return secured.Close()
	}
	return c.Conn.Close()
}

// below is the connection under TLS.
type below struct{ *conn }

func (b below) Read(p []byte) (int, error)  { return b.readClear(p) }
func (b below) Write(p []byte) (int, error) { return b.Conn.Write(p) }
func (b below) NetConn() net.Conn           { return b.Conn }
func (b below) Close() error                { return b.Conn.Close() }

package secure

import (
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"
	"testing/iotest"

	"github.com/gregor-broker/gregor/internal/certify"
)

type scriptedConn struct {
	net.Conn
	sent io.Reader
}

func (c scriptedConn) RemoteAddr() net.Addr        { return nil }
func (c scriptedConn) Read(p []byte) (int, error)  { return c.sent.Read(p) }
func (c scriptedConn) Write(p []byte) (int, error) { return len(p), nil }

func TestPortCheckIsNoFailedAuthentication(t *testing.T) {
	l := must(NewListener(storesOf(t, issue(must(certify.New()), asUsual, "broker"), nil), "X", "SSL", Options{}))
	for _, c := range []struct {
		sent    string
		end     error
		failure bool
	}{
		{"", io.EOF, false},
		{"", syscall.ECONNRESET, false},
		{"", os.ErrDeadlineExceeded, false},
		{"\x16\x03", net.ErrClosed, false},
		{"\x16\x03", syscall.ECONNRESET, false},
		{"a request in clear", io.EOF, true},
	} {
		s, conn := l.Begin(scriptedConn{sent: io.MultiReader(strings.NewReader(c.sent), iotest.ErrReader(c.end))}, nil)
		err := s.Open(conn)
		if counted := l.failed.Swap(0) > 0; err == nil || errors.Is(err, ErrHandshake) != c.failure || counted != c.failure {
			t.Errorf("%+v: %v, counted: %v", c, err, counted)
		}
	}
}

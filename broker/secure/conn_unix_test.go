//go:build unix

package secure

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"testing"

	"github.com/gregor-broker/gregor/internal/rpc"
)

func TestClosedSocketShowsThroughTLS(t *testing.T) {
	l := must(new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0"))
	defer l.Close()
	caller := must(new(net.Dialer).DialContext(t.Context(), "tcp", l.Addr().String()))
	accepted := must(l.Accept())
	defer accepted.Close()
	conn := &Admitted{Conn: newConn(accepted, &tls.Config{MinVersion: tls.VersionTLS12})}
	if !rpc.Quiet(conn) {
		t.Error("the caller still waits")
	}
	_ = caller.Close()
	if _, err := accepted.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
		t.Fatal(err)
	}
	if rpc.Quiet(conn) {
		t.Error("the caller has given up")
	}
}

//go:build unix

package controllerport

import (
	"errors"
	"io"
	"net"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/broker/secure"
)

func TestCallOfANodeThatHasGivenUpIsAbandoned(t *testing.T) {
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	caller, dialErr := new(net.Dialer).DialContext(t.Context(), "tcp", l.Addr().String())
	if dialErr != nil {
		t.Fatal(dialErr)
	}
	accepted, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer accepted.Close()
	conn := &secure.Admitted{Conn: accepted}
	frame := func(req kmsg.Request) []byte { return kmsg.NewRequestFormatter().AppendRequest(nil, req, 1)[4:] }
	call := frame(kmsg.NewPtrEnvelopeRequest())
	if isAbandoned(conn, call) {
		t.Error("the caller still waits")
	}
	_ = caller.Close()
	if _, err := conn.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
		t.Fatal(err)
	}
	if !isAbandoned(conn, call) {
		t.Error("the caller has given up")
	}
	if isAbandoned(conn, frame(kmsg.NewPtrCreateTopicsRequest())) {
		t.Error("a client may close its side of the connection, and still wait for the response")
	}
}

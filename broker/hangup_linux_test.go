package broker

import (
	"io"
	"net"
	"testing"
)

func TestHangUpIsNoticedWithoutReading(t *testing.T) {
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	client, err := new(net.Dialer).DialContext(t.Context(), "tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	accepted, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer accepted.Close()
	c := &conn{nc: accepted}
	if _, err := client.Write([]byte("next")); err != nil || c.HungUp() {
		t.Errorf("the client has sent its next request: %v", err)
	}
	_ = client.Close()
	if rest, err := io.ReadAll(accepted); string(rest) != "next" || !c.HungUp() {
		t.Errorf("the client has closed the connection: %q, %v", rest, err)
	}
}

package broker

import (
	"io"
	"net"
	"testing"
)

func TestReceivedBytesIncludeTheUnreadOnes(t *testing.T) {
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	client, err := new(net.Dialer).DialContext(t.Context(), "tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	accepted, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer accepted.Close()
	client.Write(make([]byte, 10)) // one segment
	io.ReadFull(accepted, make([]byte, 4))
	if read, arrived := receivedBytes(rawConn(accepted.(*net.TCPConn))); read != 4 || arrived != 10 {
		t.Errorf("%d of %d bytes are read, want 4 of 10", read, arrived)
	}
}

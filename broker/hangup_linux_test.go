package broker

import (
	"io"
	"maps"
	"net"
	"slices"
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

func TestTheBacklogOfAClosedConnectionIsNotPipelined(t *testing.T) {
	b := startBroker(t, nil)
	p := newPipelined(b, b.dial)
	p.writeEach(1)
	p.request(apiVersionsRequest(3)) // holds the backlog up
	for range 100 {
		p.write("t", nil, 10)
	}
	closeWrite(p.Conn)
	await(t, func() bool {
		b.s.mu.Lock()
		defer b.s.mu.Unlock()
		return slices.ContainsFunc(slices.Collect(maps.Keys(b.s.conns)), (*conn).HungUp)
	})
	for offset := range int64(101) {
		await(t, func() bool { return p.logEnd("t") > offset })
		p.commit(offset + 1)
	}
	if n := b.s.o.Metrics.deferred.Load(); n > checkHangUpEvery {
		t.Errorf("%d requests were deferred", n)
	}
}

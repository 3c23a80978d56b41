package broker

import (
	"errors"
	"net"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/config"
)

// second makes the broker serve another listener and returns its address.
func (b *testBroker) second(name string) string {
	b.t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		b.t.Fatal(err)
	}
	done := make(chan error, 1)
	go func() { done <- b.s.Serve(l, name) }()
	b.t.Cleanup(func() { // before the broker ends
		b.s.drain()
		if err := <-done; !errors.Is(err, ErrClosed) {
			b.t.Error(err)
		}
	})
	await(b.t, func() bool {
		b.s.mu.Lock()
		defer b.s.mu.Unlock()
		return b.s.listeners[l] == struct{}{} && len(b.s.listeners) == 3
	})
	return l.Addr().String()
}

func dialAt(t *testing.T, addr string) *client {
	t.Helper()
	c, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	return newClient(t, c)
}

// silentFor sees that a connection gets no answer: it was not accepted. Whether it
// would be later cannot be awaited.
func (c *client) silentFor(d time.Duration) {
	c.t.Helper()
	c.send(c.frame(apiVersionsRequest(0)))
	if err := c.SetReadDeadline(time.Now().Add(d)); err != nil {
		c.t.Fatal(err)
	}
	if n, err := c.Read(make([]byte, 1)); n != 0 || !isTimeout(err) {
		c.t.Fatalf("read %d bytes, %v", n, err)
	}
}

// TestBrokersGetIn: the listener between brokers is open when max.connections is
// reached, and the connection of a client that was used longest ago makes room.
func TestBrokersGetIn(t *testing.T) {
	b := startBroker(t, nil, config.Line{Key: "listeners", Value: "PLAINTEXT://:9092,CLIENTS://:9093"},
		config.Line{Key: "listener.security.protocol.map", Value: "PLAINTEXT:PLAINTEXT,CLIENTS:PLAINTEXT,CONTROLLER:PLAINTEXT"})
	b.s.Limit(ConnectionLimits{Most: 2})
	clients := b.second("CLIENTS")
	first, second := dialAt(t, clients), dialAt(t, clients)
	for _, client := range []*client{first, second, first} {
		client.ask(apiVersionsRequest(0))
		// A connection notes the time of its use only after it has sent the response.
		b.eachConn(func(c *conn) { await(t, func() bool { return c.idle.Load() }) })
	}
	third := dialAt(t, clients)
	third.silentFor(50 * time.Millisecond)

	node := b.dial()
	node.ask(apiVersionsRequest(0))
	second.expectClosed()
	first.ask(apiVersionsRequest(0))
	if n := b.s.o.Metrics.ousted.Load(); n != 1 {
		t.Errorf("%d made room", n)
	}
	b.s.Limit(ConnectionLimits{Most: 3})
	third.answer(apiVersionsRequest(0), third.correlation)
}

// TestListenerLimits: a listener's own limit holds for it alone, the one between brokers
// included.
func TestListenerLimits(t *testing.T) {
	b := startBroker(t, nil)
	other := b.second("Other")
	b.s.Limit(ConnectionLimits{Listeners: map[string]ListenerLimits{"plaintext": {Most: 1}, "other": {Most: 2}}})
	one, two, three := b.dial(), dialAt(t, other), dialAt(t, other)
	for _, c := range []*client{one, two, three} {
		c.ask(apiVersionsRequest(0))
	}
	waiting := []*client{b.dial(), dialAt(t, other)}
	for _, c := range waiting {
		c.silentFor(50 * time.Millisecond)
	}
	_ = one.Close()
	waiting[0].answer(apiVersionsRequest(0), 1)
	b.s.Limit(ConnectionLimits{})
	waiting[1].answer(apiVersionsRequest(0), 1)
}

// TestConnectionRate is about max.connection.creation.rate: what comes after a quiet time
// counts as spread over all windows, and then accepting pauses.
func TestConnectionRate(t *testing.T) {
	b := startBroker(t, nil)
	a := newAdmission(&Options{Handler: b.h, QuotaWindows: 11, QuotaWindow: time.Second})
	a.limits = ConnectionLimits{Rate: 2, Listeners: map[string]ListenerLimits{"clients": {Rate: 1}}}
	a.served["plaintext"], a.served["clients"], a.served["more"] = true, true, true
	now := time.Unix(1000, 0)
	count := func(listener string) (n int) {
		for ; a.pace(listener, now) == 0; n++ {
			if n == 100 {
				return n
			}
		}
		return n
	}
	if n := count("clients"); n != 10 {
		t.Errorf("%d came to a listener that lets one a second in", n)
	}
	if n := count("more"); n != 9 { // 11 came to the other
		t.Errorf("%d more came to a broker that lets two a second in", n)
	}
	if n := count("plaintext"); n != 100 {
		t.Errorf("%d of other brokers came", n)
	}
	if pause := a.pace("clients", now); pause <= 0 || pause > time.Second {
		t.Errorf("a pause of %v", pause)
	}
	now = now.Add(time.Minute)
	if n := count("clients"); n != 10 {
		t.Errorf("%d came after a quiet minute", n)
	}

	b.s.Limit(ConnectionLimits{Rate: 1})
	for range 11 {
		b.dial().ask(apiVersionsRequest(0))
	}
	if n := b.s.o.Metrics.paused.Load(); n == 0 {
		t.Error("nobody had to wait")
	}
}

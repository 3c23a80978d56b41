package broker

import (
	"crypto/tls"
	"crypto/x509/pkix"
	"encoding/binary"
	"testing"

	"github.com/gregor-broker/gregor/broker/secure"
	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// securedBroker is a broker whose listener speaks TLS.
func securedBroker(t *testing.T, a *testutil.Authority) *testBroker {
	t.Helper()
	v, _, err := config.Build(config.Source{Name: "test", Lines: []config.Line{
		{Key: "listeners", Value: "PLAINTEXT://:0"},
		{Key: "ssl.keystore.type", Value: "PEM"},
		{Key: "ssl.keystore.location", Value: a.Store(t.TempDir(), "server.pem", pkix.Name{CommonName: "broker"}, "127.0.0.1")},
	}})
	if err != nil {
		t.Fatal(err)
	}
	l, err := secure.NewListener(v, "PLAINTEXT", "SSL", secure.Options{})
	if err != nil {
		t.Fatal(err)
	}
	return startBroker(t, func(o *Options) { o.Secured = map[string]*secure.Listener{"PLAINTEXT": l} })
}

func (b *testBroker) dialTLS(a *testutil.Authority) *client {
	b.t.Helper()
	c, err := tls.Dial("tcp", b.addr, a.Client(""))
	if err != nil {
		b.t.Fatal(err)
	}
	return newClient(b.t, c)
}

// crypto/tls would send a fetch in records of 16 KiB with a system call each.
func TestFetchOverTLSCollectsItsWrites(t *testing.T) {
	a := testutil.NewAuthority(t)
	b := securedBroker(t, a)
	id := b.createTopic("t", 1, nil)
	c := b.dialTLS(a)
	buf := make([]byte, 8<<20)
	const size = 1_000_000
	if got := c.raw(c.frame(addRecords(produceRequest(9, 1), "t", id, 0, records(protocol.BatchParams{}, 1, size))), buf); len(got) < 20 {
		t.Fatal("no answer")
	}
	r := fetchRequest(12)
	r.MaxBytes = 4 << 20
	addFetch(r, "t", id, 0, 0)
	frame := c.frame(r)
	m := b.s.o.Metrics
	before, sent := m.writes.Load(), m.bytesOut.Load()
	got := c.raw(frame, buf)
	if len(got) < size || binary.BigEndian.Uint32(got) == 0 {
		t.Fatalf("a response of %d bytes", len(got))
	}
	// Pieces of 256 KiB, and what is around them.
	if writes := m.writes.Load() - before; writes > int64(len(got)/chunk)+2 {
		t.Errorf("%d writes for %d bytes", writes, m.bytesOut.Load()-sent)
	}
	if m.sendfileBytes.Load() != 0 {
		t.Error("records went over TLS in clear")
	}
}

// A server that closes does not wait for clients in the middle of a handshake, nor
// for those that do not read their farewell.
func TestCloseDuringHandshake(t *testing.T) {
	a := testutil.NewAuthority(t)
	b := securedBroker(t, a)
	silent := b.dial()
	known := b.dialTLS(a)
	known.ask(apiVersionsRequest(0))
	await(t, func() bool { return b.s.o.Metrics.Open() == 2 })
	if err := b.s.Close(); err != nil {
		t.Fatal(err)
	}
	silent.expectClosed()
	known.expectClosed()
}

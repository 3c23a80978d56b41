package broker

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"io"
	"testing"

	"github.com/gregor-broker/gregor/broker/secure"
	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/internal/certify"
	"github.com/gregor-broker/gregor/protocol"
)

// listenerWithTLS returns the option for a server, and the configuration of its clients.
func listenerWithTLS(t *testing.T) (map[string]*secure.Listener, *tls.Config) {
	t.Helper()
	authority, err := certify.New()
	if err != nil {
		t.Fatal(err)
	}
	key, cert, err := authority.Issue(pkix.Name{CommonName: "broker"}, "localhost")
	if err != nil {
		t.Fatal(err)
	}
	cfg, _, err := config.Build(config.Source{Name: "test", Lines: []config.Line{
		{Key: "log.write.caching", Value: "true"},
		{Key: "ssl.keystore.type", Value: "PEM"},
		{Key: "ssl.keystore.key", Value: string(key)},
		{Key: "ssl.keystore.certificate.chain", Value: string(cert)},
	}})
	if err != nil {
		t.Fatal(err)
	}
	l, err := secure.NewListener(cfg, "PLAINTEXT", "SSL", secure.Options{})
	if err != nil {
		t.Fatal(err)
	}
	trusting := &tls.Config{ServerName: "localhost", RootCAs: x509.NewCertPool()}
	trusting.RootCAs.AppendCertsFromPEM(cert)
	return map[string]*secure.Listener{"PLAINTEXT": l}, trusting
}

func TestSlowConsumersStayWithinTheBudget(t *testing.T) {
	const budget, consumers = 8 << 20, 30
	for name, encrypts := range map[string]bool{"TLS": true, "plaintext": false} {
		t.Run(name, func(t *testing.T) {
			var trusting *tls.Config
			b := startBroker(t, func(o *Options) {
				o.RequestMemory = budget
				if encrypts {
					o.Secured, trusting = listenerWithTLS(t)
				}
			})
			dial := func() *client {
				conn := b.mem.dial(t) // takes only the bytes that the client reads
				if encrypts {
					conn = tls.Client(conn, trusting)
				}
				return newClient(t, conn)
			}
			id, fast := b.createTopic("t", 1, nil), dial()
			fast.produce(9, 1, "t", id, 0, records(protocol.BatchParams{}, 5, 100_000))
			fetch := fetchRequest(12)
			addFetch(fetch, "t", id, 0, 0)
			want := fast.only(fast.fetch(fetch)).RecordBatches

			for range consumers {
				slow := dial()
				slow.send(slow.frame(fetch))
				if _, err := io.ReadFull(slow, make([]byte, 1000)); err != nil {
					t.Fatal(err)
				}
			}
			claimed, _, _ := b.s.mem.claimed()
			if used := b.s.mem.inUse(); claimed == 0 || claimed > budget/4 || used > claimed+consumers*2*smallChunk {
				t.Errorf("slow consumers hold %d bytes, and have claimed %d", used, claimed)
			}
			if got := fast.only(fast.fetch(fetch)).RecordBatches; len(got) < 500_000 || !bytes.Equal(got, want) {
				t.Errorf("%d bytes in small pieces differ from %d bytes in large pieces", len(got), len(want))
			}
			b.s.Close() // a TLS client would wait to send its last alert
		})
	}
}

package broker

import (
	"bytes"
	"encoding/binary"
	"io"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/broker/secure"
	"github.com/gregor-broker/gregor/config"
)

const strangersPassword = "alice-secret"

// startSecured starts a broker whose listener asks for SASL.
func startSecured(t testing.TB) (*testBroker, *Metrics) {
	t.Helper()
	prefix := "listener.name.plaintext."
	cfg, _, err := config.Build(config.Source{Name: "test", Lines: []config.Line{
		{Key: "listeners", Value: "PLAINTEXT://:0"},
		{Key: "listener.security.protocol.map", Value: "PLAINTEXT:SASL_PLAINTEXT"},
		{Key: "sasl.enabled.mechanisms", Value: "PLAIN,SCRAM-SHA-256,OAUTHBEARER"},
		{Key: "connection.failed.authentication.delay.ms", Value: "0"},
		{Key: prefix + "plain.sasl.jaas.config", Value: `org.apache.kafka.common.security.plain.PlainLoginModule required user_alice="` + strangersPassword + `";`},
		{Key: prefix + "scram-sha-256.sasl.jaas.config", Value: `org.apache.kafka.common.security.scram.ScramLoginModule required;`},
		{Key: prefix + "oauthbearer.sasl.jaas.config", Value: `org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required unsecuredValidatorRequiredScope="none-has-this";`},
		{Key: "sasl.oauthbearer.allow.unsecured.tokens", Value: "true"},
	}})
	if err != nil {
		t.Fatal(err)
	}
	l, err := secure.NewListener(cfg, "PLAINTEXT", "SASL_PLAINTEXT", secure.Options{
		Scram:     func(string, string, bool) *auth.ScramCredential { return nil },
		ClusterID: func() string { return "cluster" },
	})
	if err != nil {
		t.Fatal(err)
	}
	m := NewMetrics()
	return startBroker(t, func(o *Options) { o.Secured, o.Metrics = map[string]*secure.Listener{"PLAINTEXT": l}, m }), m
}

// handled counts the requests that went to Kafka's handlers.
func (m *Metrics) handled() (n int64) {
	for _, count := range m.Requests {
		n += count
	}
	return n
}

// Whatever a client sends that does not know a password, no handler sees it, and all
// memory comes back.
func FuzzStrangers(f *testing.F) {
	b, m := startSecured(f)
	frames := func(requests ...kmsg.Request) (all []byte) {
		for i, r := range requests {
			all = kmsg.NewRequestFormatter(kmsg.FormatterClientID("test")).AppendRequest(all, r, int32(i))
		}
		return all
	}
	for _, name := range []string{"PLAIN", "SCRAM-SHA-256", "OAUTHBEARER", "GSSAPI"} {
		for _, token := range []string{"\x00alice\x00wrong", "n,,n=alice,r=abc", "n,,\x01auth=Bearer a.b.c\x01\x01"} {
			hello, proof := kmsg.NewPtrSASLHandshakeRequest(), kmsg.NewPtrSASLAuthenticateRequest()
			hello.Version, hello.Mechanism = 1, name
			proof.Version, proof.SASLAuthBytes = 2, []byte(token)
			f.Add(frames(apiVersionsRequest(4), hello, proof, kmsg.NewPtrMetadataRequest()))
			hello.Version = 0
			f.Add(append(append(frames(hello), binary.BigEndian.AppendUint32(nil, uint32(len(token)))...), token...))
		}
	}
	f.Add(frames(apiVersionsRequest(4), apiVersionsRequest(3), kmsg.NewPtrCreateTopicsRequest()))
	f.Add([]byte("GET / HTTP/1.1\r\n\r\n"))
	f.Fuzz(func(t *testing.T, sent []byte) {
		if bytes.Contains(sent, []byte(strangersPassword)) {
			t.Skip("this one is no stranger")
		}
		c := b.mem.dial(t)
		read := make(chan struct{})
		go func() {
			defer close(read)
			_, _ = io.Copy(io.Discard, c)
		}()
		_ = c.SetWriteDeadline(time.Now().Add(answerTime))
		_, _ = c.Write(sent)
		_ = c.Close()
		<-read
		if n := m.handled(); n != 0 {
			t.Fatalf("%d requests of a stranger were handled", n)
		}
	})
}

// Strangers take from memory of their own, whatever they call themselves, so that they
// hold up nobody who is known.
func TestStrangersHaveLittleMemory(t *testing.T) {
	b, _ := startSecured(t)
	const frame = 400 << 10
	head := binary.BigEndian.AppendUint32(nil, frame)
	head = append(head, 0, 36, 0, 0, 0, 0, 0, 1, 0, 4)
	head = append(head, "node"...)
	sent := slices.Concat(head, make([]byte, frame/2))
	for range 3 {
		c := newClient(t, b.mem.dial(t))
		c.send(sent)
	}
	mem := b.s.mem
	mem.budget.Lock()
	defer mem.budget.Unlock()
	if mem.unauthenticated.used.Load() == 0 || mem.clients.used.Load()+mem.nodes.used.Load() != 0 {
		t.Errorf("strangers hold %d of their share, %d of the clients' and %d of the nodes'", mem.unauthenticated.used.Load(), mem.clients.used.Load(), mem.nodes.used.Load())
	}
}

// Who proved who it is may begin with a large request, as brokers do that follow many
// partitions.
func TestLargeFrameAfterALogin(t *testing.T) {
	b, _ := startSecured(t)
	c := b.dial()
	hello, proof := kmsg.NewPtrSASLHandshakeRequest(), kmsg.NewPtrSASLAuthenticateRequest()
	hello.Version, hello.Mechanism = 1, "PLAIN"
	proof.Version, proof.SASLAuthBytes = 2, []byte("\x00alice\x00"+strangersPassword)
	c.ask(hello)
	if resp := c.ask(proof).(*kmsg.SASLAuthenticateResponse); resp.ErrorCode != 0 {
		t.Fatalf("%+v", resp)
	}
	fetch := fetchRequest(13)
	for len(fetch.Topics) < maxFirstBytes/40 {
		addFetch(fetch, "", numberedID(len(fetch.Topics)), 0, 0)
	}
	if got := c.fetch(fetch); len(got.Topics) != len(fetch.Topics) {
		t.Errorf("%d topics answered of %d", len(got.Topics), len(fetch.Topics))
	}
}

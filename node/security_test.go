package node_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509/pkix"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
	saslplain "github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/gregor-broker/gregor/node"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// securedIn does so with its key store in dir, as server.pem.
func securedIn(t *testing.T, c *clustertest.Cluster, dir string, a *testutil.Authority, lines ...string) *clustertest.Node {
	t.Helper()
	return c.StandaloneWith(node.Options{}, clustertest.EachKindOfListener(t, dir, a, lines...)...)
}

// roundTrip writes a record to a listener and reads it back.
func roundTrip(t *testing.T, n *clustertest.Node, listener string, opts ...kgo.Opt) error {
	t.Helper()
	topic := strings.ToLower(strings.ReplaceAll(t.Name(), "/", "."))
	c := n.Client(append([]kgo.Opt{
		kgo.SeedBrokers(n.Addr(listener)), kgo.AllowAutoTopicCreation(), kgo.ProducerLinger(0), kgo.RequestRetries(0), kgo.MetadataMinAge(100 * time.Millisecond),
		kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.RetryTimeout(10 * time.Second),
	}, opts...)...)
	defer c.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	if err := c.Ping(ctx); err != nil {
		return err
	}
	value := bytes.Repeat([]byte("0123456789abcdef"), 50<<10) // more than one write
	if err := c.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: value}).FirstErr(); err != nil {
		return err
	}
	for {
		f := c.PollFetches(ctx)
		if err := f.Err(); err != nil {
			return err
		}
		if r := f.Records(); len(r) > 0 {
			if !bytes.Equal(r[0].Value, value) {
				t.Error("the record came back as another one")
			}
			return nil
		}
	}
}

func TestSecuredListeners(t *testing.T) {
	t.Parallel()
	a := testutil.NewAuthority(t)
	n := clustertest.StartSecured(t, clustertest.OnThisMachine(t), a)
	admin := clustertest.AdminOn(n, "INT")
	for _, m := range []kadm.ScramMechanism{kadm.ScramSha256, kadm.ScramSha512} {
		if _, err := admin.AlterUserSCRAMs(t.Context(), nil, []kadm.UpsertSCRAM{{User: "carol", Mechanism: m, Iterations: 4096, Password: "carol-secret"}}); err != nil {
			t.Fatal(err)
		}
	}
	other := testutil.NewAuthority(t)
	old := a.Client("")
	old.MaxVersion = tls.VersionTLS12
	ancient := a.Client("")
	ancient.MinVersion, ancient.MaxVersion = tls.VersionTLS10, tls.VersionTLS11 //nolint:gosec // must be refused
	stranger := a.Client("")
	stranger.Certificates = other.Client("Eve").Certificates
	carol := scram.Auth{User: "carol", Pass: "carol-secret"}
	for name, c := range map[string]struct {
		listener string
		tls      *tls.Config
		sasl     sasl.Mechanism
		refused  bool
	}{
		"TLS":                       {"TLS", a.Client(""), nil, false},
		"TLS 1.2":                   {"TLS", old, nil, false},
		"TLS 1.1":                   {"TLS", ancient, nil, true},
		"client certificate":        {"TLS", a.Client("Alice"), nil, false},
		"certificate of another":    {"TLS", stranger, nil, true},
		"client without authority":  {"TLS", other.Client(""), nil, true},
		"plain text to TLS":         {"TLS", nil, nil, true},
		"PLAIN":                     {"SASL", nil, saslplain.Auth{User: "alice", Pass: "alice-secret"}.AsMechanism(), false},
		"PLAIN, wrong password":     {"SASL", nil, saslplain.Auth{User: "alice", Pass: "bob-secret"}.AsMechanism(), true},
		"nobody":                    {"SASL", nil, nil, true},
		"SCRAM-SHA-256":             {"SASL", nil, carol.AsSha256Mechanism(), false},
		"SCRAM-SHA-512":             {"SASL", nil, carol.AsSha512Mechanism(), false},
		"SCRAM, wrong password":     {"SASL", nil, scram.Auth{User: "carol", Pass: "x"}.AsSha256Mechanism(), true},
		"SCRAM, user of PLAIN":      {"SASL", nil, scram.Auth{User: "alice", Pass: "alice-secret"}.AsSha256Mechanism(), true},
		"PLAIN over TLS":            {"BOTH", a.Client(""), saslplain.Auth{User: "alice", Pass: "alice-secret"}.AsMechanism(), false},
		"SCRAM over TLS":            {"BOTH", a.Client(""), carol.AsSha512Mechanism(), false},
		"certificate without SASL":  {"BOTH", a.Client("Alice"), nil, true},
		"SASL without its TLS":      {"BOTH", nil, carol.AsSha512Mechanism(), true},
		"anonymous where that does": {"INT", nil, nil, false},
	} {
		t.Run(name, func(t *testing.T) {
			var opts []kgo.Opt
			if c.tls != nil {
				opts = append(opts, kgo.DialTLSConfig(c.tls))
			}
			if c.sasl != nil {
				opts = append(opts, kgo.SASL(c.sasl))
			}
			if err := roundTrip(t, n, c.listener, opts...); (err != nil) != c.refused {
				t.Errorf("got %v, refused should be %v", err, c.refused)
			}
		})
	}
}

// wire speaks with a listener byte for byte.
type wire struct {
	t *testing.T
	net.Conn
}

// read returns the next frame, nil when the connection is closed.
func (w *wire) read() []byte {
	w.t.Helper()
	if err := w.SetReadDeadline(time.Now().Add(10 * time.Second)); err != nil {
		w.t.Fatal(err)
	}
	var size [4]byte
	_, err := io.ReadFull(w, size[:])
	if err == nil {
		frame := make([]byte, binary.BigEndian.Uint32(size[:]))
		if _, err = io.ReadFull(w, frame); err == nil {
			return frame
		}
	}
	var late net.Error
	if errors.As(err, &late) && late.Timeout() {
		w.t.Fatal("neither an answer nor the end")
	}
	return nil
}

// say does one step of the tables below and says what came of it.
func (w *wire) say(step string) string {
	w.t.Helper()
	what, rest, _ := strings.Cut(step, " ")
	rest = strings.NewReplacer("~", "\x00", "^", "\x01").Replace(rest)
	var req kmsg.Request
	switch what {
	case "hs0", "hs":
		r := kmsg.NewPtrSASLHandshakeRequest()
		r.Mechanism = rest
		if what == "hs" {
			r.Version = 1
		}
		req = r
	case "sa":
		r := kmsg.NewPtrSASLAuthenticateRequest()
		r.Version, r.SASLAuthBytes = 2, []byte(rest)
		req = r
	case "versions", "versions99":
		r := kmsg.NewPtrApiVersionsRequest()
		if what == "versions99" {
			r.Version = 99
		}
		req = r
	case "metadata":
		r := kmsg.NewPtrMetadataRequest()
		r.Version = 9
		req = r
	case "envelope":
		r := kmsg.NewPtrEnvelopeRequest()
		r.RequestData = []byte{1}
		req = r
	case "size":
		var n int32
		if _, err := fmt.Sscan(rest, &n); err != nil {
			w.t.Fatal(err)
		}
		_, _ = w.Write(binary.BigEndian.AppendUint32(nil, uint32(n)))
		return w.outcome(nil)
	case "bare":
		_, _ = w.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(rest))), rest...))
		if answer := w.read(); answer != nil {
			return fmt.Sprintf("bare %d", len(answer))
		}
		return "closed"
	case "sleep":
		d, err := time.ParseDuration(rest)
		if err != nil {
			w.t.Fatal(err)
		}
		time.Sleep(d) // what is tried is that time passes
		return ""
	case "raw":
		_, _ = io.WriteString(w, rest)
		return w.outcome(nil)
	default:
		w.t.Fatalf("%s?", step)
	}
	_, _ = w.Write(kmsg.NewRequestFormatter().AppendRequest(nil, req, 7))
	return w.outcome(req)
}

func (w *wire) outcome(req kmsg.Request) string {
	w.t.Helper()
	frame := w.read()
	if frame == nil {
		return "closed"
	}
	if req == nil {
		return "answered"
	}
	resp := req.ResponseKind()
	if req.GetVersion() > 4 && req.Key() == int16(kmsg.ApiVersions) {
		resp.SetVersion(0)
	}
	if _, err := protocol.ReadResponse(frame, resp); err != nil {
		w.t.Fatal(err)
	}
	switch r := resp.(type) {
	case *kmsg.SASLHandshakeResponse:
		return fmt.Sprint(r.ErrorCode)
	case *kmsg.SASLAuthenticateResponse:
		out := fmt.Sprint(r.ErrorCode)
		if r.SessionLifetimeMillis > 0 {
			out += fmt.Sprint(" for ", r.SessionLifetimeMillis)
		}
		if r.ErrorMessage != nil {
			out += " " + *r.ErrorMessage
		}
		return strings.TrimSpace(out)
	case *kmsg.ApiVersionsResponse:
		return fmt.Sprint(r.ErrorCode)
	case *kmsg.EnvelopeResponse:
		if r.ErrorCode == kerr.ClusterAuthorizationFailed.Code {
			return "denied"
		}
	}
	return "answered"
}

// What Apache Kafka answers to the same bytes. It waits a moment longer than told
// with some refusals.
func TestBytesBeforeAuthentication(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		n := clustertest.StartSecured(t, c, testutil.NewAuthority(t))
		admin := clustertest.AdminOn(n, "INT")
		if _, err := admin.AlterUserSCRAMs(t.Context(), nil, []kadm.UpsertSCRAM{{User: "carol", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "carol-secret"}}); err != nil {
			t.Fatal(err)
		}
		const (
			alice   = "sa ~alice~alice-secret"
			wrong   = "58 Authentication failed: Invalid username or password"
			another = "58 Authentication failed: Client requested an authorization id that is different from username"
			scram   = "58 Authentication failed during authentication due to invalid credentials with SASL mechanism SCRAM-SHA-256"
			late    = "34 SaslAuthenticate request received after successful authentication"
		)
		for _, steps := range [][]string{
			{"metadata", "closed"},
			{"versions", "0", "metadata", "closed"},
			{"versions", "0", "versions", "closed"},
			{"versions99", "35", "versions", "0", "hs PLAIN", "0"},
			{alice, "closed"},
			{"hs BOGUS", "33", "versions", "closed"},
			{"hs PLAIN", "0", "hs PLAIN", "34", "versions", "closed"},
			{"hs PLAIN", "0", "metadata", "closed"},
			{"hs PLAIN", "0", "versions", "34", "versions", "closed"},
			{"hs PLAIN", "0", alice, "0 for 5000", "metadata", "answered"},
			{"hs PLAIN", "0", "sa alice~alice~alice-secret", "0 for 5000"},
			{"hs PLAIN", "0", "sa bob~alice~alice-secret", another, "versions", "closed"},
			{"hs PLAIN", "0", "sa ~alice~no", wrong, "versions", "closed"},
			{"hs PLAIN", "0", "sa ~~x", "58 Authentication failed: username not specified"},
			{"hs PLAIN", "0", "sa ~alice~", "58 Authentication failed: password not specified"},
			{"hs PLAIN", "0", "sa alice~x", "58 Invalid SASL/PLAIN response: expected 3 tokens, got 2"},
			{"hs0 PLAIN", "0", "bare ~alice~alice-secret", "bare 0", "versions", "0"},
			{"hs0 PLAIN", "0", "bare ~alice~wrong", "closed"},
			{"hs0 PLAIN", "0", "bare ", "closed"},
			{"hs PLAIN", "0", alice, "0 for 5000", alice, late, "metadata", "answered"},
			{"hs PLAIN", "0", alice, "0 for 5000", "hs PLAIN", "0", alice, "0 for 5000", "hs PLAIN", "34", "metadata", "answered"},
			{"hs PLAIN", "0", alice, "0 for 5000", "hs PLAIN", "0", alice, "0 for 5000", "sleep 1100ms", "", "hs PLAIN", "0", alice, "0 for 5000", "metadata", "answered"},
			{"hs PLAIN", "0", alice, "0 for 5000", "hs PLAIN", "0", "sa ~bob~bob-secret", "58 Cannot change principals during re-authentication from User.alice: User.bob", "metadata", "closed"},
			{"hs PLAIN", "0", alice, "0 for 5000", "hs SCRAM-SHA-256", "0", "sa n,,n=carol,r=abc", "closed"},
			{"hs PLAIN", "0", alice, "0 for 5000", "sleep 5100ms", "", "versions", "closed"},
			{"hs PLAIN", "0", alice, "0 for 5000", "sleep 5100ms", "", "hs PLAIN", "0", alice, "0 for 5000"},
			{"hs PLAIN", "0", "size 524289", "closed"},
			{"hs PLAIN", "0", "size -1", "closed"},
			{"size 524289", "closed"},
			{"hs SCRAM-SHA-256", "0", "sa n,,n=carol,r=abc", "0", "sa c=biws,r=abc,p=AAAA", scram},
			{"hs SCRAM-SHA-256", "0", "sa n,a=carol,n=carol,r=abc", "0"},
			{"hs SCRAM-SHA-256", "0", "sa y,,n=carol,r=abc", scram},
			{"hs SCRAM-SHA-256", "0", "sa p=tls-unique,,n=carol,r=abc", scram},
			{"hs SCRAM-SHA-256", "0", "sa n,a=x,n=carol,r=abc", another},
			{"hs SCRAM-SHA-256", "0", "sa garbage", scram},
			{"raw GET / HTTP/1.1\r\n\r\n", "closed"},
		} {
			w := &wire{t, n.Dial(n.Addr("SASL"))}
			for i := 0; i < len(steps); i += 2 {
				if got := w.say(steps[i]); got != steps[i+1] {
					t.Errorf("%q: %s: got %q, want %q", steps, steps[i], got, steps[i+1])
					break
				}
			}
		}
		// Without SASL there is nothing to prove.
		w := &wire{t, n.Dial(n.Addr("INT"))}
		for _, step := range []string{"hs PLAIN", "sa x"} {
			if got := w.say(step); !strings.HasPrefix(got, "34") {
				t.Errorf("%s: %s", step, got)
			}
		}
	})
}

// counted adds up the values of a metric with a label of this value.
func counted(t *testing.T, c prometheus.Collector, name, label string) (sum float64) {
	t.Helper()
	r := prometheus.NewRegistry()
	if err := r.Register(c); err != nil {
		t.Fatal(err)
	}
	families, err := r.Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range families {
		for _, m := range f.GetMetric() {
			for _, l := range m.GetLabel() {
				if f.GetName() == name && l.GetValue() == label {
					sum += m.GetCounter().GetValue()
				}
			}
		}
	}
	return sum
}

// A certificate that is replaced on disk is taken up; one that clients would not
// know is not.
func TestCertificatesAreRenewed(t *testing.T) {
	t.Parallel()
	a := testutil.NewAuthority(t)
	dir := t.TempDir()
	machine := clustertest.OnThisMachine(t)
	n, store := securedIn(t, machine, dir, a, "http.address=127.0.0.1:0"), filepath.Join(dir, "server.pem")
	refusals := 0.0
	serial := func() string {
		c, err := tls.Dial("tcp", n.Addr("TLS"), a.Client(""))
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = c.Close() }()
		return c.ConnectionState().PeerCertificates[0].SerialNumber.String()
	}
	replace := func(name string, names ...string) {
		key, cert := a.Issue(pkix.Name{CommonName: name}, names...)
		if err := os.WriteFile(store, append(key, cert...), 0o600); err != nil {
			t.Fatal(err)
		}
		n.ReloadCertificates()
	}
	first := serial()
	replace("broker", "127.0.0.1", "localhost", "more")
	second := serial()
	if second == first {
		t.Error("the new certificate is not in use")
	}
	for what, bad := range map[string]func(){
		"another name":           func() { replace("other", "127.0.0.1", "localhost", "more") },
		"an alternative too few": func() { replace("broker", "127.0.0.1") },
		"half a file":            func() { _ = os.WriteFile(store, []byte("-----BEGIN PRIV"), 0o600); n.ReloadCertificates() },
		"no file":                func() { _ = os.Remove(store); n.ReloadCertificates() },
	} {
		if bad(); serial() != second {
			t.Errorf("%s changed the certificate", what)
		}
		refused := counted(t, n.CertificateMetrics(), "gregor_tls_renewals_total", "refused")
		if text := strings.Join(machine.Logged(""), ""); refused <= refusals || !strings.Contains(text, "cannot load the new certificate") {
			t.Errorf("%s: %v refusals are counted after %v, and the log says %q", what, refused, refusals, text)
		}
		refusals = refused
	}
	replace("broker", "127.0.0.1", "localhost", "more")
	if third := serial(); third == second {
		t.Error("after the bad ones a good certificate is not taken up")
	}
	if got := clustertest.Scrape(t, n)[`tls_renewals_total{listener="TLS",result="success"}`]; got != "2" {
		t.Errorf("/metrics counts %q renewals, want 2", got)
	}
}

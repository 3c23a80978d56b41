//go:build unix

package main

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// clientOptions are those that the line of JSON calls for.
func (l *launched) clientOptions(user string) (opts []kgo.Opt) {
	l.t.Helper()
	if strings.HasPrefix(l.SecurityProtocol, "SASL_") {
		opts = append(opts, kgo.SASL(plain.Auth{User: user, Pass: "secret"}.AsMechanism()))
	}
	if l.CAFile == "" {
		return opts
	}
	ca, err1 := os.ReadFile(l.CAFile)
	pair, err2 := tls.LoadX509KeyPair(l.ClientCertFile, l.ClientCertFile)
	if err := errors.Join(err1, err2); err != nil {
		l.t.Fatal(err)
	}
	config := &tls.Config{RootCAs: x509.NewCertPool(), Certificates: []tls.Certificate{pair}}
	config.RootCAs.AppendCertsFromPEM(ca)
	return append(opts, kgo.DialTLSConfig(config))
}

func TestDevSecured(t *testing.T) {
	testutil.OnlyInFull(t, "starts many processes")
	t.Parallel()
	for _, c := range []struct{ flags, protocol, host string }{
		{"--tls --host localhost", "SSL", "localhost"},
		{"--tls --acls CN=client", "SSL", "127.0.0.1"},
		{"--tls --user alice:secret --user bob:secret --acls alice --host localhost", "SASL_SSL", "localhost"},
		{"--user alice:secret --user bob:secret --acls= --override super.users=User:alice", "SASL_PLAINTEXT", "127.0.0.1"},
		{"--tls --user alice:secret --override listeners=SASL_SSL://127.0.0.1:0", "SASL_SSL", "127.0.0.1"},
		{"--tls --override listeners=SSL://localhost:0 --override ssl.client.auth=required", "SSL", "localhost"},
		{"--tls --override listeners=SSL://127.0.0.1:0,PLAINTEXT://127.0.0.1:0 --override inter.broker.listener.name=PLAINTEXT", "SSL", "127.0.0.1"},
		{"--tls --override listeners=SSL://127.0.0.1:0,CONTROLLER://127.0.0.1:0 --override listener.security.protocol.map=SSL:SSL,CONTROLLER:PLAINTEXT", "SSL", "127.0.0.1"},
	} {
		dir := t.TempDir() // that of the subtest would have the commas of its name
		t.Run(c.flags, func(t *testing.T) {
			l := launch(t, dir, nil, strings.Fields(c.flags+" -n 2 --override min.insync.replicas=2")...)
			l.post("reset", "", 204, "")
			l.post("topics", `{"name":"orders"}`, 201, "")
			l.post("stop", `{"broker":1}`, 204, "")
			l.post("start", `{"broker":1}`, 204, "")
			l.expectOffset(0, l.clientOptions("alice")...)
			brokers, err := l.admin(l.clientOptions("alice")...).ListBrokers(t.Context())
			if err != nil || brokers[0].Host != c.host || !strings.HasPrefix(l.BootstrapServers, c.host) || l.SecurityProtocol != c.protocol {
				t.Errorf("advertised %+v, printed %+v: %v", brokers, l.devAddresses, err)
			}
			if strings.Contains(c.flags, "bob") {
				if _, err := l.admin(l.clientOptions("bob")...).DeleteTopic(t.Context(), "orders"); !errors.Is(err, kerr.TopicAuthorizationFailed) {
					t.Errorf("a user without ACLs deletes a topic: %v", err)
				}
			}
			l.stop()
			if log := l.stderr.String(); strings.Contains(log, "from=--override") {
				t.Errorf("a warning about correct settings:\n%s", log)
			}
		})
	}
}

func TestDevTrustsOnlyLocalRequests(t *testing.T) {
	t.Parallel()
	l := launch(t, t.TempDir(), nil, "-n", "2", "--user", "alice:secret", "--user", "bob:secret", "--acls", "alice")
	defer l.stop()
	expectHTTP(t, "POST", l.HTTPURL+"/balance/pause", "", 401, "")
	// The requests meet a running broker, then another broker in its place, and at last no running broker.
	for _, body := range []string{`{"broker":1}`, `{"broker":2}`, `{"broker":2}`} {
		for _, c := range []struct {
			header, value, user string
			status              int
		}{
			{"Host", "other.example", "", 401},
			{"Origin", "http://other.example", "", 403},
			{"X-Forwarded-For", "192.0.2.1", "", 401},
			{"X-Forwarded-For", "192.0.2.1", "bob", 403},
			{"X-Forwarded-For", "192.0.2.1", "alice", 204},
		} {
			req, _ := http.NewRequestWithContext(t.Context(), "POST", l.HTTPURL+"/test/stop", strings.NewReader(body))
			req.Header.Set(c.header, c.value)
			req.Host = cmp.Or(req.Header.Get("Host"), req.Host)
			if c.user != "" {
				req.SetBasicAuth(c.user, "secret")
			}
			resp, err := http.DefaultClient.Do(req)
			if err != nil {
				t.Fatal(err)
			}
			resp.Body.Close()
			if resp.StatusCode != c.status {
				t.Errorf("%s with %+v: %s", body, c, resp.Status)
			}
		}
	}
}

func TestOnlyDevStopsBrokers(t *testing.T) {
	t.Parallel()
	p := startWith(t, "listeners=PLAINTEXT://127.0.0.1:0", "metadata.store=memory", "testing.enable=true")
	expectHTTP(t, "POST", "http://"+p.http+"/test/stop", `{"broker":1}`, 409, "only gregor dev")
}

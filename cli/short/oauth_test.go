package short_test

import (
	"bytes"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/gregor-broker/gregor/brokertest"
	"github.com/gregor-broker/gregor/cli"
	"github.com/gregor-broker/gregor/cli/short"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

const bearerModule = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required"

// oauthBroker accepts the unsigned tokens of a provider with a private CA.
type oauthBroker struct {
	t                *testing.T
	addr, issuer, ca string
	issued           atomic.Int32
}

func startOAuthBroker(t *testing.T, lifetime time.Duration) *oauthBroker {
	t.Helper()
	b := &oauthBroker{t: t, ca: filepath.Join(t.TempDir(), "ca.pem")}
	provider := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if id, secret, _ := r.BasicAuth(); id != "shop" || secret != "hunter2" || r.FormValue("scope") != "kafka" {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		b.issued.Add(1)
		encode := base64.RawURLEncoding.EncodeToString
		claims := fmt.Appendf(nil, `{"sub":"shop","exp":%de-3}`, time.Now().Add(lifetime).UnixMilli())
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, `{"access_token":"%s.%s.","expires_in":%.0f}`, encode([]byte(`{"alg":"none"}`)), encode(claims), lifetime.Seconds())
	}))
	t.Cleanup(provider.Close)
	b.issuer = provider.URL
	if err := os.WriteFile(b.ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: provider.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	b.addr = brokertest.Start(t,
		brokertest.With("listeners", "CLIENTS://127.0.0.1:0,NODES://127.0.0.1:0"), brokertest.With("inter.broker.listener.name", "NODES"),
		brokertest.With("listener.security.protocol.map", "CLIENTS:SASL_PLAINTEXT,NODES:PLAINTEXT"),
		brokertest.With("sasl.enabled.mechanisms", "OAUTHBEARER"), brokertest.With("sasl.oauthbearer.allow.unsecured.tokens", "true"),
		brokertest.With("listener.name.clients.oauthbearer.sasl.jaas.config", bearerModule+` unsecuredValidatorAllowableClockSkewMs="30000";`),
		brokertest.With("create.topics", "orders"),
	).Addr()
	return b
}

func (b *oauthBroker) kcatLogin(secret string) cli.Properties {
	return cli.Properties{"sasl.oauthbearer.client.id": "shop", "sasl.oauthbearer.client.secret": secret, "sasl.oauthbearer.scope": "kafka", "https.ca.location": b.ca}
}

// run returns a command's output, warnings and error.
func (b *oauthBroker) run(login cli.Properties, line string) string {
	props := cli.Properties{"security.protocol": "sasl_plaintext", "sasl.mechanism": "OAUTHBEARER", "sasl.oauthbearer.token.endpoint.url": b.issuer}
	maps.Copy(props, login)
	var out, warnings bytes.Buffer
	root := &cobra.Command{Use: "gregor", SilenceUsage: true, SilenceErrors: true}
	root.AddCommand(short.Commands(&cli.Session{Out: &out, Err: &warnings, Properties: func(string) (map[string]string, error) { return props, nil }})...)
	root.SetArgs(append(strings.Fields(line), "-b", b.addr, "--config", "client.properties"))
	err := root.ExecuteContext(b.t.Context())
	return fmt.Sprint(out.String(), warnings.String(), err)
}

func TestOAuthLoginOfCommands(t *testing.T) {
	t.Parallel()
	b := startOAuthBroker(t, time.Hour)
	entry := fmt.Sprintf(`%s scope="kafka" ssl.truststore.type=PEM ssl.truststore.location=%q`, bearerModule, b.ca)
	for _, line := range []string{"topic list", "client list", "topic list --unused 1ms"} {
		for name, login := range map[string]cli.Properties{
			"kcat":    b.kcatLogin("hunter2"),
			"Kafka 3": {"sasl.jaas.config": entry + ` clientId="shop" clientSecret="hunter2" extension_pool="a";`},
			"Kafka 4": {"sasl.jaas.config": entry + ";", "sasl.oauthbearer.client.credentials.client.id": "shop", "sasl.oauthbearer.client.credentials.client.secret": "hunter2"},
		} {
			b.issued.Store(0)
			if got := b.run(login, line); !strings.HasSuffix(got, "<nil>") || b.issued.Load() != 1 {
				t.Errorf("%s with the file of %s takes %d tokens: %s", line, name, b.issued.Load(), got)
			}
		}
		if got := b.run(b.kcatLogin("hunter3"), line); !strings.Contains(got, "the provider responds with 401") || strings.Contains(got, "hunter") {
			t.Errorf("%s with a wrong secret: %s", line, got)
		}
	}
}

func TestARejectedTokenPointsToTheBrokersLog(t *testing.T) {
	t.Parallel()
	b, file := startOAuthBroker(t, time.Hour), filepath.Join(t.TempDir(), "token")
	encode := base64.RawURLEncoding.EncodeToString
	withoutSubject := encode([]byte(`{"alg":"none"}`)) + "." + encode([]byte(`{"exp":1e11}`)) + "."
	if err := os.WriteFile(file, []byte(withoutSubject), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, line := range []string{"topic list", "client list", "consume orders", "produce orders one"} {
		if got := b.run(cli.Properties{"sasl.oauthbearer.token.endpoint.url": "file:" + file}, line); !strings.Contains(got, "its log has the reason") {
			t.Errorf("%s: %s", line, got)
		}
	}
}

func TestOAuthConsumeOutlastsItsToken(t *testing.T) {
	testutil.OnlyInFull(t, "waits for seconds on the real clock")
	t.Parallel()
	b := startOAuthBroker(t, 3*time.Second)
	result := make(chan string, 1)
	go func() { result <- b.run(b.kcatLogin("hunter2"), "consume orders -f -n 1") }()
	for b.issued.Load() < 3 && len(result) == 0 { // tokens are at least half a lifetime apart
		<-time.After(50 * time.Millisecond)
	}
	b.run(b.kcatLogin("hunter2"), "produce orders late")
	if got := <-result; got != "late\n<nil>" {
		t.Error(got)
	}
}

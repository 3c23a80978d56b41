package node

import (
	"bytes"
	"context"
	"encoding/base64"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	saslplain "github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/gregor-broker/gregor/internal/testutil"
)

// safeBuffer is a log that several goroutines write.
type safeBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (s *safeBuffer) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.b.Write(p)
}

func (s *safeBuffer) text() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.b.String()
}

// No password, key or token stands in a log, at any level, whether it was right or wrong.
func TestNoSecretInLogs(t *testing.T) { simulated(t, testNoSecretInLogs) }

func testNoSecretInLogs(t *testing.T) {
	a := testutil.NewAuthority(t)
	log := &safeBuffer{}
	n := securedLogged(t, t.TempDir(), log, a, "delegation.token.secret.key=geheim-token-key",
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS;User:admin")
	direct := admin(t, n.Addr("INT"))
	user := kadm.UpsertSCRAM{User: "carol", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "geheim-carol"}
	if _, err := direct.AlterUserSCRAMs(t.Context(), nil, []kadm.UpsertSCRAM{user}); err != nil {
		t.Fatal(err)
	}
	right := scram.Auth{User: "carol", Pass: "geheim-carol"}
	if err := as(t, n, kgo.SASL(right.AsSha256Mechanism())).Ping(t.Context()); err != nil {
		t.Fatal(err)
	}
	wrong := scram.Auth{User: "carol", Pass: "geheim-wrong"}
	for name, login := range map[string]kgo.Opt{
		"SCRAM": kgo.SASL(wrong.AsSha256Mechanism()), "PLAIN": kgo.SASL(saslplain.Auth{User: "alice", Pass: "geheim-plain"}.AsMechanism()),
		"user for password": kgo.SASL(saslplain.Auth{Zid: "geheim-zid", User: "alice", Pass: "alice-secret"}.AsMechanism()),
	} {
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		if err := as(t, n, login).Ping(ctx); err == nil {
			t.Errorf("%s lets in who is wrong", name)
		}
		cancel()
	}
	admins := as(t, n, kgo.SASL(saslplain.Auth{User: "admin", Pass: "admin-secret"}.AsMechanism()))
	token := answered[*kmsg.CreateDelegationTokenResponse](t, admins, kmsg.NewPtrCreateDelegationTokenRequest())
	if token.ErrorCode != 0 {
		t.Fatalf("%+v", token)
	}
	// Settings that come by request, good ones and bad ones.
	secret := func(text string) *string { return &text }
	for _, c := range []kadm.AlterConfig{
		{Name: "listener.name.tls.ssl.keystore.password", Value: secret("geheim-store")},
		{Name: "ssl.key.password", Value: secret("geheim-key")},
		{Name: "listener.name.sasl.plain.sasl.jaas.config", Value: secret(`a.B required password="geheim-jaas";`)},
		{Name: "no.such.password", Value: secret("geheim-unknown")},
	} {
		if _, err := direct.AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{c}, 1); err != nil {
			t.Logf("%s: %v", c.Name, err) // what counts is the log
		}
	}
	hmac := base64.StdEncoding.EncodeToString(token.HMAC)
	text := log.text()
	for _, s := range []string{"geheim", "alice-secret", "admin-secret", "bob-secret", hmac, strings.TrimRight(hmac, "=")} {
		if at := strings.Index(text, s); at >= 0 {
			t.Errorf("the log has %s: %s", s, text[max(0, at-200):min(len(text), at+100)])
		}
	}
	if !strings.Contains(text, "failed authentication") {
		t.Error("the log does not tell of failed logins")
	}
}

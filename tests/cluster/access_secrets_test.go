package cluster

import (
	"context"
	"encoding/base64"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	saslplain "github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// No password, key or token stands in a log, at any level, whether it was right or wrong.
func TestNoSecretInLogs(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, cluster *clustertest.Cluster) {
		a := testutil.NewAuthority(t)
		n := clustertest.StartSecured(t, cluster, a, "delegation.token.secret.key=geheim-token-key",
			"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS;User:admin")
		direct := clustertest.AdminOn(n, "INT")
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
		text := strings.Join(cluster.Logged(""), "")
		for _, s := range []string{"geheim", "alice-secret", "admin-secret", "bob-secret", hmac, strings.TrimRight(hmac, "=")} {
			if at := strings.Index(text, s); at >= 0 {
				t.Errorf("the log has %s: %s", s, text[max(0, at-200):min(len(text), at+100)])
			}
		}
		if !strings.Contains(text, "failed authentication") {
			t.Error("the log does not tell of failed logins")
		}
	})
}

// The log tells an operator whose login failed, and why. The client learns neither. A name that
// is nobody's stays out of the log, as people type passwords there.
func TestLogNamesTheCauseOfAFailedLogin(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		n := clustertest.StartSecured(t, c, testutil.NewAuthority(t))
		user := kadm.UpsertSCRAM{User: "carol", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "right"}
		if _, err := clustertest.AdminOn(n, "INT").AlterUserSCRAMs(t.Context(), nil, []kadm.UpsertSCRAM{user}); err != nil {
			t.Fatal(err)
		}
		logged := func(want string) {
			t.Helper()
			clustertest.Soon(t, want, func() bool { return strings.Contains(strings.Join(c.Logged(""), ""), want) })
		}
		for want, login := range map[string]kgo.Opt{
			`wrong password of \"User:carol\"`:               kgo.SASL(scram.Auth{User: "carol", Pass: "geheim"}.AsSha256Mechanism()),
			"no such user for SCRAM-SHA-256":                 kgo.SASL(scram.Auth{User: "geheim", Pass: "right"}.AsSha256Mechanism()),
			"no such user for SCRAM-SHA-512":                 kgo.SASL(scram.Auth{User: "carol", Pass: "right"}.AsSha512Mechanism()),
			"the delegation token is unknown or has expired": kgo.SASL(scram.Auth{User: "geheim", Pass: "geheim", IsToken: true}.AsSha256Mechanism()),
			`wrong password of \"User:alice\"`:               kgo.SASL(saslplain.Auth{User: "alice", Pass: "geheim"}.AsMechanism()),
			"no such user for PLAIN":                         kgo.SASL(saslplain.Auth{User: "geheim", Pass: "right"}.AsMechanism()),
		} {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			err := as(t, n, login).Ping(ctx)
			cancel()
			if err == nil || strings.Contains(err.Error(), "no such") || strings.Contains(err.Error(), "User:") {
				t.Errorf("%s: the client is told %v", want, err)
			}
			logged(want)
		}

		conn := n.Dial(n.Addr("SASL"))
		defer conn.Close()
		if _, err := conn.Write(kmsg.NewRequestFormatter().AppendRequest(nil, kmsg.NewPtrMetadataRequest(), 1)); err != nil {
			t.Fatal(err)
		}
		logged("the client sent Metadata without SASL authentication")
		if strings.Contains(strings.Join(c.Logged(""), ""), "geheim") {
			t.Errorf("the log has what was typed: %s", strings.Join(c.Logged(""), ""))
		}
	})
}

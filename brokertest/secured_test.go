package brokertest_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/gregor-broker/gregor/brokertest"
)

// What an application's settings are tested with: TLS, every mechanism of a user, and
// entries for what she may do, on each broker of a cluster.
func TestSecuredCluster(t *testing.T) {
	t.Parallel()
	brokers := brokertest.StartCluster(t, 2, brokertest.WithTLS(), brokertest.WithUser("alice", `se"cret`), brokertest.WithUser("admin", "other"),
		brokertest.WithACLs("admin"))
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	connect := func(b *brokertest.Broker, m sasl.Mechanism) *kgo.Client {
		c, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()), kgo.DialTLSConfig(b.TLS("")), kgo.SASL(m), kgo.RequiredAcks(kgo.AllISRAcks()))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(c.Close)
		return c
	}
	admin := kadm.NewClient(connect(brokers[0], plain.Auth{User: "admin", Pass: "other"}.AsMechanism()))
	if _, err := admin.CreateTopic(ctx, 2, 2, nil, "orders"); err != nil {
		t.Fatal(err)
	}
	user := scram.Auth{User: "alice", Pass: `se"cret`}
	alices := []*kgo.Client{
		connect(brokers[0], plain.Auth{User: "alice", Pass: `se"cret`}.AsMechanism()),
		connect(brokers[1], user.AsSha256Mechanism()), connect(brokers[0], user.AsSha512Mechanism()),
	}
	for _, c := range alices {
		if err := c.ProduceSync(ctx, &kgo.Record{Topic: "orders"}).FirstErr(); !errors.Is(err, kerr.TopicAuthorizationFailed) {
			t.Errorf("before she may: %v", err)
		}
	}
	entry := kadm.NewACLs().Allow("User:alice").AllowHosts().Topics("orders").ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpWrite)
	if made, err := admin.CreateACLs(ctx, entry); err != nil || made[0].Err != nil {
		t.Fatal(made, err)
	}
	for _, c := range alices {
		if err := c.ProduceSync(ctx, &kgo.Record{Topic: "orders"}).FirstErr(); err != nil {
			t.Error(err)
		}
	}
	if err := connect(brokers[0], plain.Auth{User: "alice", Pass: "wrong"}.AsMechanism()).Ping(ctx); !errors.Is(err, kerr.SaslAuthenticationFailed) {
		t.Errorf("with a wrong password: %v", err)
	}
}

// Clients that are known by certificates.
func TestCertificates(t *testing.T) {
	t.Parallel()
	b := brokertest.Start(t, brokertest.WithTLS(), brokertest.WithACLs("CN=app,OU=Ops"))
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for name, want := range map[string]error{"app": nil, "other": kerr.TopicAuthorizationFailed, "": kerr.TopicAuthorizationFailed} {
		c, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()), kgo.DialTLSConfig(b.TLS(name)))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := kadm.NewClient(c).CreateTopic(ctx, 1, 1, nil, "orders"); !errors.Is(err, want) {
			t.Errorf("%q: %v, want %v", name, err, want)
		}
		c.Close()
	}
}

func TestSuperUserAsPrincipal(t *testing.T) {
	t.Parallel()
	b := brokertest.Start(t, brokertest.WithUser("alice", "secret"), brokertest.WithACLs("User:alice"))
	alice := client(t, b, kgo.SASL(plain.Auth{User: "alice", Pass: "secret"}.AsMechanism()))
	if _, err := kadm.NewClient(alice).CreateTopic(soon(t), 1, 1, nil, "orders"); err != nil {
		t.Error(err)
	}
}

package clustertest

import (
	"crypto/x509/pkix"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/node"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// JAAS entries of a listener. PlainEntry knows admin, alice and bob, whose passwords are the name with "-secret".
const (
	PlainEntry = `org.apache.kafka.common.security.plain.PlainLoginModule required username="admin" password="admin-secret" ` +
		`user_admin="admin-secret" user_alice="alice-secret" user_bob="bob-secret";`
	ScramEntry = `org.apache.kafka.common.security.scram.ScramLoginModule required;`
)

// Settings of a listener, without their prefix such as "listener.name.clients". The password of alice is "pw".
const (
	ScramModule = ".scram-sha-256.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;"
	AliceLogin  = `.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username="alice" password="pw" user_alice="pw";`
)

// SecureBetweenNodes returns the settings that secure everything between nodes.
func SecureBetweenNodes(t *testing.T, a *testutil.Authority, protocol string) []string {
	t.Helper()
	dir := t.TempDir()
	lines := []string{
		"listener.security.protocol.map=PLAINTEXT:" + protocol + ",CONTROLLER:" + protocol, "inter.broker.listener.name=PLAINTEXT",
		"ssl.keystore.type=PEM", "ssl.keystore.location=" + a.Store(dir, "server.pem", pkix.Name{CommonName: "node"}, "127.0.0.1"),
		"ssl.truststore.type=PEM", "ssl.truststore.location=" + a.File(dir, "ca.pem", a.PEM),
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
	}
	if protocol == "SSL" {
		return append(lines, "ssl.client.auth=required", "super.users=User:CN=node")
	}
	return append(lines, "super.users=User:admin", "sasl.enabled.mechanisms=PLAIN",
		"sasl.mechanism.inter.broker.protocol=PLAIN", "sasl.mechanism.controller.protocol=PLAIN",
		"listener.name.plaintext.plain.sasl.jaas.config="+PlainEntry, "listener.name.controller.plain.sasl.jaas.config="+PlainEntry,
		"listener.name.plaintext.plain.connections.max.reauth.ms=2000", "connection.failed.authentication.delay.ms=10")
}

// EachKindOfListener returns the settings of a broker with the listeners INT, TLS, SASL and BOTH. Its key store is server.pem in dir.
func EachKindOfListener(t *testing.T, dir string, a *testutil.Authority, lines ...string) []string {
	t.Helper()
	return append([]string{
		"metadata.store=memory", "log.dirs=" + t.TempDir(),
		"listeners=INT://127.0.0.1:0,TLS://127.0.0.1:0,SASL://127.0.0.1:0,BOTH://127.0.0.1:0",
		"listener.security.protocol.map=INT:PLAINTEXT,TLS:SSL,SASL:SASL_PLAINTEXT,BOTH:SASL_SSL",
		"inter.broker.listener.name=INT",
		"ssl.keystore.type=PEM", "ssl.keystore.location=" + a.Store(dir, "server.pem", pkix.Name{CommonName: "broker"}, "127.0.0.1", "localhost"),
		"ssl.truststore.type=PEM", "ssl.truststore.location=" + a.File(dir, "ca.pem", a.PEM),
		"listener.name.tls.ssl.client.auth=requested",
		"listener.name.tls.ssl.principal.mapping.rules=RULE:^CN=(.*?),OU=Ops.*$/$1/L,DEFAULT",
		"sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512",
		"listener.name.sasl.plain.sasl.jaas.config=" + PlainEntry, "listener.name.both.plain.sasl.jaas.config=" + PlainEntry,
		"listener.name.sasl.scram-sha-256.sasl.jaas.config=" + ScramEntry, "listener.name.both.scram-sha-256.sasl.jaas.config=" + ScramEntry,
		"listener.name.sasl.scram-sha-512.sasl.jaas.config=" + ScramEntry, "listener.name.both.scram-sha-512.sasl.jaas.config=" + ScramEntry,
		"listener.name.sasl.plain.connections.max.reauth.ms=5000",
	}, lines...)
}

// StartWithLogin starts a standalone node that has a listener that knows alice, and no authorizer.
func StartWithLogin(t *testing.T, c *Cluster, lines ...string) *Node {
	return c.Standalone(append([]string{
		"http.address=127.0.0.1:0", "listeners=CLIENTS://127.0.0.1:0", "inter.broker.listener.name=CLIENTS",
		"listener.security.protocol.map=CLIENTS:SASL_PLAINTEXT,MORE:SASL_PLAINTEXT,LOCAL:PLAINTEXT", "sasl.mechanism.inter.broker.protocol=PLAIN",
		"sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256", "listener.name.clients" + AliceLogin, "listener.name.more" + AliceLogin,
		"listener.name.clients" + ScramModule, "listener.name.more" + ScramModule,
	}, lines...)...)
}

// StartSecured runs a broker with a listener of each kind.
func StartSecured(t *testing.T, c *Cluster, a *testutil.Authority, lines ...string) *Node {
	t.Helper()
	return c.StandaloneWith(node.Options{}, EachKindOfListener(t, t.TempDir(), a, lines...)...)
}

// AdminOn returns an admin client that connects to a listener.
func AdminOn(n *Node, listener string, opts ...kgo.Opt) *kadm.Client {
	return kadm.NewClient(n.Client(append(opts, kgo.SeedBrokers(n.Addr(listener)))...))
}

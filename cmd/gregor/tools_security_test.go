package main

import (
	"bytes"
	"crypto/x509/pkix"
	"strings"
	"testing"

	"github.com/gregor-broker/gregor/brokertest"
	"github.com/gregor-broker/gregor/cli"
	"github.com/gregor-broker/gregor/cli/kafka"
	"github.com/gregor-broker/gregor/config/image"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// TestToolsOverTLS connects with the properties that people have for Kafka's clients.
func TestToolsOverTLS(t *testing.T) {
	a, dir := testutil.NewAuthority(t), t.TempDir()
	ca := a.File(dir, "ca.pem", a.PEM)
	const login = `org.apache.kafka.common.security.plain.PlainLoginModule required username="admin" password="admin-secret"`
	b := brokertest.Start(t,
		brokertest.With("listeners", "CLIENTS://127.0.0.1:0"),
		brokertest.With("listener.security.protocol.map", "CLIENTS:SASL_SSL"),
		brokertest.With("inter.broker.listener.name", "CLIENTS"),
		brokertest.With("sasl.mechanism.inter.broker.protocol", "PLAIN"),
		brokertest.With("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-512"),
		brokertest.With("listener.name.clients.plain.sasl.jaas.config", login+` user_admin="admin-secret" user_alice="alice-secret";`),
		brokertest.With("listener.name.clients.scram-sha-512.sasl.jaas.config", "org.apache.kafka.common.security.scram.ScramLoginModule required;"),
		brokertest.With("ssl.keystore.type", "PEM"),
		brokertest.With("ssl.keystore.location", a.Store(dir, "server.pem", pkix.Name{CommonName: "broker"}, "127.0.0.1")),
		brokertest.With("ssl.truststore.type", "PEM"),
		brokertest.With("ssl.truststore.location", ca),
	)
	const plain = `sasl.mechanism=PLAIN
sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required \
  username="alice" password="alice-secret";
`
	trust := "security.protocol=SASL_SSL\nssl.truststore.type=PEM\nssl.truststore.location=" + ca + "\n"
	call := func(props string, args ...string) (string, int) {
		var out bytes.Buffer
		s := &cli.Session{In: strings.NewReader(""), Out: &out, Err: &out, Properties: image.LoadProperties}
		file := a.File(dir, "client.properties", []byte(props))
		code := kafka.Run(t.Context(), s, args[0], append([]string{"--bootstrap-server", b.Addr(), "--command-config", file}, args[1:]...))
		return out.String(), code
	}
	for _, step := range []struct {
		name, props, want string
		args              []string
		code              int
	}{
		{"PLAIN", trust + plain, "Created topic orders.\n", []string{"kafka-topics", "--create", "--topic", "orders"}, 0},
		{"a user for SCRAM", trust + plain, "Completed updating config for user bob.\n", []string{"kafka-configs", "--alter", "--user", "bob", "--add-config", "SCRAM-SHA-512=[password=bob-secret]"}, 0},
		{"SCRAM", trust + strings.NewReplacer("PLAIN", "SCRAM-SHA-512", "plain.Plain", "scram.Scram", "alice", "bob").Replace(plain), "orders\n", []string{"kafka-topics", "--list"}, 0},
		{"wrong password", trust + strings.ReplaceAll(plain, "alice-secret", "x"), "SASL_AUTHENTICATION_FAILED", []string{"kafka-topics", "--list"}, 1},
		{"unknown authority", "security.protocol=SASL_SSL\n" + plain, "certificate signed by unknown authority", []string{"kafka-topics", "--list"}, 1},
		{"no login", trust + "sasl.mechanism=PLAIN\n", "sasl.jaas.config: is not set", []string{"kafka-topics", "--list"}, 1},
		{"no mechanism", trust, "sasl.mechanism: the mechanism GSSAPI is not supported", []string{"kafka-topics", "--list"}, 1},
		{"no such protocol", "security.protocol=TLS\n", "Invalid value TLS for configuration security.protocol", []string{"kafka-topics", "--list"}, 1},
		{"no such file", trust + "ssl.keystore.location=/nowhere.jks\nssl.keystore.password=x\n" + plain, "/nowhere.jks", []string{"kafka-topics", "--list"}, 1},
	} {
		t.Run(step.name, func(t *testing.T) {
			out, code := call(step.props, step.args...)
			if code != step.code || !strings.Contains(out, step.want) {
				t.Errorf("exit code %d, want %d; printed %q, want %q in it", code, step.code, out, step.want)
			}
		})
	}
}

func TestToolsLogInByAJAASFile(t *testing.T) {
	t.Parallel()
	const module = "org.apache.kafka.common.security.plain.PlainLoginModule required "
	const login = module + `username="a" password="b"`
	b := brokertest.Start(t,
		brokertest.With("listeners", "SASL_PLAINTEXT://127.0.0.1:0"),
		brokertest.With("inter.broker.listener.name", "SASL_PLAINTEXT"),
		brokertest.With("sasl.mechanism.inter.broker.protocol", "PLAIN"),
		brokertest.With("sasl.enabled.mechanisms", "PLAIN"),
		brokertest.With("listener.name.sasl_plaintext.plain.sasl.jaas.config", login+` user_a="b";`),
	)
	for name, c := range map[string]struct{ file, props, complaint string }{
		"among others": {file: "KafkaServer { X required; };\nKafkaClient { X required; " + login + "; };"},
		"the key wins": {file: "{", props: "sasl.jaas.config=" + login + ";"},
		"no section":   {file: "KafkaServer { " + login + "; };", complaint: "no section KafkaClient"},
	} {
		env := []string{"KAFKA_OPTS=-Djava.security.auth.login.config=" + write(t, "jaas.conf", c.file)}
		props := write(t, "client.properties", "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n"+c.props)
		for _, args := range [][]string{
			{"kafka-topics", "--list", "--bootstrap-server", b.Addr(), "--command-config", props},
			{"topic", "list", "-b", b.Addr(), "--config", props},
		} {
			out, errs, code := run(t, t.TempDir(), env, args...)
			if (code == 0) != (c.complaint == "") || !strings.Contains(out+errs, c.complaint) {
				t.Errorf("%s, %s: exit code %d: %s%s", name, args[0], code, out, errs)
			}
		}
	}
}

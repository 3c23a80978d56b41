package console

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/compat-tests/harness"
)

// tokenClient is a program that fetches its own token, and uses the topic orders or its schema.
type tokenClient struct {
	name    string
	command []string
	// allowed and denied match the program's output.
	allowed, denied string
}

const librdkafkaReader = `
import sys
from confluent_kafka import Consumer, TopicPartition
consumer = Consumer({
    "bootstrap.servers": sys.argv[1], "security.protocol": "SASL_SSL", "ssl.ca.location": "ca.pem", "sasl.mechanisms": "OAUTHBEARER",
    "sasl.oauthbearer.method": "oidc", "sasl.oauthbearer.token.endpoint.url": sys.argv[2], "sasl.oauthbearer.scope": "kafka",
    "sasl.oauthbearer.client.id": "shop", "sasl.oauthbearer.client.secret": "shop-secret", "group.id": "unused", "enable.auto.commit": False,
})
if error := consumer.list_topics("orders", 60).topics["orders"].error:
    sys.exit(str(error))
consumer.assign([TopicPartition("orders", 0, 0)])
while (record := consumer.poll(60)).error():  # the consumer group is denied
    pass
print(record.value())
`

// tokenClients prepares the clients. They expect the record that the browser writes.
func tokenClients(t *testing.T, bin, dir, broker, issuer, registry string, blocks map[string][]string) []tokenClient {
	t.Helper()
	python, _, err := harness.RegistryPython("")
	harness.Must(t, err)
	libs, err := harness.KafkaJars()
	harness.Must(t, err)
	for name, more := range map[string]string{
		"shop.properties": "schema.registry.url=" + registry + "\nbearer.auth.credentials.source=SASL_OAUTHBEARER_INHERIT\n" +
			"schema.registry.ssl.truststore.type=PEM\nschema.registry.ssl.truststore.location=ca.pem",
		"java.properties": "sasl.jaas.config=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required;\n" +
			"sasl.login.callback.handler.class=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginCallbackHandler",
	} {
		harness.Must(t, os.WriteFile(filepath.Join(dir, name), []byte(blocks["properties"][1]+"\n"+more), 0o600))
	}
	endpoint := issuer + "/token"
	java := slices.Concat([]string{"java"}, harness.JavaFlags, []string{
		"-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls=" + endpoint, "-cp", libs + "/*", "org.apache.kafka.tools.VerifiableProducer",
		"--bootstrap-server", broker, "--command-config", "java.properties", "--topic", "orders", "--max-messages", "1",
	})
	return []tokenClient{
		{"the commands", []string{bin, "consume", "orders", "-n", "1", "--decode", "-b", broker, "--config", "shop.properties"}, `"one coffee"`, "(?i)authoriz"},
		{"librdkafka", []string{python, "-c", librdkafkaReader, broker, endpoint}, "one coffee", "TOPIC_AUTHORIZATION_FAILED"},
		{"Java", java, "producer_send_success", "AuthorizationException"},
		{"the registry", []string{python, "-c", blocks["python"][0]}, `(?m)^1$`, "HTTP status code 403"},
	}
}

func (r tokenClient) check(t *testing.T, dir string, member bool) {
	t.Helper()
	want := r.denied
	if member {
		want = r.allowed
	}
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, r.command[0], r.command[1:]...)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	if !regexp.MustCompile(want).Match(out) {
		t.Errorf("%s: nothing matches %s: %v\n%s", r.name, want, err, out)
	}
}

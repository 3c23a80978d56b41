package backup

import (
	"slices"
	"strings"
	"testing"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/metadata"
)

func TestEverySecretOfTheTablesIsLeftOut(t *testing.T) {
	certificates := []string{"ssl.keystore.certificate.chain", "ssl.truststore.certificates"}
	for _, key := range config.BrokerKeys() {
		want := key.Type == config.TypePassword && !slices.Contains(certificates, key.Name)
		if isSecret(key.Name) != want || isSecret("listener.name.external."+key.Name) != want {
			t.Errorf("%s is a secret: want %v", key.Name, want)
		}
		last := key.Name[strings.LastIndex(key.Name, ".")+1:]
		if key.Mode != config.ReadOnly && !want && slices.Contains([]string{"password", "passphrase", "secret", "key", "token"}, last) {
			t.Errorf("%s looks like a secret, and lacks the type PASSWORD", key.Name)
		}
	}
	for name, want := range map[string]bool{
		"listener.name.external.plain.sasl.jaas.config": true, "some.plugin.credentials": true,
		"security.protocol": false, "sasl.mechanism": false, "leader.replication.throttled.rate": false,
		"log.deletion.paused": false, metadata.BrokerModeKey: false,
	} {
		if isSecret(name) != want {
			t.Errorf("%s is a secret: want %v", name, want)
		}
	}
	for _, key := range slices.Concat(config.TopicKeys(), config.EntityKeys("group"), config.EntityKeys("client-metrics")) {
		if key.Sensitive() {
			t.Errorf("%s is a secret of a resource that withoutSecrets does not look at", key.Name)
		}
	}
}

func TestOnlyTheCertificatesStayOfATextWithAPrivateKey(t *testing.T) {
	const certificate, key = "-----BEGIN CERTIFICATE----- AAAA -----END CERTIFICATE-----", "-----BEGIN EC PRIVATE KEY----- BBBB -----END EC PRIVATE KEY-----"
	value := func(text string) string { return `{"configs":{"ssl.keystore.certificate.chain":"` + text + `"}}` }
	kvs, _, err := withoutSecrets([]metadata.KV{{Key: brokerSettingsPrefix + "1", Value: []byte(value(certificate + key + certificate))}})
	if must(t, err); string(kvs[0].Value) != value(certificate+`\n`+certificate) {
		t.Errorf("the restore point has %s", kvs[0].Value)
	}
}

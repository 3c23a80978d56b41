package cluster

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/gregor-broker/gregor/link/source"
)

func TestInlineMakesStoresText(t *testing.T) {
	for _, store := range []string{"keytool.jks", "openssl.p12"} {
		inline := must(source.Inline(map[string]string{
			"security.protocol": "SSL", "ssl.endpoint.identification.algorithm": "", "acks": "all", "sasl.jaas.config": "unused",
			"ssl.keystore.location": "../../broker/secure/testdata/" + store, "ssl.keystore.password": "changeit",
			"ssl.truststore.location": "../../broker/secure/testdata/trust.jks",
		}))
		want := strings.Fields(`security.protocol ssl.endpoint.identification.algorithm ssl.keystore.certificate.chain
			ssl.keystore.key ssl.keystore.type ssl.truststore.certificates ssl.truststore.type`)
		if keys := slices.Sorted(maps.Keys(inline)); !slices.Equal(keys, want) {
			t.Errorf("%s: keys %v", store, keys)
		}
		if again := must(source.Inline(inline)); !maps.Equal(again, inline) {
			t.Errorf("%s: the text does not hold what the stores held", store)
		}
	}
}

func TestRefusalsNameTheCauseAndNoSecret(t *testing.T) {
	const secret, module = "hunter2", "org.apache.kafka.common.security.plain.PlainLoginModule"
	trust := filepath.Join(t.TempDir(), "trust.pem")
	must(0, os.WriteFile(trust, must(os.ReadFile("../../broker/secure/testdata/encrypted.pem")), 0o600))
	for _, c := range []struct{ key, value, want string }{
		{"ssl.truststore.location", trust, "ssl.truststore.location"},
		{"ssl.truststore.certificates", fmt.Sprintf("${file:%s:x}", trust), "ssl.truststore.certificates"},
		{"ssl.keystore.key", secret, "ssl.keystore.key"},
		{"config.providers", "file", "config.providers"},
		{"sasl.oauthbearer.token.endpoint.url", "file://" + trust, "sasl.oauthbearer.token.endpoint.url"},
		{"sasl.mechanism", "", "Kerberos"},
		{"sasl.mechanism", "aws_msk_iam", "IAM"},
		{"sasl.mechanism", "OAUTHBEARER", "OAUTHBEARER"},
		{"sasl.jaas.config", module + ` required username="u" password="` + secret, "sasl.jaas.config"},
		{"sasl.jaas.config", module + ` required username="u" password "` + secret + `";`, "sasl.jaas.config"},
		{"sasl.jaas.config", module + ` required username="u" password=a ` + secret + `;`, "sasl.jaas.config"},
		{"sasl.jaas.config", module + ` password=` + secret + `;`, "sasl.jaas.config"},
		{"sasl.jaas.config", secret, "sasl.jaas.config"},
	} {
		properties := map[string]string{
			"security.protocol": "SASL_SSL", "sasl.mechanism": "PLAIN", "ssl.truststore.type": "PEM",
			"sasl.jaas.config": module + ` required username="u" password="` + secret + `";`,
		}
		properties[c.key] = c.value
		_, err := source.New(source.Options{Servers: []string{"kafka:9092"}, Properties: properties})
		if err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), secret) {
			t.Errorf("%s=%s: %v", c.key, c.value, err)
		}
	}
}

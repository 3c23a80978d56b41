package cli

import (
	"strings"
	"testing"
)

func TestClientFileAsPeopleSaveIt(t *testing.T) {
	for _, c := range []struct{ key, value, want, warning string }{
		{"acks", "all \t", "all", ""},
		{"ssl.truststore.location", "ca.jks ", "ca.jks", ""},
		{"group.id", "shop ", "shop", ""},
		{"ssl.key.password", "secret ", "secret ", ""},
		{"basic.auth.user.info", "alice:secret ", "alice:secret ", ""},
		{"sasl.password", "secret ", "secret ", ""},
		{"key.separator", " ", " ", ""},
		{"bootstrap.server", "a", "a", "did you mean bootstrap.servers?"},
		{"SECURITY_PROTOCOL", "a", "a", "did you mean security.protocol?"},
		{"sasl.jass.config", "a", "a", "did you mean sasl.jaas.config?"},
		{"ssl.crl.location", "a", "a", ""},
		{"retries", "1", "1", ""},
	} {
		var warnings strings.Builder
		s := &Session{Err: &warnings, Properties: func(string) (map[string]string, error) { return map[string]string{c.key: c.value}, nil }}
		props, err := s.Load("client.properties")
		if err != nil || props[c.key] != c.want || !strings.Contains(warnings.String(), c.warning) || c.warning == "" && warnings.Len() > 0 {
			t.Errorf("%s: %q, %v, %s", c.key, props, err, &warnings)
		}
	}
}

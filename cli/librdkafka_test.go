package cli

import (
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gregor-broker/gregor/auth"
)

func TestPropertiesOfLibrdkafka(t *testing.T) {
	ca := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(ca, []byte("certificates"), 0o600); err != nil {
		t.Fatal(err)
	}
	const password = `a"; b\`
	props, err := new(Session).resolve(Properties{"sasl.mechanisms": "SCRAM-SHA-512", "sasl.username": "alice", "sasl.password": password, "ssl.ca.location": ca})
	if err != nil {
		t.Fatal(err)
	}
	if login, err := auth.ParseLoginEntry(props["sasl.jaas.config"]); err != nil || login.Option("username") != "alice" || login.Option("password") != password {
		t.Errorf("%s: %v", props["sasl.jaas.config"], err)
	}
	delete(props, "sasl.jaas.config")
	if want := (Properties{"sasl.mechanism": "SCRAM-SHA-512", "ssl.truststore.type": "PEM", "ssl.truststore.certificates": "certificates"}); !maps.Equal(props, want) {
		t.Errorf("%v, want %v", props, want)
	}
	if _, err := fromLibrdkafka(Properties{"ssl.key.location": ca + ".missing"}); err == nil || !strings.Contains(err.Error(), "ssl.key.location") {
		t.Errorf("a missing file: %v", err)
	}
}

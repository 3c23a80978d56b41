package migrate

import (
	"maps"
	"strings"
	"testing"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
)

// lookWithConfigs looks at the recorded Kafka after a broker has got dynamic settings.
func lookWithConfigs(t *testing.T, broker string, configs map[string]string) (*Plan, error) {
	t.Helper()
	dirs := recorded(t)
	for key, value := range configs {
		record := []byte{1, 4, 0, byte(metadata.ConfigBroker)}
		for _, text := range []string{broker, key, value} {
			record = append(append(record, byte(len(text)+1)), text...)
		}
		appendMetadata(protocol.Record{Value: append(record, 0)})(t, dirs)
	}
	return look(t, Options{Config: configuration(t, "log.dirs="+strings.Join(dirs, ","))})
}

// Kafka 4.4 stores these and goes on with what its file says, also after a restart.
func TestIdleTLSSettingsStayBehind(t *testing.T) {
	const kept = "listener.name.ssl.ssl.keystore.location"
	p, err := lookWithConfigs(t, "1", map[string]string{
		"listener.name.ssl.ssl.client.auth": "none", "listener.name.ssl.ssl.enabled.protocols": "TLSv1.2", "listener.name.ssl.ssl.cipher.suites": "TLS_AES_256_GCM_SHA384", kept: "/store",
	})
	if err != nil {
		t.Fatal(err)
	}
	left := maps.Clone(p.State.Configs[metadata.ConfigResource{Type: metadata.ConfigBroker, Name: "1"}])
	maps.DeleteFunc(left, func(key, _ string) bool { return !strings.Contains(key, ".ssl.") })
	var report strings.Builder
	p.Report(&report)
	if len(left) != 1 || left[kept] == "" || !strings.Contains(report.String(), "broker 1: listener.name.ssl.ssl.client.auth") {
		t.Errorf("%v are left\n%s", left, &report)
	}
}

// Kafka resolves them. Here the default would hold, and could delete what Kafka kept.
func TestPlaceholdersOfBrokersAreRefused(t *testing.T) {
	for _, c := range []struct {
		broker, value, providers string
		refused                  bool
	}{
		{"1", "${file:/SECRET:ms}", "file", true},
		{"", "${own:/SECRET:ms}", "own", true},
		{"1", "1000", "file", false},
		{"7", "${file:/SECRET:ms}", "file", false}, // A broker that is gone cannot be told anything.
	} {
		_, err := lookWithConfigs(t, c.broker, map[string]string{"config.providers": c.providers, "log.retention.ms": c.value})
		if (err != nil) != c.refused || err != nil && (!strings.Contains(err.Error(), "log.retention.ms") || strings.Contains(err.Error(), "SECRET")) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

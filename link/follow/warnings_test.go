package follow

import (
	"strings"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/link/source"
)

func TestFewerReplicas(t *testing.T) {
	topics := []*source.Topic{
		{Name: "logs", Partitions: []source.Partition{{Replicas: 2}}},
		{Name: "orders", Partitions: []source.Partition{{Replicas: 2}, {Replicas: 3}}},
	}
	if got := fewerReplicas(topics, 3); len(got) > 0 {
		t.Errorf("with three brokers: %q", got)
	}
	if got := fewerReplicas(topics, 2); len(got) != 1 || !strings.Contains(got[0], "orders") || strings.Contains(got[0], "logs") {
		t.Errorf("with two brokers: %q", got)
	}
}

func TestTieredTopics(t *testing.T) {
	configs := map[string]source.Configs{"local": {Values: map[string]source.Config{
		"remote.storage.enable": {Value: "false"}, "local.retention.ms": {Value: "60000", Origin: source.OfBroker},
	}}}
	if got := tieredTopics(configs); len(got) > 0 {
		t.Errorf("without tiered storage: %q", got)
	}
	configs["archive"] = source.Configs{Values: map[string]source.Config{
		"remote.storage.enable": {Value: "true", Origin: source.OfTopic}, "local.retention.ms": {Value: "60000", Origin: source.OfBroker},
		"local.retention.bytes": {Value: "-2"}, "retention.ms": {Value: "-1", Origin: source.OfTopic},
	}}
	if got := tieredTopics(configs); len(got) != 1 || !strings.Contains(got[0], ": archive (local.retention.ms, remote.storage.enable).") {
		t.Errorf("with tiered storage: %q", got)
	}
}

func TestCopyDisabled(t *testing.T) {
	on := source.Config{Value: "true"}
	got := copyDisabled(map[string]source.Configs{
		"plain":   {},
		"archive": {Values: map[string]source.Config{tieredKey: on, "remote.log.copy.disable": on}},
		"secret":  {Values: map[string]source.Config{"remote.log.copy.disable": on}},
	}, true)
	if len(got) != 2 || !strings.Contains(got[0], ": archive. From the cutover on, retention.ms") || !strings.Contains(got[1], ": secret.") {
		t.Errorf("%q", got)
	}
}

func TestSlowConnections(t *testing.T) {
	const kafkasDefault = 102400
	for _, harmless := range []source.Distance{{RoundTrip: time.Millisecond, SendBuffer: kafkasDefault}, {RoundTrip: time.Second}} {
		if got := slowConnections(harmless, true); len(got) > 0 {
			t.Errorf("%+v: %q", harmless, got)
		}
	}
	got := slowConnections(source.Distance{RoundTrip: 60 * time.Millisecond, SendBuffer: kafkasDefault}, true)
	if len(got) != 1 || !strings.Contains(got[0], "num.replica.fetchers") || !strings.Contains(got[0], "60ms away") || !strings.Contains(got[0], "3.4 MB/s") {
		t.Errorf("got %q", got)
	}
}

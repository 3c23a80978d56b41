package compat

import (
	"strings"
	"syscall"
	"testing"

	"github.com/gregor-broker/gregor/compat-tests/harness"
)

// startWithExampleRules starts three brokers, and runs the commands of docs/topic-rules.md.
func startWithExampleRules(t *testing.T) harness.Cluster {
	needAll(t)
	if *brokerFlag == "kafka" {
		t.Skip("Apache Kafka has no topic rules")
	}
	layout := harness.Layout{Brokers: harness.Here(3)}
	c, err := harness.NewClusterOf(world.Gregor(t), nil, t.TempDir(), layout, streamsBroker...)
	harness.Must(t, err)
	c.StartFor(t)
	script := "export GREGOR_BROKERS=localhost:9092\n" + strings.Join(fencedBlocks(t, "topic-rules.md", "sh"), "")
	runPage(t, t.TempDir(), gregorDirectory(t), strings.ReplaceAll(script, "localhost:9092", c.Addrs()[0]))
	return c
}

// TestStreamsUnderTopicRules runs an application under each prefix of the examples. With the classic protocol, the application creates
// its internal topics, and with the Streams protocol the broker does.
func TestStreamsUnderTopicRules(t *testing.T) {
	c := startWithExampleRules(t)
	for protocol, id := range map[string]string{"classic": "shop.totals", "streams": "logs.totals"} {
		t.Run(protocol, func(t *testing.T) {
			runShopOn(t, c.Addrs(), shopKind{harness.KafkaVersion, protocol, "exactly_once_v2"}, func(s *shop) {
				a := s.start("a")
				s.await("the repartition topic is purged", s.hasPurged)
				s.end(a, syscall.SIGTERM)
			}, func(s *shop) {
				s.prefix, s.settings = id, []string{"repartition.purge.interval.ms=1000"}
			})
		})
	}
	for _, n := range c.Nodes {
		if log := n.Log(); strings.Contains(log, "POLICY_VIOLATION") {
			t.Errorf("a rule has rejected a request:\n%s", log)
		}
	}
}

func (s *shop) hasPurged() bool {
	starts, _ := s.adm.ListStartOffsets(s.t.Context()) // the caller asks again
	for topic, partitions := range starts {
		for _, start := range partitions {
			if strings.HasPrefix(topic, s.prefix) && strings.HasSuffix(topic, "-repartition") && start.Offset > 0 {
				return true
			}
		}
	}
	return false
}

package node

import (
	"bytes"
	"strings"
	"testing"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/metadata"
)

// TestSettingsOfBrokersCount where the controller, which stores no records, has none; and
// each node says which of its own do not.
func TestSettingsOfBrokersCount(t *testing.T) { simulated(t, testSettingsOfBrokersCount) }

func testSettingsOfBrokersCount(t *testing.T) {
	c := newRoles(t, nil, "min.insync.replicas=2", "default.replication.factor=2", "num.partitions=3")
	c.start("broker", 11)
	c.lines = []string{"min.insync.replicas=1", "num.partitions=3", "unclean.leader.election.enable=true"}
	c.start("broker", 12)
	c.await(11, "two brokers", serving(2))
	r := c.nodes[11].controller.CreateTopics(t.Context(), []metadata.NewTopic{{Name: "t", Partitions: -1, ReplicationFactor: -1}}, false)[0]
	if r.Err != nil || r.Partitions != 3 || r.ReplicationFactor != 2 {
		t.Errorf("created %+v", r)
	}
	all := metadata.ConfigResource{Type: metadata.ConfigBroker}
	if got := c.nodes[11].controller.Image().Config(all)["min.insync.replicas"]; got != "2" {
		t.Errorf("the cluster has min.insync.replicas=%q, its first broker 2", got)
	}

	var log bytes.Buffer
	warned := &Node{controller: c.nodes[12].controller, ctx: t.Context(), log: zerolog.New(&log)}
	warned.warnOfUnheeded(fileSettings(values(t, c.config(12, "broker")...)))
	for key, want := range map[string]bool{
		`"key":"min.insync.replicas","here":"1","counts":"2"`:                   true,
		`"key":"unclean.leader.election.enable","here":"true","counts":"false"`: true,
		`num.partitions`: false,
	} {
		if strings.Contains(log.String(), key) != want {
			t.Errorf("warned of %s: %v\n%s", key, !want, log.String())
		}
	}
}

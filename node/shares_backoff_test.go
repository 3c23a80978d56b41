package node_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/internal/tests/clustertest"
	"github.com/gregor-broker/gregor/metadata"
)

// TestBackoffBeginsAfterTheUpgrade: before it, a group could not turn its backoff off. COMPAT(0.8)
func TestBackoffBeginsAfterTheUpgrade(t *testing.T) {
	options := clustertest.Options{Nodes: 1, Settings: []string{"share.coordinator.state.topic.num.partitions=1", "offsets.topic.num.partitions=1"}}
	clustertest.Run(t, options, func(t *testing.T, cluster *clustertest.Cluster) {
		c := cluster.Client()
		cluster.CreateTopic("t", 1, 1)
		groupConfig(t, c, "g", "share.auto.offset.reset", "earliest")
		produceNumbers(t, c, "t", 0, 1)
		m := cluster.Client(kgo.ShareGroup("g"), kgo.ConsumeTopics("t"))
		record := poll(t, m, 1)["0"]
		for _, step := range []struct {
			release int
			wait    time.Duration
		}{{8, 0}, {metadata.Release, 4 * time.Second}} {
			standby := metadata.ControllerNode{ID: 9, Release: step.release}
			if outcome, err := cluster.Node(1).Controller.RegisterController(t.Context(), standby); err != nil || outcome.Err != nil {
				t.Fatal(outcome, err)
			}
			record.Ack(kgo.AckRelease)
			released := time.Now()
			if err := m.FlushAcks(t.Context()); err != nil {
				t.Fatal(err)
			}
			if record = poll(t, m, 1)["0"]; time.Since(released).Truncate(2*time.Second) != step.wait {
				t.Errorf("with a node of release %d, the record has waited for %v", step.release, time.Since(released))
			}
		}
	})
}

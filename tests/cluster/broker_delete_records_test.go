package cluster

import (
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregor-broker/gregor/storage/vfs"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
)

func topicWithFiveRecords(c *clustertest.Cluster, replicas int16) *kadm.Client {
	c.CreateTopic("t", 1, replicas)
	c.Produce("t", "a", "b", "c", "d", "e")
	return kadm.NewClient(c.Client())
}

func deleteThreeRecords(t *testing.T, admin *kadm.Client) {
	t.Helper()
	deleted, err := admin.DeleteRecords(t.Context(), kadm.Offsets{"t": {0: {Topic: "t", At: 3}}})
	if err = errors.Join(err, deleted.Error()); err != nil {
		t.Fatal(err)
	}
}

func TestDeleteRecordsSucceedsIfTheLogStartFindsNoSpace(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 1}, func(t *testing.T, c *clustertest.Cluster) {
		admin := topicWithFiveRecords(c, 1)
		rejected := 0
		c.Disk(c.Running()[0]).SetRule(func(op vfs.Op) *vfs.Fault {
			if op.Kind != vfs.OpWrite || !strings.HasSuffix(op.Name, "gregor.log-starts") {
				return nil
			}
			rejected++
			return &vfs.Fault{Err: syscall.ENOSPC}
		})
		if deleteThreeRecords(t, admin); rejected == 0 {
			t.Error("the log start was not written")
		}
	})
}

func TestDeletedRecordsDoNotReturnAfterAKill(t *testing.T) {
	for name, tc := range quickCases(map[string]struct {
		nodes int32
	}{
		"a single broker":               {nodes: 1},
		"all brokers, and a new leader": {nodes: 3},
	}, "a single broker") {
		options := clustertest.Options{Nodes: tc.nodes, Settings: []string{"unclean.leader.election.enable=true"}}
		clustertest.RunCase(t, name, options, func(t *testing.T, c *clustertest.Cluster) {
			admin := topicWithFiveRecords(c, int16(tc.nodes))
			deleteThreeRecords(t, admin)

			leader, returning := c.Image().Topic("t").Partitions[0].Leader, []int32{}
			for _, id := range c.Running() {
				if c.Kill(id); id != leader || tc.nodes == 1 {
					returning = append(returning, id)
				}
			}
			c.StartTogether(returning)
			c.Eventually("a leader", func() error {
				starts, err := admin.ListStartOffsets(t.Context(), "t")
				if err != nil || starts.Error() != nil {
					return fmt.Errorf("%+v: %w", starts, err)
				}
				if got := starts["t"][0].Offset; got != 3 {
					t.Errorf("the log starts at %d, and the records below 3 were deleted", got)
				}
				return nil
			})
		})
	}
}

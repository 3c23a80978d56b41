package broker_test

import (
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/internal/tests/clustertest"
	"github.com/gregor-broker/gregor/storage/vfs"
)

func topicWithFiveRecords(t *testing.T, c *clustertest.Cluster, replicas int16) *kadm.Client {
	t.Helper()
	client := c.Client(kgo.DefaultProduceTopic("t"))
	admin := kadm.NewClient(client)
	if _, err := admin.CreateTopic(t.Context(), 1, replicas, nil, "t"); err != nil {
		t.Fatal(err)
	}
	for range 5 {
		if err := client.ProduceSync(t.Context(), kgo.StringRecord("v")).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	return admin
}

func deleteThreeRecords(t *testing.T, admin *kadm.Client) {
	t.Helper()
	deleted, err := admin.DeleteRecords(t.Context(), kadm.Offsets{"t": {0: {Topic: "t", At: 3}}})
	if err = errors.Join(err, deleted.Error()); err != nil {
		t.Fatal(err)
	}
}

func TestDeleteRecordsSucceedsIfTheLogStartFindsNoSpace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, clustertest.Options{Nodes: 1})
		admin := topicWithFiveRecords(t, c, 1)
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
	for name, tc := range map[string]struct {
		nodes int32
	}{
		"a single broker":               {nodes: 1},
		"all brokers, and a new leader": {nodes: 3},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				c := clustertest.New(t, clustertest.Options{Nodes: tc.nodes, Settings: []string{"unclean.leader.election.enable=true"}})
				admin := topicWithFiveRecords(t, c, int16(tc.nodes))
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
		})
	}
}

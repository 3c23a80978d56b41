package cluster

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

func TestWaitingRecordsAreNoLag(t *testing.T) {
	withDoctor(t, doctorNodes(1, "testing.enable=true"), func(t *testing.T, c doctorCluster) {
		c.CreateTopic("orders", 1, 1, "delivery.delay.ms=600000")
		c.Produce("orders", "early", "early")
		pass(5 * time.Minute)
		c.Produce("orders", "late", "late", "late")
		for group, offset := range map[string]int64{"billing": 0, "from-latest": 5} {
			c.must(nil, c.admin().CommitAllOffsets(t.Context(), group, kadm.Offsets{"orders": {0: {At: offset}}}))
		}
		const labels = `{consumergroup="billing",partition="0",topic="orders"} `
		n := c.Node(1)
		c.finds()
		n.AwaitPage("/metrics/kafka", "kafka_consumergroup_lag"+labels+"0\n", "gregor_group_lag_seconds"+labels+"0\n")
		n.AwaitPage("/ui/topics/orders", "5 records wait")

		pass(5*time.Minute + 90*time.Second)
		c.finds(`note group-no-members: Group billing has no members, and a lag of 2 in orders`)
		n.AwaitPage("/metrics/kafka", "kafka_consumergroup_lag"+labels+"2\n", "gregor_group_lag_seconds"+labels+"9")
		n.AwaitPage("/ui/topics/orders", "3 records wait", "early")
		n.AwaitPage("/ui/group?id=billing", "3 waiting", "2 <small>records")
	})
}

// The group has committed only in another topic, and would begin at the end of the log after its restart.
func TestRestartBeforeTheFirstRecordIsDue(t *testing.T) {
	for name, opts := range quickCases(map[string][]kgo.Opt{"classic": nil, "consumer": {kgo.ServerSideBalancer()}}, "classic") {
		t.Run(name, func(t *testing.T) {
			withDoctor(t, doctorNodes(1), func(t *testing.T, c doctorCluster) {
				c.CreateTopic("orders", 1, 1, "delivery.delay.ms=600000")
				c.CreateTopic("of-others", 1, 1, "delivery.delay.ms=600000")
				c.CreateTopic("first-tries", 1, 1)
				var elsewhere kadm.Offsets
				elsewhere.AddOffset("first-tries", 0, 0, -1)
				c.must(nil, c.admin().CommitAllOffsets(t.Context(), "billing", elsewhere))
				c.Produce("orders", "retry")
				opts := append(opts, kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()))
				member := c.keepPolling(c.member("worker", opts...))
				pass(30 * time.Second)
				member.Close()
				pass(10 * time.Minute)
				c.finds(`Group billing has no members, and a lag of 1 in orders`)
				if offsets, err := c.admin().FetchOffsets(t.Context(), "billing"); len(offsets) != 2 {
					t.Errorf("the group has the offsets %v, %v", offsets, err)
				}
				c.consume(c.member("worker", opts...), 1)
			})
		})
	}
}

// With an offset, such a group would read the same records after each restart.
func TestGroupThatNeverCommitsGetsNoOffsetInADelayedTopic(t *testing.T) {
	withDoctor(t, doctorNodes(1), func(t *testing.T, c doctorCluster) {
		c.CreateTopic("orders", 1, 1, "delivery.delay.ms=600000")
		c.keepPolling(c.member("cache"))
		pass(30 * time.Second)
		if offsets, err := c.admin().FetchOffsets(t.Context(), "billing"); err != nil || len(offsets) != 0 {
			t.Errorf("the group has the offsets %v, %v", offsets, err)
		}
	})
}

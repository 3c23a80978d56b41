package oncluster

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
)

func TestWaitingRecordsAreNoLag(t *testing.T) {
	simulate(t, nodes(1, "testing.enable=true"), func(t *testing.T, c cluster) {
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

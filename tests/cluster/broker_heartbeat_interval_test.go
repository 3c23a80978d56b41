package cluster

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/coordinator/runtime"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
)

// librdkafka uses the interval as the timeout of its heartbeats, so only a test broker shortens its interval.
func TestHeartbeatIntervalOfEachClient(t *testing.T) {
	const kafkas = 5 * time.Second
	for _, tc := range []struct {
		software, setting string
		want              time.Duration
	}{
		{"apache-kafka-java", "testing.enable=false", runtime.QuickBeat},
		{"librdkafka", "testing.enable=false", kafkas},
		{"confluent-kafka-python", "testing.enable=false", kafkas},
		{"librdkafka", "testing.enable=true", runtime.QuickBeat},
	} {
		options := clustertest.Options{Nodes: 1, Settings: []string{tc.setting}}
		clustertest.RunCase(t, tc.software+","+tc.setting, options, func(t *testing.T, c *clustertest.Cluster) {
			join := kmsg.NewPtrConsumerGroupHeartbeatRequest()
			join.Group, join.MemberID, join.RebalanceTimeoutMillis = "g", "m", 60_000
			join.SubscribedTopicNames, join.Topics = []string{"orders"}, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
			resp, err := clustertest.AskCoordinator(t, c.Client(kgo.SoftwareNameAndVersion(tc.software, "1")), "g", join)
			if err != nil {
				t.Fatal(err)
			}
			if got := time.Duration(resp.(*kmsg.ConsumerGroupHeartbeatResponse).HeartbeatIntervalMillis) * time.Millisecond; got != tc.want {
				t.Errorf("the interval is %v, want %v", got, tc.want)
			}
		})
	}
}

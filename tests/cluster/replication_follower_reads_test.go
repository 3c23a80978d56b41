package cluster

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

func TestConsumerLeavesAFollowerThatStopsCopying(t *testing.T) {
	testutil.OnlyInFull(t, "waits for seconds on the real clock")
	for _, fault := range []string{"full", "stalled"} {
		// Behind the hung disk, a change of the ISR waits for a mutex, which would stop a simulated clock.
		options := clustertest.Options{Voters: 3, RealClock: fault == "stalled"}
		clustertest.RunCase(t, fault, options, func(t *testing.T, cluster *clustertest.Cluster) {
			for id := int32(1); id <= 3; id++ {
				cluster.NodeSettings[id] = []string{fmt.Sprint("broker.rack=rack-", id), "replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector"}
			}
			c := startStallingCluster(t, cluster, "1", [][]int32{{1, 2, 3}}, "log.dir.min.free.bytes=1048576")
			var fetches fetchedFrom
			producer, consumer := c.producer(), c.Client(kgo.ConsumeTopics("t"), kgo.Rack("rack-3"), kgo.WithHooks(&fetches))
			pass := func(records int) {
				for range records {
					c.write(producer, 0, "v")()
					ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
					got := consumer.PollFetches(ctx)
					if cancel(); got.NumRecords() != 1 {
						t.Fatalf("%d records: %v", got.NumRecords(), got.Err())
					}
				}
			}
			if pass(10); fetches.count(3) < 5 {
				t.Fatalf("%d fetches from the follower", fetches.count(3))
			}
			if fault == "full" {
				c.full.Store(3)
			} else {
				c.hang(3)
			}
			pass(1)
			c.Node(1).Await("broker 3 is degraded", func(img *metadata.Image) bool { return img.Broker(3).Condition() != metadata.Healthy })
			pass(3)
			before := fetches.count(3)
			if pass(10); fetches.count(3) != before {
				t.Errorf("the consumer went back to the follower %d times", fetches.count(3)-before)
			}
		})
	}
}

// TestNearestReplicaServes: a consumer in the rack of a follower is sent there
// and reads what is written from then on (KIP-392).
func TestNearestReplicaServes(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Voters: 3}, func(t *testing.T, c *clustertest.Cluster) {
		for id := int32(1); id <= 3; id++ {
			c.NodeSettings[id] = []string{fmt.Sprintf("broker.rack=rack-%d", id), "replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector"}
		}
		c.StartTogether([]int32{1, 2, 3})
		c.AwaitBrokers(3)
		c.CreateTopicOn("t", [][]int32{{1, 2, 3}})
		w := clustertest.StartWriter(t, c)
		var h fetchedFrom
		cl := c.Client(kgo.ConsumeTopics("t"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.Rack("rack-2"), kgo.WithHooks(&h))
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		for next := int64(0); h.count(2) < 20; {
			f := cl.PollFetches(ctx)
			if err := f.Err(); err != nil {
				t.Fatal(err)
			}
			f.EachRecord(func(r *kgo.Record) {
				if r.Offset != next {
					t.Fatalf("offset %d, want %d", r.Offset, next)
				}
				next++
			})
		}
		w.Stop()
		t.Logf("fetches from the leader %d, from the replica in the rack %d, from the other %d", h.count(1), h.count(2), h.count(3))
		if h.count(3) > 0 || h.count(1) > h.count(2) {
			t.Error("the consumer reads elsewhere")
		}
	})
}

// fetchedFrom counts the fetches that a client sent to each broker.
type fetchedFrom struct {
	mu sync.Mutex
	n  map[int32]int
}

func (h *fetchedFrom) OnBrokerE2E(meta kgo.BrokerMetadata, key int16, _ kgo.BrokerE2E) {
	if key != 1 {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.n == nil {
		h.n = map[int32]int{}
	}
	h.n[meta.NodeID]++
}

func (h *fetchedFrom) count(id int32) int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.n[id]
}

package node

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/storage/vfs"
)

func TestConsumerLeavesAFollowerThatStopsCopying(t *testing.T) {
	for _, fault := range []string{"full", "stalled"} {
		runSimulated(t, fault, func(t *testing.T) {
			c := &stallingCluster{testCluster: newCluster(t, 3, "log.dir.min.free.bytes=1048576"), disks: map[int32]*vfs.Faulty{}}
			var full atomic.Bool
			for id := int32(1); id <= 3; id++ {
				c.own[id] = []string{fmt.Sprint("broker.rack=rack-", id), "replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector"}
				c.disks[id] = vfs.NewFaulty(vfs.NewMem(), nil)
				c.files[id] = fillable{c.disks[id], func() bool { return id == 3 && full.Load() }}
			}
			c.start(bothRoles, 1, 2, 3)
			c.await(1, "three brokers", serving(3))
			topic := metadata.NewTopic{Name: "t", Partitions: -1, ReplicationFactor: -1, Assignment: []metadata.PartitionAssignment{{Replicas: []int32{1, 2, 3}}}}
			if r := c.nodes[1].controller.CreateTopics(t.Context(), []metadata.NewTopic{topic}, false); r[0].Err != nil {
				t.Fatal(r)
			}
			var fetches fetchedFrom
			producer, consumer := c.producer(), c.client(kgo.ConsumeTopics("t"), kgo.Rack("rack-3"), kgo.WithHooks(&fetches))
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
			if full.Store(fault == "full"); fault == "stalled" {
				c.hang(3)
			}
			pass(1)
			c.await(1, "broker 3 is degraded", func(img *metadata.Image) bool { return img.Broker(3).Condition() != metadata.Healthy })
			pass(3)
			before := fetches.count(3)
			if pass(10); fetches.count(3) != before {
				t.Errorf("the consumer went back to the follower %d times", fetches.count(3)-before)
			}
		})
	}
}

package cluster

import (
	"context"
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/storage"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
)

// TestReassignment: a partition moves to other brokers while it is written to.
// Nothing acknowledged is lost, and the logs of who left are gone.
func TestReassignment(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 3, Voters: 3}, func(t *testing.T, c *clustertest.Cluster) {
		c.CreateTopicOn("t", [][]int32{{1}})
		w := clustertest.StartWriter(t, c)
		w.Await(100)
		for _, to := range [][]int32{{1, 2}, {3, 2}, {3}} {
			move := []metadata.Reassignment{{Topic: "t", Partition: 0, Replicas: to}}
			if res, err := c.Node(2).Controller.Reassign(t.Context(), move, true); err != nil || res[0].Err != nil {
				t.Fatal(res, err)
			}
			c.Await(fmt.Sprintf("moved to %v", to), func(img *metadata.Image) bool {
				p := img.Topic("t").Partitions[0]
				return len(p.Replicas) == len(to) && len(p.ISR) == len(to) && p.Leader == to[0] && len(p.Adding) == 0
			})
			w.Await(w.Count() + 100)
		}
		acked, gap := w.Stop()
		t.Logf("%d records acknowledged, the longest gap %v", len(acked), gap)
		if missing := clustertest.MissingValues(c, "t", acked); len(missing) > 0 {
			t.Errorf("%d of %d acknowledged records are lost", len(missing), len(acked))
		}
		for _, id := range []int32{1, 2} {
			if c.Node(id).Logs.Log(storage.TopicPartition{Topic: "t"}) != nil {
				t.Errorf("node %d still has a log", id)
			}
		}
	})
}

// setConfigs sets keys of a topic or of a broker; an empty value deletes.
func setConfigs(t *testing.T, c *clustertest.Cluster, r metadata.ConfigResource, configs map[string]string) {
	t.Helper()
	change := metadata.ConfigAlteration{Resource: r}
	for k, v := range configs {
		op := metadata.ConfigOp{Key: k, Kind: metadata.ConfigSet, Value: &v}
		if v == "" {
			op = metadata.ConfigOp{Key: k, Kind: metadata.ConfigDelete}
		}
		change.Ops = append(change.Ops, op)
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	for _, n := range c.Nodes() {
		if err := n.Controller.AlterConfigs(ctx, []metadata.ConfigAlteration{change}, false)[0].Err; err != nil {
			t.Fatal(err)
		}
		return
	}
}

// TestThrottledReassignment: a partition that moves to another broker takes the
// time that the throttle gives it, on the leader's side or the follower's, stands
// still while nothing is allowed, and finishes when the throttle is lifted
// (KIP-73).
func TestThrottledReassignment(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 2, Voters: 2, Settings: []string{"replica.fetch.max.bytes=65536"}}, func(t *testing.T, c *clustertest.Cluster) {
		broker := func(id int32) metadata.ConfigResource {
			return metadata.ConfigResource{Type: metadata.ConfigBroker, Name: strconv.Itoa(int(id))}
		}
		cl := c.Client(kgo.ProducerBatchCompression(kgo.NoCompression()))
		for _, side := range []struct {
			name, list string
			limited    int32 // broker
		}{{"leader", "0:1", 1}, {"follower", "*", 2}} {
			topic := metadata.ConfigResource{Type: metadata.ConfigTopic, Name: side.name}
			c.CreateTopicOn(side.name, [][]int32{{1}})
			const size, count, rate = 32 << 10, 64, 512 << 10 // 2 MiB, which take about 4 s
			for i := range count {
				if err := cl.ProduceSync(t.Context(), &kgo.Record{Topic: side.name, Value: fmt.Appendf(make([]byte, size), "%d", i)}).FirstErr(); err != nil {
					t.Fatal(err)
				}
			}
			setConfigs(t, c, broker(side.limited), map[string]string{side.name + ".replication.throttled.rate": strconv.Itoa(rate)})
			setConfigs(t, c, topic, map[string]string{side.name + ".replication.throttled.replicas": side.list})
			began := time.Now()
			move := func(to ...int32) {
				t.Helper()
				if res, err := c.Node(1).Controller.Reassign(t.Context(), []metadata.Reassignment{{Topic: side.name, Replicas: to}}, true); err != nil || res[0].Err != nil {
					t.Fatal(res, err)
				}
			}
			move(1, 2)
			inSync := func(n int) func(*metadata.Image) bool {
				return func(img *metadata.Image) bool {
					p := img.Topic(side.name).Partitions[0]
					return len(p.ISR) == n && len(p.Replicas) == n && len(p.Adding) == 0
				}
			}
			c.Node(1).Await("moved", inSync(2))
			took, least := time.Since(began), time.Duration(size*count/rate-1)*time.Second
			t.Logf("%s: %v", side.name, took)
			if took < least {
				t.Errorf("%s: %d bytes moved in %v, at %d bytes per second", side.name, size*count, took, rate)
			}

			setConfigs(t, c, broker(side.limited), map[string]string{side.name + ".replication.throttled.rate": "1"})
			move(1)
			c.Node(2).Await("moved back", inSync(1))
			move(1, 2)
			asLeader, asFollower := c.Node(1).Partitions.Throttles()
			if side.name == "follower" {
				asLeader, asFollower = c.Node(2).Partitions.Throttles()
				asLeader, asFollower = asFollower, asLeader
			}
			if asLeader.Limit != 1 || asLeader.Bytes < size*count || asFollower.Bytes != 0 {
				t.Errorf("%s: %+v, the other side %+v", side.name, asLeader, asFollower)
			}
			c.Node(2).Await("moving", func(img *metadata.Image) bool { return len(img.Topic(side.name).Partitions[0].Replicas) == 2 })
			lifted := time.Now()
			setConfigs(t, c, broker(side.limited), map[string]string{side.name + ".replication.throttled.rate": ""})
			c.Node(1).Await("moved once the throttle was lifted", inSync(2))
			t.Logf("%s: lifted, %v", side.name, time.Since(lifted))
			if st, _ := c.Node(side.limited).Partitions.Throttles(); side.name == "leader" && st.Limit != unthrottled {
				t.Errorf("%+v", st)
			}
		}
	})
}

const unthrottled = 1<<63 - 1

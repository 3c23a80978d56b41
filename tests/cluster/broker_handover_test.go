package cluster

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/storage/vfs"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// ledBy1 is a cluster of three brokers with one partition, which broker 1 leads at first.
type ledBy1 struct {
	*clustertest.Cluster
	t     *testing.T
	admin *kadm.Client
}

func withLedBy1(t *testing.T, test func(*testing.T, *ledBy1)) {
	clustertest.Run(t, clustertest.Options{Nodes: 3, Settings: []string{"min.insync.replicas=2"}}, func(t *testing.T, c *clustertest.Cluster) {
		c.CreateTopicOn("t", [][]int32{{1, 2, 3}})
		test(t, &ledBy1{c, t, kadm.NewClient(c.Client())})
	})
}

func (c *ledBy1) check(_ any, err error) {
	if c.t.Helper(); err != nil {
		c.t.Fatal(err)
	}
}

func (c *ledBy1) partition() *metadata.Partition { return c.Image().Topic("t").Partitions[0] }

func (c *ledBy1) assign(replicas ...int32) {
	c.check(c.admin.AlterPartitionAssignments(c.t.Context(), kadm.AlterPartitionAssignmentsReq{"t": {0: replicas}}))
}

// elect2 returns the partition's result.
func (c *ledBy1) elect2() error {
	c.assign(2, 1, 3)
	results, err := c.admin.ElectLeaders(c.t.Context(), kadm.ElectPreferredReplica, kadm.TopicsSet{"t": {0: {}}})
	c.check(nil, err)
	return results["t"][0].Err
}

// lag keeps the records of broker 1 from a follower, and returns when the follower lacks some.
func (c *ledBy1) lag(follower int32, length time.Duration) {
	time.AfterFunc(length, c.Network.Cut(clustertest.IP(1), clustertest.IP(follower)))
	time.Sleep(100 * time.Millisecond) // simulated time, in which the producer writes
}

// writeDuring runs a producer without idempotence, and fails unless the log then has each record once, at its acknowledged offset.
func (c *ledBy1) writeDuring(acks kgo.Acks, event func()) {
	client := c.Client(kgo.DefaultProduceTopic("t"), kgo.DisableIdempotentWrite(), kgo.RequiredAcks(acks), kgo.ProducerLinger(0))
	ctx, stop := context.WithCancel(c.t.Context())
	var writing sync.WaitGroup
	defer writing.Wait()
	defer stop()
	var written atomic.Int64
	writing.Go(func() {
		for backoff.Sleep(ctx, 20*time.Millisecond) == nil {
			r, err := client.ProduceSync(c.t.Context(), kgo.StringRecord("v")).First()
			if want := written.Add(1) - 1; err != nil || r.Offset != want {
				c.t.Errorf("record %d is at offset %d: %v", want, r.Offset, err)
				return
			}
		}
	})
	awaitWrites := func() {
		before := written.Load()
		c.Eventually("more records", func() error {
			if written.Load() < before+50 && !c.t.Failed() {
				return errors.New("the producer waits")
			}
			return nil
		})
	}
	awaitWrites()
	event()
	awaitWrites()
}

func (c *ledBy1) awaitLeader2() {
	c.Eventually("the new leader", func() error {
		if p := c.partition(); p.Leader != 2 {
			return fmt.Errorf("%+v", p)
		}
		return nil
	})
}

// Without a handover, a lagging successor loses records with acks=1, and another lagging follower causes a retry with acks=all.
func TestPlannedLeaderChangesHarmNoRecord(t *testing.T) {
	for name, change := range quickCases(map[string]func(*ledBy1){
		"shutdown":     func(c *ledBy1) { c.Stop(1) },
		"reassignment": func(c *ledBy1) { c.assign(2, 3) },
		"election": func(c *ledBy1) {
			if err := c.elect2(); err != nil || c.partition().Leader != 2 {
				c.t.Errorf("after the response: %v, %+v", err, c.partition())
			}
		},
		"maintenance": func(c *ledBy1) {
			c.check(c.admin.AlterBrokerConfigs(c.t.Context(), []kadm.AlterConfig{{Name: "broker.mode", Value: new("maintenance")}}, 1))
		},
	}, "shutdown", "election") {
		for lagging, acks := range map[int32]kgo.Acks{2: kgo.LeaderAck(), 3: kgo.AllISRAcks()} {
			t.Run(fmt.Sprint(name, " while broker ", lagging, " lags"), func(t *testing.T) {
				withLedBy1(t, func(t *testing.T, c *ledBy1) {
					c.writeDuring(acks, func() {
						c.lag(lagging, 1500*time.Millisecond)
						change(c)
						c.awaitLeader2()
					})
				})
			})
		}
	}
}

func TestElectionContinuesAfterItsTimeout(t *testing.T) {
	testutil.OnlyInFull(t, "runs three brokers beyond an election's timeout")
	withLedBy1(t, func(t *testing.T, c *ledBy1) {
		c.assign(2, 1, 3)
		c.writeDuring(kgo.LeaderAck(), func() {
			c.lag(2, 2*time.Second)
			resp := ask[*kmsg.ElectLeadersResponse](dialNode(t, c.Cluster, 3), &kmsg.ElectLeadersRequest{Version: 2, TimeoutMillis: 500})
			if got := resp.Topics[0].Partitions[0]; got.ErrorCode != kerr.RequestTimedOut.Code {
				t.Errorf("%+v", got)
			}
			c.awaitLeader2()
		})
	})
}

func TestStopMovesDrainedPartitionsWithoutWaitingForOthers(t *testing.T) {
	withLedBy1(t, func(t *testing.T, c *ledBy1) {
		c.CreateTopicOn("drained", [][]int32{{1, 2}})
		meanwhile := make(chan *metadata.Image, 1)
		c.writeDuring(kgo.LeaderAck(), func() {
			hangs, resumes := make(chan struct{}), make(chan struct{})
			tellHang := sync.OnceFunc(func() { close(hangs) })
			c.Disk(3).SetRule(func(op vfs.Op) *vfs.Fault {
				if op.Kind != vfs.OpWrite || !strings.HasSuffix(op.Name, ".log") {
					return nil
				}
				tellHang()
				return &vfs.Fault{Until: resumes}
			})
			<-hangs
			time.AfterFunc(500*time.Millisecond, func() {
				meanwhile <- c.Image()
				close(resumes)
			})
			c.Stop(1)
		})
		img := <-meanwhile
		if lagging, drained := img.Topic("t").Partitions[0], img.Topic("drained").Partitions[0]; lagging.Leader != 1 || drained.Leader != 2 {
			t.Errorf("while the follower lags: %+v and %+v", lagging, drained)
		}
		c.Start(1)
		if got := c.Image().Broker(1).Degradation(); got != metadata.Healthy {
			t.Errorf("after the restart, the broker is %s", got)
		}
	})
}

func TestStopBelowMinISRDuplicatesNothing(t *testing.T) {
	withLedBy1(t, func(t *testing.T, c *ledBy1) {
		c.writeDuring(kgo.AllISRAcks(), func() {
			c.Stop(3)
			c.lag(2, 2*time.Second)
			c.Stop(2)
			time.Sleep(15 * time.Second) // simulated time, in which a request that was appended would time out
			c.Start(2)
		})
	})
}

func TestThreeSecondsOfSilenceChangeNoLeader(t *testing.T) {
	withLedBy1(t, func(t *testing.T, c *ledBy1) {
		before := c.partition().PartitionEpoch
		for _, id := range c.Running() {
			time.Sleep(2 * time.Second) // The failure detector suspects only a node that it has heard.
			heal := c.Unplug(id)
			time.Sleep(3 * time.Second) // simulated time
			heal()
		}
		if p := c.partition(); p.PartitionEpoch != before {
			t.Errorf("%+v", p)
		}
	})
}

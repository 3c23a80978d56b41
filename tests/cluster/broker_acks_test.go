package cluster

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// writeOneRecord is a request for partition 0 of a topic.
func writeOneRecord(topic string, acks int16, producer *protocol.Producer, value string) *kmsg.ProduceRequest {
	batch := protocol.AppendBatch(nil, protocol.BatchParams{BaseTimestamp: time.Now().UnixMilli(), Producer: producer}, []protocol.Record{{Value: []byte(value)}})
	return &kmsg.ProduceRequest{Version: 9, Acks: acks, TimeoutMillis: 100, Topics: []kmsg.ProduceRequestTopic{
		{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}}},
	}}
}

func TestAcksOneSurvivesOneFailure(t *testing.T) {
	cutBetween := func(c *clustertest.Cluster, a, b int32) {
		c.Network.Cut(clustertest.IP(a), clustertest.IP(b))
		c.Network.Cut(clustertest.IP(b), clustertest.IP(a))
	}
	const anyPause = time.Minute
	freeze := func(c *clustertest.Cluster, _, next, _ int32) { c.Unplug(next) }
	breakPath := func(c *clustertest.Cluster, leader, next, _ int32) { cutBetween(c, leader, next) }
	for name, test := range quickCases(map[string]struct {
		fail             func(c *clustertest.Cluster, leader, next, third int32)
		nextIsController bool
		// longestPause is 0 if nothing is acknowledged, and anyPause if the writer may be sent away.
		longestPause time.Duration
	}{
		"the leader is cut off from the other brokers": {fail: func(c *clustertest.Cluster, leader, next, third int32) {
			cutBetween(c, leader, next)
			cutBetween(c, leader, third)
		}},
		"a follower freezes":                    {fail: freeze, longestPause: 1100 * time.Millisecond},
		"the path to the next leader is broken": {fail: breakPath, longestPause: 1100 * time.Millisecond},
		"the controller freezes":                {fail: freeze, nextIsController: true, longestPause: 4 * time.Second},
		"the path to the controller is broken":  {fail: breakPath, nextIsController: true, longestPause: anyPause},
	}, "the leader is cut off from the other brokers", "a follower freezes") {
		clustertest.RunCase(t, name, clustertest.Options{Nodes: 3, Voters: 3}, func(t *testing.T, c *clustertest.Cluster) {
			third := c.Image().ControllerID()
			leader, next := third%3+1, (third+1)%3+1
			if test.nextIsController {
				next, third = third, next
			}
			c.CreateTopicOn("t", [][]int32{{leader, next, third}})
			c.Produce("t", "first")
			conn := dialNode(t, c, leader)
			pass(3 * time.Second) // the failure detector judges only nodes that it has heard from
			test.fail(c, leader, next, third)
			var acknowledged []string
			var longest time.Duration
			for began := time.Now(); time.Since(began) < testutil.Size(8*time.Second, 20*time.Second); time.Sleep(100 * time.Millisecond) {
				asked, value := time.Now(), fmt.Sprint(len(acknowledged))
				if ask[*kmsg.ProduceResponse](conn, writeOneRecord("t", 1, nil, value)).Topics[0].Partitions[0].ErrorCode != 0 {
					break
				}
				acknowledged, longest = append(acknowledged, value), max(longest, time.Since(asked))
			}
			if longest > test.longestPause || len(acknowledged) < 40 && test.longestPause > 0 && test.longestPause != anyPause {
				t.Errorf("%d records were acknowledged, one after %v", len(acknowledged), longest)
			}
			c.Node(third).Await("the ISR shrinks", func(img *metadata.Image) bool { return len(img.Topic("t").Partitions[0].ISR) == 2 })
			want := append([]string{"first"}, acknowledged...)
			if got := c.Node(third).Read("t", len(want)); !slices.Equal(got[:len(want)], want) {
				t.Errorf("the partition has %q, want %q", got, want)
			}
		})
	}
}

func TestAcksOneSurvivesAStopOfAllBrokersInTurn(t *testing.T) {
	o := clustertest.Options{Voters: 1, SeparateRoles: true}
	clustertest.Run(t, o, func(t *testing.T, c *clustertest.Cluster) {
		c.StartTogether([]int32{1, 2, 3})
		c.AwaitBrokers(2)
		c.CreateTopicOn("t", [][]int32{{3, 2}}, "min.insync.replicas=2")
		c.Produce("t", "committed")
		c.Stop(2)
		c.AwaitISR("t", 1)
		resp := ask[*kmsg.ProduceResponse](dialNode(t, c, 3), writeOneRecord("t", 1, nil, "only at the last broker"))
		testutil.Must(t, kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode))
		c.Stop(3)
		c.Start(2)
		c.Start(3)
		c.AwaitISR("t", 2)
		c.Node(2).WantValues("t", "committed", "only at the last broker")
	})
}

func TestSecondBatchDoesNotLockOutTheFirstAfterAFailover(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 3}, func(t *testing.T, c *clustertest.Cluster) {
		c.CreateTopicOn("t", [][]int32{{3, 1, 2}})
		c.Kill(3)
		c.Node(1).Await("the failover", func(img *metadata.Image) bool { return img.Topic("t").Partitions[0].Leader == 1 })
		conn := dialNode(t, c, 1)
		for _, step := range []struct {
			sequence int32
			value    string
			want     error
		}{{1, "cancelled", kerr.RequestTimedOut}, {0, "created", nil}, {1, "cancelled", nil}} {
			resp := ask[*kmsg.ProduceResponse](conn, writeOneRecord("t", -1, &protocol.Producer{ID: 7, BaseSequence: step.sequence}, step.value))
			if err := kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode); err != step.want {
				t.Fatalf("%+v: %v", step, err)
			}
		}
		c.Node(1).WantValues("t", "created", "cancelled")
	})
}

// franz-go fetches metadata at most every five seconds, and waits for that after most retriable errors.
func TestFranzGoRetriesSoonWhereItIsUnknown(t *testing.T) {
	settings := []string{"producer.id.expiration.ms=2000", "producer.id.expiration.check.interval.ms=100"}
	clustertest.Run(t, clustertest.Options{Nodes: 1, Settings: settings}, func(t *testing.T, c *clustertest.Cluster) {
		c.CreateTopic("t", 1, 1)
		client := c.Client(kgo.DefaultProduceTopic("t"), kgo.ProducerLinger(0))
		p, err := c.Node(1).Partitions.Partition("t", 0)
		if err != nil {
			t.Fatal(err)
		}
		for i, doubts := range []bool{false, false, true} {
			time.Sleep(3 * time.Second) // the producer expires
			if client.ForceMetadataRefresh(); doubts {
				p.ExpectRetries()
			}
			began := time.Now()
			_, err := client.ProduceSync(t.Context(), kgo.StringRecord("v")).First()
			if took := time.Since(began); err != nil || took > 400*time.Millisecond || (took > 100*time.Millisecond) != doubts {
				t.Errorf("record %d: %v after %v", i, err, took)
			}
		}
	})
}

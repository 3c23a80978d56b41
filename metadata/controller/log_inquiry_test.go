package controller

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/internal/rpc"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/memstore"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// aloneInSync has a leader propose to be the only one in sync.
func aloneInSync(t *testing.T, leader *Controller) {
	t.Helper()
	eventually(t, leader, "the topic", func(img *metadata.Image) bool { return img.Topic("t") != nil })
	topic := leader.Image().Topic("t")
	p := topic.Partitions[0]
	r := leader.AlterPartition(testContext(t), []metadata.ISRChange{{
		Topic: topic.ID, LeaderEpoch: p.LeaderEpoch, PartitionEpoch: p.PartitionEpoch,
		NewISR: []metadata.ISRMember{{BrokerID: leader.opts.NodeID, BrokerEpoch: leader.BrokerEpoch()}},
	}})
	if r[0].Err != nil {
		t.Fatal(r)
	}
}

func ledBy(id int32) func(*metadata.Image) bool {
	return func(img *metadata.Image) bool { return img.Topic("t").Partitions[0].Leader == id }
}

// TestUncleanLeaderIsTheLongest: where an unclean election is permitted or asked
// for, the live replica with the longest log leads. Who does not say what it has is waited
// for, and nobody else has to wait for that.
func TestUncleanLeaderIsTheLongest(t *testing.T) {
	for _, forced := range []bool{false, true} {
		t.Run(fmt.Sprint("forced ", forced), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				more := func(o *Options) {
					id := o.NodeID
					o.UncleanLeaderElection = !forced
					o.LogEnds = func(asked []metadata.PartitionID) []ReplicaEnd {
						return slices.Repeat([]ReplicaEnd{{LogEnd: metadata.LogEnd{Epoch: 1, Offset: int64(10 * id)}, Known: true}}, len(asked))
					}
				}
				w, store := threeBrokers(t, nil, more)
				session := w.nodes[1].opts.SessionTimeout
				fourth := start(t, Options{Store: store, NodeID: 4, Call: w.call})
				replicated(t, w.nodes[1], 4, 1, 2, 3)
				if r := w.nodes[1].CreateTopics(testContext(t), []metadata.NewTopic{{
					Name: "whole", Partitions: -1, ReplicationFactor: -1, Assignment: []metadata.PartitionAssignment{{Replicas: []int32{4, 1}}},
				}}, false); r[0].Err != nil {
					t.Fatal(r)
				}
				aloneInSync(t, fourth)
				hang := func(yes bool) {
					w.mu.Lock()
					defer w.mu.Unlock()
					w.hung[3] = yes
				}
				hang(true)
				began := time.Now()
				if err := fourth.Close(); err != nil {
					t.Fatal(err)
				}
				eventually(t, w.nodes[1], "a leader that is in sync", func(img *metadata.Image) bool {
					return img.Topic("whole").Partitions[0].Leader == 1
				})
				time.Sleep(session / 2) // 3 does not answer
				create(t, w.nodes[1], "other", 1)
				if waited := time.Since(began) - session/2; waited > time.Second {
					t.Errorf("others waited %v for what brokers say of their logs", waited)
				}
				if !ledBy(metadata.NoLeader)(w.nodes[1].Image()) {
					t.Errorf("elected without knowing what 3 has: %+v", w.nodes[1].Image().Topic("t").Partitions[0])
				}
				elect := func() error {
					results, err := w.nodes[2].ElectLeaders(testContext(t), metadata.UncleanElection, []metadata.TopicPartitions{{Topic: "t", Partitions: []int32{0}}})
					if err != nil {
						t.Fatal(err)
					}
					return results[0].Err
				}
				if forced {
					if err := elect(); !errors.Is(err, kerr.EligibleLeadersNotAvailable) {
						t.Errorf("asked for while 3 does not say what it has: %v", err)
					}
				}
				hang(false)
				if forced {
					if err := elect(); err != nil {
						t.Error(err)
					}
				}
				eventually(t, w.nodes[1], "the longest log", ledBy(3))
				elections := int64(0)
				for _, n := range w.nodes {
					elections += n.UncleanElections()
				}
				if elections != 1 {
					t.Errorf("%d unclean elections", elections)
				}
			})
		})
	}
}

// TestSilentReplicaIsPassedOver: a broker that is up and never says what it has, as when
// a disk hangs, holds up an unclean election that is permitted for as long as a session
// lasts. The wait for the broker that is down runs at the same time.
func TestSilentReplicaIsPassedOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, store := threeBrokers(t, nil, func(o *Options) { o.UncleanLeaderElection = true })
		session := w.nodes[1].opts.SessionTimeout
		fourth := start(t, Options{Store: store, NodeID: 4, Call: w.call})
		replicated(t, w.nodes[1], 4, 1, 2, 3)
		aloneInSync(t, fourth)
		w.mu.Lock()
		w.hung[2] = true
		w.mu.Unlock()
		began := time.Now()
		if err := fourth.Close(); err != nil {
			t.Fatal(err)
		}
		eventually(t, w.nodes[1], "a leader", ledBy(1))
		if waited := time.Since(began); waited < session || waited > session+time.Second {
			t.Errorf("waited %v; a session is %v", waited, session)
		}
	})
}

// TestNothingFailedNothingLost: all brokers stop in order, one after the other, and start
// again. The last one has everything, and leads again though others are up before and
// unclean elections are permitted.
func TestNothingFailedNothingLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := memstore.New()
		c := start(t, Options{Store: store, NodeID: 9, ControllerOnly: true, UncleanLeaderElection: true})
		w := &way{nodes: map[int32]*Controller{9: c}, hung: map[int32]bool{}}
		run := func(id int32, previous int64) *Controller {
			return start(t, Options{Store: store, NodeID: id, BrokerOnly: true, Call: w.call, PreviousBrokerEpoch: previous})
		}
		var brokers []*Controller
		for id := int32(1); id <= 3; id++ {
			brokers = append(brokers, run(id, 0))
		}
		replicated(t, c, 1, 2, 3)
		for _, b := range brokers {
			if err := b.ControlledShutdown(testContext(t)); err != nil {
				t.Fatal(err)
			}
			if err := b.Close(); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(beyondRecovery) // simulated time in which all brokers are down
		for i, b := range brokers {
			run(int32(i+1), b.BrokerEpoch())
			time.Sleep(3 * time.Second)
		}
		eventually(t, c, "the last leader", ledBy(3))
		if n := c.UncleanElections(); n != 0 {
			t.Errorf("%d unclean elections", n)
		}
	})
}

// TestLogEndsAreAskedInParts: however many partitions are concerned, no question is larger
// than what a node takes from a connection that is new.
func TestLogEndsAreAskedInParts(t *testing.T) {
	store := memstore.New()
	start(t, Options{Store: store, NodeID: 1})
	second := start(t, Options{Store: store, NodeID: 2, LogEnds: func(asked []metadata.PartitionID) []ReplicaEnd {
		ends := make([]ReplicaEnd, len(asked))
		for i, p := range asked {
			ends[i] = ReplicaEnd{LogEnd: metadata.LogEnd{Epoch: 1, Offset: int64(p.Partition)}, Known: p.Partition%2 == 0}
		}
		return ends
	}})
	largest := 0
	asking := start(t, Options{Store: store, NodeID: 3, Call: func(ctx context.Context, _ int32, message []byte) ([]byte, error) {
		largest = max(largest, len(message))
		return second.Answer(ctx, message), nil
	}})
	var asked []metadata.PartitionID
	for n := range testutil.Size[int32](6500, 20_500) {
		asked = append(asked, metadata.PartitionID{Topic: newID(), Partition: n})
	}
	ends, err := asking.logEndsOf(testContext(t), 2, asked)
	if err != nil || len(ends) != len(asked) || largest > 256<<10 {
		t.Fatalf("%d answers, the largest question has %d bytes, %v", len(ends), largest, err)
	}
	for i, end := range ends {
		want := metadata.LogEnd{Epoch: 1, Offset: int64(i)}
		if i%2 != 0 {
			want = metadata.NoLog
		}
		if end.LogEnd != want {
			t.Fatalf("partition %d: %+v, want %+v", i, end, want)
		}
	}
}

// TestLogEndsServeOneElection: logs grow under the leader that was elected, so the next
// unclean election asks the brokers again.
func TestLogEndsServeOneElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var ends [4]atomic.Int64
		w, store := threeBrokers(t, nil, func(o *Options) {
			end := &ends[o.NodeID]
			end.Store(int64(o.NodeID))
			o.UncleanLeaderElection = true
			o.LogEnds = func(asked []metadata.PartitionID) []ReplicaEnd {
				return slices.Repeat([]ReplicaEnd{{LogEnd: metadata.LogEnd{Epoch: 1, Offset: end.Load()}, Known: true}}, len(asked))
			}
		})
		fourth := start(t, Options{Store: store, NodeID: 4, Call: w.call})
		replicated(t, w.nodes[1], 4, 1, 2, 3)
		aloneInSync(t, fourth)
		if err := fourth.Close(); err != nil {
			t.Fatal(err)
		}
		eventually(t, w.nodes[1], "the longest log", ledBy(3))
		ends[1].Store(100)
		w.nodes[3].SetOffline(metadata.Replicas{w.nodes[1].Image().Topic("t").ID: {0}})
		eventually(t, w.nodes[1], "the log that is the longest now", ledBy(1))
	})
}

// TestLastLeaderLostRecords: a cluster stops in order, and the replica of its last leader is
// emptied. That broker does not lead, also after one more start at which it notices nothing.
func TestLastLeaderLostRecords(t *testing.T) {
	for _, trouble := range []string{"none", "unreachable", "unreadable"} {
		t.Run(trouble, func(t *testing.T) { lastLeaderLostRecords(t, trouble) })
	}
}

// lastLeaderLostRecords: trouble is what keeps the broker with the longest log from telling of it for a minute.
func lastLeaderLostRecords(t *testing.T, trouble string) {
	synctest.Test(t, func(t *testing.T) {
		var troubled atomic.Bool
		store := memstore.New()
		w := &way{nodes: map[int32]*Controller{}, hung: map[int32]bool{}}
		run := func(o Options, end int64) *Controller {
			o.Store, o.BrokerOnly = store, !o.ControllerOnly
			o.Call = func(ctx context.Context, node int32, message []byte) ([]byte, error) {
				if node == 2 && troubled.Load() && trouble == "unreachable" {
					return nil, rpc.ErrNoResponse
				}
				return w.call(ctx, node, message)
			}
			o.LogEnds = func(asked []metadata.PartitionID) []ReplicaEnd {
				known := o.NodeID != 2 || !troubled.Load()
				return slices.Repeat([]ReplicaEnd{{LogEnd: metadata.LogEnd{Offset: end}, Known: known}}, len(asked))
			}
			n := start(t, o)
			w.mu.Lock()
			defer w.mu.Unlock()
			w.nodes[o.NodeID] = n
			return n
		}
		stop := func(b *Controller) {
			if err := errors.Join(b.ControlledShutdown(testContext(t)), b.Close()); err != nil {
				t.Fatal(err)
			}
			w.mu.Lock()
			defer w.mu.Unlock()
			delete(w.nodes, b.opts.NodeID)
		}
		c := run(Options{NodeID: 9, ControllerOnly: true}, 0)
		brokers := []*Controller{run(Options{NodeID: 1}, 0), run(Options{NodeID: 2}, 0), run(Options{NodeID: 3}, 0)}
		replicated(t, c, 1, 2, 3)
		for _, b := range brokers {
			stop(b)
		}
		emptied := run(Options{NodeID: 3, LostRecords: true}, 0)
		stop(emptied)
		run(Options{NodeID: 3, PreviousBrokerEpoch: emptied.BrokerEpoch()}, 0)
		run(Options{NodeID: 1, PreviousBrokerEpoch: brokers[0].BrokerEpoch()}, 90)
		time.Sleep(time.Minute)
		if p := c.Image().Topic("t").Partitions[0]; p.Leader != metadata.NoLeader {
			t.Fatalf("elected while the longest log is away: %+v", p)
		}
		troubled.Store(trouble != "none")
		run(Options{NodeID: 2, PreviousBrokerEpoch: brokers[1].BrokerEpoch()}, 100)
		time.Sleep(time.Minute)
		if p := c.Image().Topic("t").Partitions[0]; troubled.Swap(false) && p.Leader != metadata.NoLeader {
			t.Fatalf("elected without knowing the longest log: %+v", p)
		}
		eventually(t, c, "the longest log", ledBy(2))
	})
}

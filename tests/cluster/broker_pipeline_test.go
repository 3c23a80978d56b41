package cluster

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/tests/kit/clustertest"
)

// The commits wait for longer than the connection may be idle. Of the five that come when the first is overdue, only one is read.
func TestOffsetCommitsDoNotWaitForEachOther(t *testing.T) {
	const commits = 20
	for setting, wantAppended := range map[string]int64{"true": commits - 4, "false": 1} {
		clustertest.RunCase(t, setting, clustertest.Options{Nodes: 3, Settings: []string{
			"offsets.topic.num.partitions=1", "connections.max.idle.ms=2000", "failure.detector.timeout.ms=10000",
		}}, func(t *testing.T, c *clustertest.Cluster) {
			check := func(_ any, err error) {
				if t.Helper(); err != nil {
					t.Fatal(err)
				}
			}
			admin := kadm.NewClient(c.Client())
			c.CreateTopic("t", 1, 3)
			check(admin.AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{{Name: "request.pipelining.enable", Value: &setting}}))
			check(admin.FetchOffsets(t.Context(), "g"))
			leader := c.Image().Topic("__consumer_offsets").Partitions[0].Leader
			synctest.Wait()

			heal := c.Network.Cut(clustertest.IP(leader), clustertest.IP(leader%3+1))
			w := dialNode(t, c, leader)
			commit := &kmsg.OffsetCommitRequest{Version: 8, Group: "g", Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{
				{Topic: "t", Partitions: make([]kmsg.OffsetCommitRequestTopicPartition, 1)},
			}}
			for i := range commits {
				if i == commits-5 {
					time.Sleep(time.Second) // the last commits arrive while the others wait
				}
				commit.Topics[0].Partitions[0].Offset++
				check(nil, w.send(commit))
			}
			time.Sleep(3 * time.Second)         // no event shows that a commit is not appended
			const debugReplica, latest = -2, -1 // sees the end of the log
			end := ask[*kmsg.ListOffsetsResponse](dialNode(t, c, leader), &kmsg.ListOffsetsRequest{Version: 1, ReplicaID: debugReplica, Topics: []kmsg.ListOffsetsRequestTopic{
				{Topic: "__consumer_offsets", Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Timestamp: latest}}},
			}}).Topics[0].Partitions[0].Offset
			if end != wantAppended {
				t.Errorf("pipelining %s: %d commits are in the log, want %d", setting, end, wantAppended)
			}

			heal()
			for w.id = 1; w.id <= commits; w.id++ {
				resp, err := w.receive(commit)
				if err != nil || resp.(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode != 0 {
					t.Fatalf("commit %d: %+v, %v", w.id, resp, err)
				}
			}
			fetched := ask[*kmsg.OffsetFetchResponse](w, &kmsg.OffsetFetchRequest{Version: 7, Group: "g"})
			if got := fetched.Topics[0].Partitions[0].Offset; got != commits {
				t.Errorf("the committed offset is %d", got)
			}
		})
	}
}

func TestQueuedRequestsWaitOnlyOnceForALeadership(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 2}, func(t *testing.T, c *clustertest.Cluster) {
		c.CreateTopic("t", 1, 2)
		synctest.Wait()
		w, began := dialNode(t, c, c.Image().Topic("t").Partitions[0].Replicas[1]), time.Now()
		for range 100 {
			resp := ask[*kmsg.ProduceResponse](w, &kmsg.ProduceRequest{Version: 9, Acks: -1, Topics: []kmsg.ProduceRequestTopic{
				{Topic: "t", Partitions: make([]kmsg.ProduceRequestTopicPartition, 1)},
			}})
			if code := resp.Topics[0].Partitions[0].ErrorCode; code != kerr.NotLeaderForPartition.Code {
				t.Fatalf("error code %d", code)
			}
		}
		if took := time.Since(began); took > time.Second {
			t.Errorf("100 rejections took %v of simulated time", took)
		}
	})
}

func dialNode(t *testing.T, c *clustertest.Cluster, id int32) *wire {
	return &wire{t: t, Conn: c.Dial(c.Node(id).Addr(""))}
}

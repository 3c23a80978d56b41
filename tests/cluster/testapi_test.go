package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/transcript"
)

// tested is a broker that tests may ask things of.
type tested struct {
	*transcript.Client
	node *clustertest.Node
}

func startTested(t *testing.T, c *clustertest.Cluster) *tested {
	t.Helper()
	n := c.Standalone("http.address=127.0.0.1:0", "testing.enable=true",
		"offsets.topic.num.partitions=1")
	return &tested{clustertest.NewTranscript(t, n), n}
}

func (d *tested) fault(rule string) {
	d.T.Helper()
	if status, text := d.node.Do(http.MethodPost, "/test/faults", rule); status != http.StatusCreated {
		d.T.Fatalf("%s: %d %s", rule, status, text)
	}
}

func (d *tested) produce(topics ...string) map[string]int16 {
	d.T.Helper()
	req := kmsg.NewPtrProduceRequest()
	req.Acks, req.TimeoutMillis = -1, 5000
	for _, topic := range topics {
		rt := kmsg.NewProduceRequestTopic()
		rt.Topic, rt.Partitions = topic, []kmsg.ProduceRequestTopicPartition{{Records: records(false)}}
		req.Topics = append(req.Topics, rt)
	}
	codes := map[string]int16{}
	for _, rt := range d.Ask(req, 9).(*kmsg.ProduceResponse).Topics {
		codes[rt.Topic] = rt.Partitions[0].ErrorCode
	}
	return codes
}

// logEnd is how many records a topic has.
func (d *tested) logEnd(topic string) int64 {
	d.T.Helper()
	req := kmsg.NewPtrListOffsetsRequest()
	req.ReplicaID = -1
	p := kmsg.NewListOffsetsRequestTopicPartition()
	p.Timestamp = -1
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{p}}}
	return d.Ask(req, 7).(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0].Offset
}

func TestFaultsOfProduce(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		d := startTested(t, c)
		d.node.CreateTopic("good", 1, 1)
		d.node.CreateTopic("bad", 1, 1)
		d.fault(`{"api":"Produce","topic":"bad","error":"NOT_ENOUGH_REPLICAS","times":1}`)
		if codes := d.produce("good", "bad"); codes["good"] != 0 || codes["bad"] != kerr.NotEnoughReplicas.Code {
			t.Errorf("the topic alone was to fail: %v", codes)
		}
		if d.logEnd("good") != 1 || d.logEnd("bad") != 0 {
			t.Error("what failed was written, or what did not was not")
		}
		if codes := d.produce("good", "bad"); codes["bad"] != 0 {
			t.Errorf("failed again: %v", codes)
		}
		d.fault(`{"api":"produce","topic":"bad","error":"7","late":true}`)
		if codes := d.produce("good", "bad"); codes["good"] != 0 || codes["bad"] != kerr.RequestTimedOut.Code {
			t.Errorf("the topic alone was to time out: %v", codes)
		}
		if d.logEnd("bad") != 2 {
			t.Error("a late error comes after the records were written")
		}
	})
}

func TestFaultsOfFetch(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		d := startTested(t, c)
		d.node.CreateTopic("t", 1, 1)
		d.node.CreateTopic("u", 1, 1)
		d.produce("t", "u")
		d.fault(`{"api":"Fetch","topic":"t","error":"OFFSET_OUT_OF_RANGE","times":1}`)
		fetch := func() map[string]int16 {
			req := kmsg.NewPtrFetchRequest()
			req.ReplicaID, req.MaxBytes, req.MinBytes, req.SessionEpoch = -1, 1<<20, 1, -1
			for _, topic := range []string{"t", "u"} {
				p := kmsg.NewFetchRequestTopicPartition()
				p.PartitionMaxBytes, p.CurrentLeaderEpoch = 1<<20, -1
				req.Topics = append(req.Topics, kmsg.FetchRequestTopic{Topic: topic, Partitions: []kmsg.FetchRequestTopicPartition{p}})
			}
			codes := map[string]int16{}
			for _, rt := range d.Ask(req, 11).(*kmsg.FetchResponse).Topics {
				codes[rt.Topic] = rt.Partitions[0].ErrorCode
				if rt.Partitions[0].ErrorCode == 0 && len(rt.Partitions[0].RecordBatches) == 0 {
					codes[rt.Topic] = -100 // no records
				}
			}
			return codes
		}
		if codes := fetch(); codes["t"] != kerr.OffsetOutOfRange.Code || codes["u"] != 0 {
			t.Errorf("t alone was to fail: %v", codes)
		}
		if codes := fetch(); codes["t"] != 0 || codes["u"] != 0 {
			t.Errorf("failed again: %v", codes)
		}
	})
}

func TestFaultsOfConnections(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		d := startTested(t, c)
		d.fault(`{"api":"Metadata","client_id":"scribe","delay":"150ms","times":1}`)
		began := time.Now()
		d.Ask(kmsg.NewPtrMetadataRequest(), 9)
		if took := time.Since(began); took < 150*time.Millisecond {
			t.Errorf("answered after %v", took)
		}
		d.fault(`{"api":"Metadata","close":true}`)
		d.fault(`{"api":"ListGroups","silent":true}`)
		for what, req := range map[string]kmsg.Request{"closed": kmsg.NewPtrMetadataRequest(), "silent": kmsg.NewPtrListGroupsRequest()} {
			s := clustertest.NewTranscript(t, d.node)
			frame := kmsg.NewRequestFormatter(kmsg.FormatterClientID("c")).AppendRequest(nil, req, 7)
			if _, err := s.Conn.Write(frame); err != nil {
				t.Fatal(err)
			}
			if err := s.Conn.SetReadDeadline(time.Now().Add(300 * time.Millisecond)); err != nil {
				t.Fatal(err)
			}
			_, err := s.Conn.Read(make([]byte, 1))
			if closed := errors.Is(err, io.EOF); closed != (what == "closed") || err == nil {
				t.Errorf("%s: %v", what, err)
			}
		}
		status, text := d.node.Do(http.MethodGet, "/test/faults", "")
		var rules []struct{ Hit int }
		if err := json.Unmarshal([]byte(text), &rules); status != http.StatusOK || err != nil || len(rules) != 3 || rules[0].Hit != 1 || rules[1].Hit != 1 {
			t.Errorf("%d %s %v", status, text, err)
		}
	})
}

// TestCommitFailsAfterProcessing is what people want to see: a consumer that processed its
// records and cannot commit.
func TestCommitFailsAfterProcessing(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		d := startTested(t, c)
		d.node.CreateTopic("t", 1, 1)
		d.produce("t")
		cl := d.node.Client(kgo.ConsumeTopics("t"), kgo.ConsumerGroup("g"), kgo.DisableAutoCommit(),
			kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
		defer cl.Close()
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		got := cl.PollFetches(ctx)
		if got.NumRecords() != 1 {
			t.Fatalf("%d records, %v", got.NumRecords(), got.Err())
		}
		d.fault(`{"api":"OffsetCommit","group":"g","error":"REBALANCE_IN_PROGRESS","times":1}`)
		if err := cl.CommitRecords(ctx, got.Records()...); !errors.Is(err, kerr.RebalanceInProgress) {
			t.Errorf("committing: %v", err)
		}
		if err := cl.CommitRecords(ctx, got.Records()...); err != nil {
			t.Errorf("committing again: %v", err)
		}
		// Then its session expires: the next commit comes from somebody unknown.
		member, _ := cl.GroupMetadata()
		if status, text := d.node.Do(http.MethodPost, "/test/expire", `{"group":"g","member_id":"`+member+`"}`); status != http.StatusNoContent {
			t.Fatalf("%d %s", status, text)
		}
		if err := cl.CommitRecords(ctx, got.Records()...); !errors.Is(err, kerr.UnknownMemberID) && !errors.Is(err, kerr.IllegalGeneration) {
			t.Errorf("committing after the session has expired: %v", err)
		}
	})
}

func TestReset(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		d := startTested(t, c)
		for range 3 {
			d.node.CreateTopic("t", 1, 1)
			d.node.CreateTopic("u", 1, 1)
			if codes := d.produce("t"); codes["t"] != 0 || d.logEnd("t") != 1 {
				t.Fatalf("%v, log end %d", codes, d.logEnd("t"))
			}
			o := newOperator(t, d.node, kgo.MaxVersions(kversion.V3_9_0()))
			o.commitOffset("g", "t", 1)
			d.fault(`{"api":"CreateTopics","close":true}`)
			began := time.Now()
			if status, text := d.node.Do(http.MethodPost, "/test/reset", ""); status != http.StatusNoContent {
				t.Fatalf("%d %s", status, text)
			}
			t.Logf("reset in %v", time.Since(began))
			if n := d.node.Image().TopicCount(); n != 0 {
				t.Errorf("%d topics are left", n)
			}
		}
		d.node.CreateTopic("t", 1, 1)
		if at := newOperator(t, d.node, kgo.MaxVersions(kversion.V3_9_0())).committedOffset("g", "t"); at != -1 {
			t.Errorf("a group of before is at offset %d", at)
		}
	})
}

func TestMoveLeaderOverHTTP(t *testing.T) {
	options := clustertest.Options{Nodes: 3, Voters: 3, Settings: []string{"testing.enable=true", "http.address=127.0.0.1:0"}}
	clustertest.Run(t, options, func(t *testing.T, c *clustertest.Cluster) {
		c.CreateTopic("t", 1, 3)
		c.AwaitISR("t", 3)
		for _, to := range []int32{2, 3, 1} {
			if status, text := c.Node(1).Do(http.MethodPost, "/test/leader", `{"topic":"t","partition":0,"broker":`+fmt.Sprint(to)+`}`); status != http.StatusNoContent {
				t.Fatalf("to %d: %d %s", to, status, text)
			}
			if leader := c.Node(1).Image().Topic("t").Partitions[0].Leader; leader != to {
				t.Errorf("led by %d, want %d", leader, to)
			}
		}
		if status, text := c.Node(1).Do(http.MethodPost, "/test/leader", `{"topic":"t","partition":0,"broker":9}`); status != http.StatusConflict || !strings.Contains(text, "no replica") {
			t.Errorf("%d %s", status, text)
		}
	})
}

func TestTestAPIIsOffAndGuarded(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		d := startTested(t, c)
		if status, _ := d.node.Do(http.MethodPost, "/test/reset", "", "Sec-Fetch-Site", "cross-site"); status != http.StatusForbidden {
			t.Errorf("another site's page may reset: %d", status)
		}
		if status, text := d.node.Do(http.MethodPost, "/test/faults", `{"eror":"16"}`); status != http.StatusBadRequest || !strings.Contains(text, "eror") {
			t.Errorf("%d %s", status, text)
		}
		n := c.Standalone("http.address=127.0.0.1:0")
		if status, _ := n.Do(http.MethodPost, "/test/reset", ""); status != http.StatusNotFound {
			t.Errorf("without testing.enable: %d", status)
		}
	})
}

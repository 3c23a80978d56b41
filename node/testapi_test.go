package node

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

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/memstore"
)

// tested is a broker that tests may ask things of.
type tested struct {
	*scribe
	node *Node
}

func startTested(t *testing.T) *tested {
	t.Helper()
	n := startNode(t, Options{Store: memstore.New()}, "log.dirs="+t.TempDir(), "http.address=127.0.0.1:0", "testing.enable=true",
		"offsets.topic.num.partitions=1")
	return &tested{newScribe(t, n.Addr(""), ""), n}
}

// do sends a request to the HTTP address and returns what it answered.
func (d *tested) do(method, path, body string, header ...string) (int, string) {
	d.t.Helper()
	req, err := http.NewRequestWithContext(d.t.Context(), method, "http://"+d.node.HTTPAddr()+path, strings.NewReader(body))
	if err != nil {
		d.t.Fatal(err)
	}
	if len(header) > 0 {
		req.Header.Set(header[0], header[1])
	}
	resp, err := httpClient(d.t).Do(req)
	if err != nil {
		d.t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		d.t.Fatal(err)
	}
	return resp.StatusCode, string(text)
}

func (d *tested) fault(rule string) {
	d.t.Helper()
	if status, text := d.do(http.MethodPost, "/test/faults", rule); status != http.StatusCreated {
		d.t.Fatalf("%s: %d %s", rule, status, text)
	}
}

func (d *tested) produce(topics ...string) map[string]int16 {
	d.t.Helper()
	req := kmsg.NewPtrProduceRequest()
	req.Acks, req.TimeoutMillis = -1, 5000
	for _, topic := range topics {
		rt := kmsg.NewProduceRequestTopic()
		rt.Topic, rt.Partitions = topic, []kmsg.ProduceRequestTopicPartition{{Records: records(false)}}
		req.Topics = append(req.Topics, rt)
	}
	codes := map[string]int16{}
	for _, rt := range d.ask(req, 9).(*kmsg.ProduceResponse).Topics {
		codes[rt.Topic] = rt.Partitions[0].ErrorCode
	}
	return codes
}

func (d *tested) create(topics ...string) {
	d.t.Helper()
	for _, topic := range topics {
		if r := d.node.controller.CreateTopics(d.t.Context(), []metadata.NewTopic{{Name: topic, Partitions: 1, ReplicationFactor: 1}}, false); r[0].Err != nil {
			d.t.Fatal(r[0].Err)
		}
	}
}

// logEnd is how many records a topic has.
func (d *tested) logEnd(topic string) int64 {
	d.t.Helper()
	req := kmsg.NewPtrListOffsetsRequest()
	req.ReplicaID = -1
	p := kmsg.NewListOffsetsRequestTopicPartition()
	p.Timestamp = -1
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{p}}}
	return d.ask(req, 7).(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0].Offset
}

func TestFaultsOfProduce(t *testing.T) { simulated(t, testFaultsOfProduce) }

func testFaultsOfProduce(t *testing.T) {
	d := startTested(t)
	d.create("good", "bad")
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
}

func TestFaultsOfFetch(t *testing.T) { simulated(t, testFaultsOfFetch) }

func testFaultsOfFetch(t *testing.T) {
	d := startTested(t)
	d.create("t", "u")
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
		for _, rt := range d.ask(req, 11).(*kmsg.FetchResponse).Topics {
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
}

func TestFaultsOfConnections(t *testing.T) { simulated(t, testFaultsOfConnections) }

func testFaultsOfConnections(t *testing.T) {
	d := startTested(t)
	d.fault(`{"api":"Metadata","client_id":"scribe","delay":"150ms","times":1}`)
	began := time.Now()
	d.ask(kmsg.NewPtrMetadataRequest(), 9)
	if took := time.Since(began); took < 150*time.Millisecond {
		t.Errorf("answered after %v", took)
	}
	d.fault(`{"api":"Metadata","close":true}`)
	d.fault(`{"api":"ListGroups","silent":true}`)
	for what, req := range map[string]kmsg.Request{"closed": kmsg.NewPtrMetadataRequest(), "silent": kmsg.NewPtrListGroupsRequest()} {
		s := newScribe(t, d.node.Addr(""), "")
		frame := kmsg.NewRequestFormatter(kmsg.FormatterClientID("c")).AppendRequest(nil, req, 7)
		if _, err := s.conn.Write(frame); err != nil {
			t.Fatal(err)
		}
		if err := s.conn.SetReadDeadline(time.Now().Add(300 * time.Millisecond)); err != nil {
			t.Fatal(err)
		}
		_, err := s.conn.Read(make([]byte, 1))
		if closed := errors.Is(err, io.EOF); closed != (what == "closed") || err == nil {
			t.Errorf("%s: %v", what, err)
		}
	}
	status, text := d.do(http.MethodGet, "/test/faults", "")
	var rules []struct{ Hit int }
	if err := json.Unmarshal([]byte(text), &rules); status != http.StatusOK || err != nil || len(rules) != 3 || rules[0].Hit != 1 || rules[1].Hit != 1 {
		t.Errorf("%d %s %v", status, text, err)
	}
}

// TestCommitFailsAfterProcessing is what people want to see: a consumer that processed its
// records and cannot commit.
func TestCommitFailsAfterProcessing(t *testing.T) { simulated(t, testCommitFailsAfterProcessing) }

func testCommitFailsAfterProcessing(t *testing.T) {
	d := startTested(t)
	d.create("t")
	d.produce("t")
	cl := newClient(t, kgo.SeedBrokers(d.node.Addr("")), kgo.ConsumeTopics("t"), kgo.ConsumerGroup("g"), kgo.DisableAutoCommit(),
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
	if status, text := d.do(http.MethodPost, "/test/expire", `{"group":"g","member_id":"`+member+`"}`); status != http.StatusNoContent {
		t.Fatalf("%d %s", status, text)
	}
	if err := cl.CommitRecords(ctx, got.Records()...); !errors.Is(err, kerr.UnknownMemberID) && !errors.Is(err, kerr.IllegalGeneration) {
		t.Errorf("committing after the session has expired: %v", err)
	}
}

func TestReset(t *testing.T) { simulated(t, testReset) }

func testReset(t *testing.T) {
	d := startTested(t)
	for range 3 {
		d.create("t", "u")
		if codes := d.produce("t"); codes["t"] != 0 || d.logEnd("t") != 1 {
			t.Fatalf("%v, log end %d", codes, d.logEnd("t"))
		}
		o := newOperator(t, d.node, kgo.MaxVersions(kversion.V3_9_0()))
		o.commitOffset("g", "t", 1)
		d.fault(`{"api":"CreateTopics","close":true}`)
		began := time.Now()
		if status, text := d.do(http.MethodPost, "/test/reset", ""); status != http.StatusNoContent {
			t.Fatalf("%d %s", status, text)
		}
		t.Logf("reset in %v", time.Since(began))
		if n := d.node.controller.Image().TopicCount(); n != 0 {
			t.Errorf("%d topics are left", n)
		}
	}
	d.create("t")
	if at := newOperator(t, d.node, kgo.MaxVersions(kversion.V3_9_0())).committedOffset("g", "t"); at != -1 {
		t.Errorf("a group of before is at offset %d", at)
	}
}

func TestMoveLeaderOverHTTP(t *testing.T) { simulated(t, testMoveLeaderOverHTTP) }

func testMoveLeaderOverHTTP(t *testing.T) {
	c := newCluster(t, 3, "testing.enable=true", "http.address=127.0.0.1:0")
	c.start("broker,controller", 1, 2, 3)
	cl := c.client()
	c.createTopic(cl, "t", 1)
	c.awaitInSync("t")
	d := &tested{&scribe{t: t}, c.nodes[1]}
	for _, to := range []int32{2, 3, 1} {
		if status, text := d.do(http.MethodPost, "/test/leader", `{"topic":"t","partition":0,"broker":`+fmt.Sprint(to)+`}`); status != http.StatusNoContent {
			t.Fatalf("to %d: %d %s", to, status, text)
		}
		if leader := c.nodes[1].controller.Image().Topic("t").Partitions[0].Leader; leader != to {
			t.Errorf("led by %d, want %d", leader, to)
		}
	}
	if status, text := d.do(http.MethodPost, "/test/leader", `{"topic":"t","partition":0,"broker":9}`); status != http.StatusConflict || !strings.Contains(text, "no replica") {
		t.Errorf("%d %s", status, text)
	}
}

func TestTestAPIIsOffAndGuarded(t *testing.T) { simulated(t, testTestAPIIsOffAndGuarded) }

func testTestAPIIsOffAndGuarded(t *testing.T) {
	d := startTested(t)
	if status, _ := d.do(http.MethodPost, "/test/reset", "", "Sec-Fetch-Site", "cross-site"); status != http.StatusForbidden {
		t.Errorf("another site's page may reset: %d", status)
	}
	if status, text := d.do(http.MethodPost, "/test/faults", `{"eror":"16"}`); status != http.StatusBadRequest || !strings.Contains(text, "eror") {
		t.Errorf("%d %s", status, text)
	}
	n := startNode(t, Options{Store: memstore.New()}, "log.dirs="+t.TempDir(), "http.address=127.0.0.1:0")
	off := &tested{&scribe{t: t}, n}
	if status, _ := off.do(http.MethodPost, "/test/reset", ""); status != http.StatusNotFound {
		t.Errorf("without testing.enable: %d", status)
	}
}

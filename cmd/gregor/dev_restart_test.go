//go:build unix

package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

func (l *launched) post(route, body string, status int, text string) {
	l.t.Helper()
	expectHTTP(l.t, "POST", l.HTTPURL+"/test/"+route, body, status, text)
}

// produce writes a record to the topic orders with a new client, and returns its offset.
func (l *launched) produce(opts ...kgo.Opt) (int64, error) {
	client, err := kgo.NewClient(append(opts, kgo.SeedBrokers(strings.Split(l.BootstrapServers, ",")...))...)
	if err != nil {
		return 0, err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(l.t.Context(), time.Minute)
	defer cancel()
	record, err := client.ProduceSync(ctx, &kgo.Record{Topic: "orders"}).First()
	return record.Offset, err
}

func (l *launched) expectOffset(want int, opts ...kgo.Opt) {
	l.t.Helper()
	if offset, err := l.produce(opts...); err != nil || offset != int64(want) {
		l.t.Fatalf("offset %d, want %d: %v", offset, want, err)
	}
}

// ordersAt asks one broker about the topic orders, and allows its creation.
func ordersAt(t *testing.T, address string) kmsg.MetadataResponseTopic {
	t.Helper()
	req := kmsg.NewPtrMetadataRequest()
	req.Topics, req.AllowAutoTopicCreation = []kmsg.MetadataRequestTopic{{Topic: new("orders")}}, true
	resp, err := req.RequestWith(t.Context(), newClient(t, address).SeedBrokers()[0])
	if err != nil {
		t.Fatal(err)
	}
	return resp.Topics[0]
}

func TestDevRestartsEachBroker(t *testing.T) {
	testutil.OnlyInFull(t, "starts many processes")
	t.Parallel()
	l := launch(t, t.TempDir(), nil, "-n", "3", "--override", "create.topics=orders:1:3")
	defer l.stop()
	for i, b := range l.Brokers {
		body := fmt.Sprintf(`{"broker":%d}`, b.ID)
		l.post("leader", fmt.Sprintf(`{"topic":"orders","broker":%d}`, b.ID), 204, "")
		expectHTTP(t, "POST", b.HTTPURL+"/test/stop", body, 204, "")
		l.post("stop", body, 204, "")
		if p := ordersAt(t, l.Brokers[(i+1)%3].Address).Partitions[0]; p.Leader < 0 || slices.Contains(p.ISR, b.ID) {
			t.Errorf("after the stop of broker %d: %+v", b.ID, p)
		}
		l.expectOffset(i)
		l.post("topics", fmt.Sprintf(`{"name":"without-%d"}`, b.ID), 201, "")
		expectHTTP(t, "GET", l.HTTPURL+"/ui/topics", "", 200, "orders")
		expectHTTP(t, "GET", l.HTTPURL+"/metrics", "", 200, "gregor_")
		l.post("start", body, 204, "")
		if p := ordersAt(t, b.Address).Partitions[0]; len(p.ISR) != 3 {
			t.Errorf("after the start of broker %d: %+v", b.ID, p)
		}
		l.post("start", body, 204, "")
	}
	expectHTTP(t, "GET", l.SchemaRegistryURL+"/subjects", "", 200, "[]")
	l.post("stop", `{"broker":4}`, 409, "the brokers are [1 2 3]")
	l.post("stop", `{}`, 400, "needs the id")

	for _, b := range l.Brokers {
		l.post("stop", fmt.Sprintf(`{"broker":%d}`, b.ID), 204, "")
	}
	l.post("reset", "", 204, "")
	if p := ordersAt(t, l.Brokers[2].Address).Partitions[0]; len(p.ISR) != 3 {
		t.Errorf("after the reset: %+v", p)
	}
	l.expectOffset(0)
}

func TestDevRestartsItsOnlyBroker(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	l := launch(t, dir, nil, "--override", "listeners=PLAINTEXT://127.0.0.1:0", "--override", "create.topics=orders")
	l.expectOffset(0)
	l.post("stop", `{"broker":1}`, 204, "")
	l.post("topics", `{"name":"more"}`, 409, "all brokers are stopped")
	l.post("faults", `{"api":"Fetch","close":true}`, 201, "")
	expectHTTP(t, "GET", l.HTTPURL+"/readyz", "", 503, "all brokers are stopped")

	intruder, err := new(net.ListenConfig).Listen(t.Context(), "tcp", strings.TrimPrefix(l.SchemaRegistryURL, "http://"))
	if err != nil {
		t.Fatal(err)
	}
	l.post("start", `{"broker":1}`, 409, "in use")
	intruder.Close()

	l.post("start", `{"broker":1}`, 204, "")
	l.expectOffset(1)
	l.post("stop", `{"broker":1}`, 204, "")
	l.stop()
	expectEmpty(t, dir)
}

func TestDevIDsAndPorts(t *testing.T) {
	t.Parallel()
	for _, key := range []string{"node.id", "broker.id"} {
		address := testutil.ClosedPort(t)
		_, port, _ := net.SplitHostPort(address)
		l := launch(t, t.TempDir(), nil, "-n", "2", "--override", key+"=0", "--broker-ports", "0,"+port)
		if l.Brokers[0].ID != 0 || l.Brokers[1].ID != 1 || l.Brokers[1].Address != address {
			t.Errorf("with %s=0 and the second port %s: %+v", key, port, l.Brokers)
		}
		l.post("stop", `{"broker":0}`, 204, "")
		l.stop()
	}
}

func TestDevMetadataOfANewTopic(t *testing.T) {
	t.Parallel()
	for setting, want := range map[string]int16{"num.partitions=1": 0, "testing.enable=false": kerr.UnknownTopicOrPartition.Code} {
		l := launch(t, t.TempDir(), nil, "--override", setting)
		for range 2 {
			if got := ordersAt(t, l.BootstrapServers).ErrorCode; got != want {
				t.Errorf("with %s: error code %d, want %d", setting, got, want)
			}
			l.post("faults", `{"api":"Produce","error":"INVALID_RECORD"}`, 201, "")
			if _, err := l.produce(); !errors.Is(err, kerr.InvalidRecord) {
				t.Errorf("with %s and a fault rule: %v", setting, err)
			}
			l.post("reset", "", 204, "")
		}
		l.stop()
	}
}

package brokertest_test

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/brokertest"
)

// outcome asks once about orders-0, without a client that would retry. It returns the error
// code, or "closed".
func outcome(t *testing.T, b *brokertest.Broker, api string) string {
	t.Helper()
	var req kmsg.Request = &kmsg.ListOffsetsRequest{Version: 1, ReplicaID: -1, Topics: []kmsg.ListOffsetsRequestTopic{
		{Topic: "orders", Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Timestamp: -1}}},
	}}
	if api == "Fetch" {
		req = &kmsg.FetchRequest{Version: 4, ReplicaID: -1, Topics: []kmsg.FetchRequestTopic{
			{Topic: "orders", Partitions: []kmsg.FetchRequestTopicPartition{{}}},
		}}
	}
	c, err := net.Dial("tcp", b.Addr())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	c.SetDeadline(time.Now().Add(time.Minute))
	if _, err := c.Write(kmsg.NewRequestFormatter().AppendRequest(nil, req, 1)); err != nil {
		t.Fatal(err)
	}
	var head struct{ Size, CorrelationID int32 }
	if err := binary.Read(c, binary.BigEndian, &head); errors.Is(err, io.EOF) {
		return "closed"
	} else if err != nil {
		t.Fatal(err)
	}
	body, resp := make([]byte, head.Size-4), req.ResponseKind()
	_, err = io.ReadFull(c, body)
	if err = errors.Join(err, resp.ReadFrom(body)); err != nil {
		t.Fatal(err)
	}
	if fetched, ok := resp.(*kmsg.FetchResponse); ok {
		return fmt.Sprint(fetched.Topics[0].Partitions[0].ErrorCode)
	}
	return fmt.Sprint(resp.(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0].ErrorCode)
}

// TestEveryHitIsNoticed tries all pairs of rules: the client sees each failure once, and waits for each delay.
func TestEveryHitIsNoticed(t *testing.T) {
	t.Parallel()
	const delay = 10 * time.Millisecond
	type effect struct {
		fault brokertest.Fault
		seen  string
	}
	var effects []effect
	for _, topic := range []string{"", "orders"} {
		effects = append(
			effects,
			effect{brokertest.Fault{Topic: topic, Delay: delay}, "0"},
			effect{brokertest.Fault{Topic: topic, Error: "NOT_LEADER_OR_FOLLOWER"}, "6"},
			effect{brokertest.Fault{Topic: topic, Error: "CORRUPT_MESSAGE", Delay: delay}, "2"},
			effect{brokertest.Fault{Topic: topic, Error: "REQUEST_TIMED_OUT", Late: true}, "7"},
			effect{brokertest.Fault{Topic: topic, Close: true}, "closed"},
			effect{brokertest.Fault{Topic: topic, Close: true, Late: true}, "closed"},
		)
	}
	b := brokertest.Start(t)
	b.CreateTopic("orders", 1)
	for _, api := range []string{"ListOffsets", "Fetch"} {
		for i := range len(effects) * len(effects) {
			x, y := effects[i/len(effects)], effects[i%len(effects)]
			x.fault.API, x.fault.Times, y.fault.API, y.fault.Times = api, 1, api, 1
			first, second, began := b.Inject(x.fault), b.Inject(y.fault), time.Now()
			got, want := []string{outcome(t, b, api), outcome(t, b, api)}, []string{x.seen, y.seen}
			slices.Sort(got)
			slices.Sort(want)
			if took := time.Since(began); !slices.Equal(got, want) || took < x.fault.Delay+y.fault.Delay || first.Hits() != 1 || second.Hits() != 1 {
				t.Errorf("saw %v within %v, %d and %d hits, of\n%+v\n%+v", got, took, first.Hits(), second.Hits(), x.fault, y.fault)
			}
			first.Remove()
			second.Remove()
		}
	}
}

func TestDelayCountsAfterAnErrorRule(t *testing.T) {
	t.Parallel()
	b := brokertest.Start(t)
	b.CreateTopic("orders", 1)
	b.Inject(brokertest.Fault{Error: "CORRUPT_MESSAGE"})
	slow := b.Inject(brokertest.Fault{Topic: "orders", Delay: time.Millisecond})
	for i, api := range []string{"ListOffsets", "Fetch"} {
		if got := outcome(t, b, api); got != "2" || slow.Hits() != i+1 {
			t.Errorf("%s: saw %s, %d hits of the delay", api, got, slow.Hits())
		}
	}
}

// logged records what a broker writes to the log of its test.
type logged struct {
	testing.TB
	lines []string
}

func (l *logged) Logf(format string, args ...any) {
	if strings.HasPrefix(format, "brokertest: warning") {
		l.lines = append(l.lines, fmt.Sprintf(format, args...))
	}
}

func TestDoubtfulRulesGetAWarning(t *testing.T) {
	t.Parallel()
	log := &logged{TB: t}
	b := brokertest.Start(log)
	b.CreateTopic("orders", 1)
	never := b.Inject(brokertest.Fault{API: "Fetch", Group: "billing", Close: true})
	if got := outcome(t, b, "Fetch"); got != "0" || never.Hits() != 0 {
		t.Errorf("a rule that cannot match gave %s, and hit %d times", got, never.Hits())
	}
	b.Inject(brokertest.Fault{API: "Fetch", Topic: "orders", Error: "FETCH_SESSION_ID_NOT_FOUND"})
	if got := outcome(t, b, "Fetch"); got != "70" {
		t.Errorf("the partition got %s, and not the error of the rule", got)
	}
	if len(log.lines) != 2 || !strings.Contains(log.lines[0], "names no group") || !strings.Contains(log.lines[1], "whole request") {
		t.Errorf("the test's log has %q", log.lines)
	}
}

package kafka_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/brokertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// createGroups gives groups from g000 on an offset in the topic orders.
func (s *shell) createGroups(n int) {
	s.t.Helper()
	var groups strings.Builder
	for i := range n {
		fmt.Fprintf(&groups, " --group g%03d", i)
	}
	s.expect(0, "kafka-consumer-groups SERVER --topic orders --reset-offsets --to-earliest --execute"+groups.String())
}

func TestRequestsDoNotGrowWithGroups(t *testing.T) {
	t.Parallel()
	b := brokertest.Start(t)
	b.CreateTopic("orders", 1)
	sh := newShell(t, b)
	all := b.Inject(brokertest.Fault{ClientID: "adminclient-1", Delay: time.Nanosecond})
	actions := []string{"--describe", "--describe --state", "--reset-offsets --all-topics --shift-by 0 --dry-run", "--reset-offsets --topic orders --by-duration PT1H --dry-run", "--delete"}
	few := map[string]int{}
	for _, n := range []int{10, 100} {
		sh.createGroups(n)
		for _, action := range actions {
			before := all.Hits()
			sh.expect(0, "kafka-consumer-groups SERVER --all-groups "+action, "g000", fmt.Sprintf("g%03d", n-1))
			// The client may refresh its metadata at any time.
			if requests := all.Hits() - before; n == 10 {
				few[action] = requests
			} else if requests == 0 || requests > few[action]+5 {
				t.Errorf("%s: %d requests for 10 groups, %d for 100", action, few[action], requests)
			}
		}
	}
}

func TestRequestsDoNotGrowWithShareAndStreamsGroups(t *testing.T) {
	t.Parallel()
	const groups = 30
	b := brokertest.Start(t)
	b.CreateTopic("orders", 1)
	sh := newShell(t, b)
	client, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	for i := range groups {
		sh.expect(0, fmt.Sprintf("kafka-share-groups SERVER --group share%02d --topic orders --reset-offsets --to-earliest --execute", i))
		join := kmsg.NewPtrStreamsGroupHeartbeatRequest()
		join.Group, join.MemberID, join.RebalanceTimeoutMillis, join.ProcessID = fmt.Sprintf("app%02d", i), "thread", 60_000, new("p")
		join.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{
			Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{{SubtopologyID: "0", SourceTopics: []string{"orders"}}},
		}
		if _, err := kadm.NewClient(client).FetchOffsets(t.Context(), join.Group); err != nil { // waits for the coordinator
			t.Fatal(err)
		}
		if joined, err := join.RequestWith(t.Context(), client.Broker(1)); err != nil || joined.ErrorCode != 0 {
			t.Fatalf("%+v, %v", joined, err)
		}
	}
	all := b.Inject(brokertest.Fault{ClientID: "adminclient-1", Delay: time.Nanosecond})
	for tool, name := range map[string]string{"kafka-share-groups": "share", "kafka-streams-groups": "app"} {
		for _, view := range []string{"--offsets", "--state"} {
			before := all.Hits()
			sh.expect(0, tool+" SERVER --all-groups --describe "+view, "\n"+name+"00 ", fmt.Sprintf("\n%s%d ", name, groups-1))
			if requests := all.Hits() - before; requests == 0 || requests >= groups {
				t.Errorf("%s %s: %d requests for %d groups", tool, view, requests, groups)
			}
		}
	}
}

func TestTimeoutIsForEachRequest(t *testing.T) {
	testutil.OnlyInFull(t, "waits for seconds on the real clock")
	t.Parallel()
	b := brokertest.Start(t)
	b.CreateTopic("orders", 1)
	sh := newShell(t, b)
	sh.createGroups(1)
	for _, api := range []string{"ListGroups", "DescribeGroups", "OffsetFetch", "ListOffsets"} {
		b.Inject(brokertest.Fault{API: api, Delay: 1100 * time.Millisecond})
	}
	sh.expect(0, "kafka-consumer-groups SERVER --all-groups --describe --timeout 4000", "\ng000 ")
	b.Inject(brokertest.Fault{API: "DeleteGroups", Silent: true})
	sh.expect(1, "kafka-consumer-groups SERVER --group g000 --delete --timeout 2000", "'g000' could not be deleted")
}

func TestResetSaysWhichGroupsWereReset(t *testing.T) {
	t.Parallel()
	b := brokertest.Start(t)
	b.CreateTopic("orders", 1)
	sh := newShell(t, b)
	sh.createGroups(3)
	sh.expect(0, "kafka-console-producer SERVER --topic orders\ncoffee")
	b.Inject(brokertest.Fault{API: "OffsetCommit", Group: "g001", Error: "GROUP_AUTHORIZATION_FAILED"})
	const reset = "kafka-consumer-groups SERVER --all-groups --all-topics --reset-offsets --export "
	if printed := sh.expect(1, reset+"--to-latest --execute", "g000,orders,0,1", "g002,orders,0,1", "Group 'g001' was not reset"); strings.Contains(printed, "g001,") {
		t.Error(printed)
	}
	sh.expect(0, reset+"--to-current --dry-run", "g000,orders,0,1", "g001,orders,0,0", "g002,orders,0,1")
	b.Inject(brokertest.Fault{API: "OffsetCommit", Group: "g002", Silent: true})
	sh.expect(1, reset+"--to-earliest --execute --timeout 3000", "Group 'g002' may or may not have been reset")
}

// A new Kafka cluster has no coordinator until it has created __consumer_offsets, and neither has a group during an election.
func TestToolsWaitForTheCoordinator(t *testing.T) {
	t.Parallel()
	b := brokertest.Start(t)
	b.CreateTopic("orders", 1)
	sh := newShell(t, b)
	for _, tool := range []string{"kafka-consumer-groups", "kafka-share-groups"} {
		group := " SERVER --group of-" + tool
		sh.expect(0, tool+group+" --topic orders --reset-offsets --to-earliest --execute")
		for _, action := range []string{" --describe", " --delete"} {
			b.Inject(brokertest.Fault{API: "FindCoordinator", Error: "COORDINATOR_NOT_AVAILABLE", Times: 2})
			sh.expect(0, tool+group+action, "of-"+tool)
		}
	}
}

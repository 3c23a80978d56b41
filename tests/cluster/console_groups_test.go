package cluster

import (
	"fmt"
	"html"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

var oneNode = clustertest.Options{Nodes: 1}

// linkOn returns the address of the first link with some text.
func (c consoleCluster) linkOn(path, text string) string {
	c.t.Helper()
	_, markup := c.open(path)
	found := regexp.MustCompile(`<a href="([^"]*)">` + text + `</a>`).FindStringSubmatch(markup)
	if found == nil || strings.Contains(markup, "HOST:PORT") {
		c.t.Fatalf("%s has no link %q, or has a placeholder: %s", path, text, textOf(markup))
	}
	return html.UnescapeString(found[1])
}

func TestPoisonRecordOfAGroupWithoutMembers(t *testing.T) {
	testutil.OnlyInFull(t, "lets a member crash four times")
	withConsole(t, oneNode, func(_ *testing.T, c consoleCluster) {
		c.CreateTopic("orders", 1, 1)
		c.write(c.Client(), "orders", 0, 5)
		for _, records := range []int{2, 0, 0, 0} {
			machine := c.Network.Host("192.0.2.70")
			c.consume(c.member("billing", "orders", kgo.Dialer(machine.DialContext)), records)
			pass(10 * time.Second)
			machine.Close()
			pass(time.Second)
		}
		c.comesToShow("/ui/group?id=billing", "No member is connected")
		c.shows("/ui/groups?q=billing", "billing classic Probable poison record")
		c.shows("/ui/groups?state=Probable+poison+record", "billing classic")
		c.shows(c.linkOn("/ui/group?id=billing", "Reset"), "orders 0 2 3 +1")
	})
}

func TestGroupThatWasResetIsEmpty(t *testing.T) {
	withConsole(t, oneNode, func(t *testing.T, c consoleCluster) {
		c.CreateTopic("orders", 1, 1)
		c.write(c.Client(), "orders", 0, 10)
		member := c.member("billing", "orders")
		c.consume(member, 5)
		member.Close()
		for _, offset := range []int64{1, 2, 3} { // back, and then past two bad records
			pass(30 * time.Second)
			c.must(kadm.NewClient(c.Client()).CommitAllOffsets(t.Context(), "billing", kadm.Offsets{"orders": {0: {At: offset}}}))
			pass(35 * time.Second)
			c.shows("/ui/group?id=billing", "billing Empty", "has no members")
			c.shows("/ui/groups", "billing classic Empty")
		}
	})
}

// A whole report of the doctor has only ten notes of one family.
func TestFilterAndOrderKnowTheVerdicts(t *testing.T) {
	withConsole(t, oneNode, func(t *testing.T, c consoleCluster) {
		c.CreateTopic("orders", 1, 1)
		c.CreateTopic("clicks", 1, 1)
		producer := c.Client()
		c.write(producer, "orders", 0, 3)
		c.must(kadm.NewClient(producer).CommitAllOffsets(t.Context(), "archive", kadm.Offsets{"orders": {0: {At: 1}}}))
		const stuck = 12
		var members []*kgo.Client
		for i := range stuck {
			members = append(members, c.member(fmt.Sprint("job-", i), "orders"))
		}
		for _, m := range members {
			c.consume(m, 1)
		}
		slow := c.member("slow", "clicks")
		for range 14 {
			c.write(producer, "clicks", 0, 3)
			c.consume(slow, 1)
			pass(5 * time.Second)
		}
		for state, want := range map[string]int{"Stuck": stuck, "Falling+behind": 1, "Empty": 1, "Stable": 0} {
			if _, markup := c.open("/ui/groups?state=" + state); strings.Count(markup, `href="/ui/group?id=`) != want {
				t.Errorf("the state %s does not have %d groups: %s", state, want, textOf(markup))
			}
		}
		c.shows("/ui/groups", "Falling behind Probable poison record Stable Stuck")
		if _, markup := c.open("/ui/groups?sort=state"); !regexp.MustCompile(`slow classic.* job-9 classic.* archive classic`).MatchString(textOf(markup)) {
			t.Errorf("the groups with a verdict do not come first: %s", textOf(markup))
		}
	})
}

// An exam of the other group would miss its leader.
func TestPageOfAGroupExaminesNoOtherGroup(t *testing.T) {
	withConsole(t, clustertest.Options{Nodes: 2, Settings: []string{"offsets.topic.replication.factor=2"}}, func(t *testing.T, c consoleCluster) {
		for i, name := range []string{"here", "gone"} {
			c.CreateTopicOn(name, [][]int32{{int32(i + 1)}})
			c.must(kadm.NewClient(c.Client()).CommitAllOffsets(t.Context(), name, kadm.Offsets{name: {0: {}}}))
		}
		c.Stop(2)
		c.comesToShow("/ui/group?id=gone", "Not checked: The lag of some groups", "Lag unknown")
		if _, markup := c.open("/ui/group?id=here"); strings.Contains(markup, "Not checked: The lag") || !strings.Contains(textOf(markup), "Lag 0 records") {
			t.Errorf("the other group's page: %s", textOf(markup))
		}
	})
}

func TestUnknownGroupIsNotFound(t *testing.T) {
	withConsole(t, oneNode, func(t *testing.T, c consoleCluster) {
		notFound := func(path string) {
			if status, markup := c.open(path); status != http.StatusNotFound {
				t.Errorf("%s has the status %d: %s", path, status, textOf(markup))
			}
		}
		notFound("/ui/group?id=nobody")
		c.CreateTopic("orders", 1, 1)
		c.must(kadm.NewClient(c.Client()).CommitAllOffsets(t.Context(), "billing", kadm.Offsets{"orders": {0: {}}}))
		c.Node(1).AwaitLoaded()
		notFound("/ui/group?id=nobody")
		notFound("/ui/group/reset?id=nobody")
	})
}

func TestOpenTransactionLeadsToAbort(t *testing.T) {
	withConsole(t, oneNode, func(t *testing.T, c consoleCluster) {
		c.CreateTopic("orders", 1, 1)
		c.Produce("orders", "a")
		c.consume(c.member("audit", "orders", kgo.FetchIsolationLevel(kgo.ReadCommitted())), 1)
		ledger := c.Client(kgo.TransactionalID("ledger & co"), kgo.TransactionTimeout(10*time.Minute))
		c.must(ledger.BeginTransaction())
		c.write(ledger, "orders", 0, 3)
		c.comesToShow("/ui/group?id=audit", "audit Stuck", "To abort the transaction, use Abort")
		c.shows(c.linkOn("/ui/group?id=audit", "Abort"), "ledger & co Ongoing", "Abort")
		producer, _, err := ledger.ProducerID(t.Context())
		c.must(err)
		c.shows(fmt.Sprint("/ui/transactions?q=", producer), "ledger & co Ongoing")
		c.shows(fmt.Sprint("/ui/transactions?q=", producer+1), "No such transaction is open")
	})
}

func TestStreamsGroup(t *testing.T) {
	withConsole(t, clustertest.Options{Nodes: 3}, func(t *testing.T, c consoleCluster) {
		c.CreateTopic("words", 2, 3)
		client := c.Client(kgo.ClientID("counter"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
		c.write(client, "words", 0, 10)
		c.write(client, "words", 1, 20)
		c.must(kadm.NewClient(client).CommitAllOffsets(t.Context(), "count", kadm.Offsets{"words": {0: {At: 4}, 1: {Partition: 1, At: 5}}}))
		beat := func(req *kmsg.StreamsGroupHeartbeatRequest) *kmsg.StreamsGroupHeartbeatResponse {
			req.Group, req.MemberID = "count", "thread-1"
			resp, err := clustertest.AskCoordinator(t, client, "count", req)
			c.must(err)
			return resp.(*kmsg.StreamsGroupHeartbeatResponse)
		}
		join := kmsg.NewPtrStreamsGroupHeartbeatRequest()
		join.RebalanceTimeoutMillis, join.ProcessID = 60_000, new("process")
		join.ActiveTasks, join.StandbyTasks, join.WarmupTasks = []kmsg.TaskIDs{}, []kmsg.TaskIDs{}, []kmsg.TaskIDs{}
		join.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{
			Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{{SubtopologyID: "0", SourceTopics: []string{"words"}}},
		}
		resp, next := beat(join), kmsg.NewPtrStreamsGroupHeartbeatRequest()
		c.Eventually("the member has its tasks", func() error {
			if len(resp.ActiveTasks) > 0 {
				return nil
			}
			next.MemberEpoch = resp.MemberEpoch
			resp = beat(next)
			return fmt.Errorf("no tasks in %+v", resp)
		})
		c.shows("/ui/group?id=count", "count Stable", "Lag 21 records", "Members 1", "Partitions 2", "Kind streams", "words 1 5 20 15", "thread-1 0_0 0_1", "joined")
		for _, list := range []string{"/ui/", "/ui/groups?kind=streams", "/ui/topics/words/groups"} {
			c.shows(list, "count streams Stable 1 21")
		}

		next.MemberEpoch = -1
		beat(next)
		c.shows("/ui/groups", "count streams Empty 0 21")
		c.post("/ui/group/reset", "id=count&to=end")
		c.shows("/ui/group?id=count", "Lag 0 records", "Kind streams")
		c.post("/ui/group/delete", "id=count")
		c.shows("/ui/groups", "There are no groups yet")
	})
}

package cluster

import (
	"bufio"
	"fmt"
	"html"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/storage/remote"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// searcher goes through the pages of a list of records, whose values begin with "value-" and a number.
type searcher struct {
	node *clustertest.Node
	// page is the last page, and next its link to another, if it has one.
	page, next string
	values     []string
}

var nextPageLink, listedValue = regexp.MustCompile(`href="([^"]*)" rel="next"`), regexp.MustCompile(`>(value-\d+)`)

func (s *searcher) turn() {
	_, page := s.node.Do(http.MethodGet, s.next, "")
	s.page, s.next = html.UnescapeString(page), ""
	if link := nextPageLink.FindStringSubmatch(s.page); link != nil {
		s.next = link[1]
	}
	for _, value := range listedValue.FindAllStringSubmatch(s.page, -1) {
		s.values = append(s.values, value[1])
	}
}

// turnUntil stops at the last page, or at a page with a text.
func (s *searcher) turnUntil(text string) {
	for s.turn(); s.next != "" && !strings.Contains(s.page, text); {
		s.turn()
	}
}

func (s *searcher) want(t *testing.T, values int, texts ...string) {
	t.Helper()
	if distinct := slices.Compact(slices.Sorted(slices.Values(s.values))); len(s.values) != values || len(distinct) != values {
		t.Errorf("found %d values, %d of them distinct, want %d", len(s.values), len(distinct), values)
	}
	if err := clustertest.Contains(s.page, texts...); err != nil {
		t.Error(err)
	}
}

// writeNumbered spreads records of 1 kB over the partitions of t, each in a batch of its own.
func writeNumbered(t *testing.T, n *clustertest.Node, partitions, count int) {
	t.Helper()
	producer := n.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0), kgo.ProducerBatchCompression(kgo.NoCompression()))
	for i := range count {
		r := &kgo.Record{Topic: "t", Partition: int32(i % partitions), Value: fmt.Appendf(nil, "value-%-1000d", i)}
		if err := producer.ProduceSync(t.Context(), r).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
}

var threeConsoles = clustertest.Options{Nodes: 3, Voters: 3, Settings: []string{"http.address=127.0.0.1:0", "min.insync.replicas=1", "testing.enable=true"}}

func TestSearchOutlivesItsLeader(t *testing.T) {
	for name, tc := range quickCases(map[string]struct {
		assignment  [][]int32
		pagesBefore int
	}{
		"the only replica is lost before the search": {[][]int32{{2}, {3}}, 0},
		"the only replica is lost during the search": {[][]int32{{2}, {3}}, 1},
		"a follower takes over during the search":    {[][]int32{{2, 1}, {3, 2}}, 1},
	}, "a follower takes over during the search") {
		clustertest.RunCase(t, name, threeConsoles, func(t *testing.T, c *clustertest.Cluster) {
			c.CreateTopicOn("t", tc.assignment)
			writeNumbered(t, c.Node(1), 2, 140)
			s := &searcher{node: c.Node(1), next: "/ui/topics/t?q=value"}
			for range tc.pagesBefore {
				s.turn()
			}
			c.Kill(3)
			if len(tc.assignment[1]) == 1 {
				s.turnUntil("Try again")
				if !strings.Contains(s.page, "t-1 cannot be read") || strings.Contains(s.page, "100%") || strings.Contains(s.page, "No record matches") {
					t.Fatalf("without broker 3:\n%s", s.page)
				}
				c.Start(3)
			}
			clustertest.Soon(t, "the search's end", func() bool {
				s.turnUntil("Try again")
				return s.next == ""
			})
			s.want(t, 140, "100% of the topic")
		})
	}
}

func TestOlderLinkOutlivesNewPartitions(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		n := c.Standalone("http.address=127.0.0.1:0")
		n.CreateTopic("t", 2, 1)
		writeNumbered(t, n, 2, 70)
		s := &searcher{node: n, next: "/ui/topics/t"}
		s.turn()
		if _, err := kadm.NewClient(n.Client()).CreatePartitions(t.Context(), 1, "t"); err != nil {
			t.Fatal(err)
		}
		n.Await("the partition", func(img *metadata.Image) bool { return len(img.Topic("t").Partitions) == 3 })
		s.turn()
		s.want(t, 70, "20 records")
	})
}

func TestSearchReadsTheBucket(t *testing.T) {
	options := clustertest.Options{Nodes: 1, Bucket: remote.NewMemory(), Settings: []string{
		"http.address=127.0.0.1:0", "remote.log.manager.task.interval.ms=50", "log.retention.check.interval.ms=50", "log.initial.task.delay.ms=0",
	}}
	clustertest.Run(t, options, func(t *testing.T, c *clustertest.Cluster) {
		c.CreateTopic("t", 1, 1, "remote.storage.enable=true", "local.retention.bytes=1", "internal.segment.bytes=11000")
		writeNumbered(t, c.Node(1), 1, 125)
		admin := kadm.NewClient(c.Client())
		clustertest.Soon(t, "local retention", func() bool {
			listed, _ := admin.ListLocalLogStartOffsets(t.Context(), "t")
			start, _ := listed.Lookup("t", 0)
			return start.Offset >= 100
		})
		for _, order := range []string{"newest", "oldest"} {
			s := &searcher{node: c.Node(1), next: "/ui/topics/t?q=value&order=" + order}
			s.turnUntil("cannot be read")
			s.want(t, 125, "Looked at 125 records", "100% of the topic")
		}
		c.Node(1).AwaitPage("/ui/topics/t/records/0/7", "value-7 ")
		if _, file := c.Node(1).Do(http.MethodGet, "/ui/topics/t/download", ""); strings.Count(file, "value-") != 125 || strings.Contains(file, "incomplete") {
			t.Errorf("the download is\n%s", file)
		}
	})
}

func TestConsoleMarksAbortedRecords(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		u := startSchemaUser(t, c)
		u.grant(right{metadata.ACLAll, metadata.ACLTransactionalID, "pay"})
		client := u.node.Client(kgo.TransactionalID("pay"))
		for _, value := range []string{"dropped", "kept", "dropped", "open"} {
			err := client.BeginTransaction()
			if err == nil {
				err = client.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Key: []byte("k"), Value: []byte(value)}).FirstErr()
			}
			if err == nil && value != "open" {
				err = client.EndTransaction(t.Context(), value == "kept")
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		for _, path := range []string{"/ui/topics/t", "/ui/topics/t?order=oldest", "/ui/topics/t?in=key&q=k", "/ui/live"} {
			if page := u.sees(path, `wide">kept`, "outcome unknown</span> open"); strings.Count(page, "aborted</span> dropped") != 2 {
				t.Errorf("%s does not mark two records\n%s", path, page)
			}
		}
		u.sees("/ui/topics/t", ">4 records")
		u.sees("/ui/topics/t?q=none", "Looked at 4 records")
		u.sees("/ui/topics/t/records/0/0", ">aborted<")
	})
}

// The broker that returns the errors is down when the list is opened, and restarts once more.
func TestLiveListFollowsABrokerThroughRestarts(t *testing.T) {
	testutil.OnlyInFull(t, "restarts a broker twice")
	clustertest.Run(t, threeConsoles, func(t *testing.T, c *clustertest.Cluster) {
		c.CreateTopicOn("t", [][]int32{{3}})
		c.Stop(3)
		c.Node(1).Await("two brokers", clustertest.Serving(2))
		resp, err := c.Node(1).HTTP().Get(c.Node(1).ConsoleURL() + "live/events") //nolint:noctx // the test's end closes the broker
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		w := &watcher{t: t, events: bufio.NewScanner(resp.Body)}
		w.until(1, "begin")
		for _, name := range []string{"first", "second"} {
			c.Start(3)
			c.Produce("t", name+"-record")
			w.until(1, name+"-record")
			clustertest.NewTranscript(t, c.Node(3)).Ask(&kmsg.DeleteTopicsRequest{TopicNames: []string{name + "-missing"}}, 5)
			w.until(1, name+"-missing")
			c.Stop(3)
		}
	})
}

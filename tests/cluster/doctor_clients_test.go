package cluster

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/internal/clients"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// rows has a line for each row and error of a query.
func (c doctorCluster) rows(query string) (report clients.Report, lines []string) {
	c.Get(1, clients.Path+"?"+query, &report)
	for _, r := range report.Rows {
		lines = append(lines, fmt.Sprint(r.Name, " ", r.Verb, " ", r.Object, r.Example))
	}
	for _, e := range report.Errors {
		lines = append(lines, fmt.Sprint(e.Name, " ", e.Kind, " ", e.About))
	}
	return report, lines
}

func (c doctorCluster) lists(query string, want ...string) {
	c.t.Helper()
	_, got := c.rows(query)
	if want == nil && got != nil || slices.ContainsFunc(want, func(line string) bool { return !slices.Contains(got, line) }) {
		c.t.Errorf("%s: got %q, want %q", query, got, want)
	}
}

func (c doctorCluster) wantUnused(period time.Duration, want ...string) (report clients.TopicReport) {
	c.t.Helper()
	c.Get(1, clients.TopicsPath, &report)
	var got []string
	for _, use := range report.Topics {
		if !use.UsedWithin(period) {
			got = append(got, use.Topic)
		}
	}
	if !slices.Equal(got, want) {
		c.t.Errorf("unused for %v: %q, want %q", period, got, want)
	}
	return report
}

func TestApplicationsOfAllBrokers(t *testing.T) {
	withDoctor(t, doctorNodes(3), func(t *testing.T, c doctorCluster) {
		c.CreateTopic("orders", 3, 3)
		producer := c.Client(kgo.ClientID("node-1"), kgo.SoftwareNameAndVersion("lib", "2.1"), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
		c.produce(producer, "orders", 9)
		producer.Close()
		c.consume(c.member("consumer-billing-3"), 9)
		c.lists("", "node writes orders", "node runs lib 2.1", "billing reads orders", "billing uses-group billing", "billing connects "+clustertest.ClientIP)

		var written int64
		for _, n := range c.Nodes() {
			volumes, _ := n.Partitions.Volumes()
			written += volumes["orders"].BytesIn.Load()
		}
		if got, _ := c.rows("topic=orders"); len(got.Rows) != 2 || got.Rows[0].Bytes != written || got.Rows[1].Bytes != written || got.Rows[0].Open != 3 {
			t.Errorf("%d bytes were written and read, got %+v", written, got)
		}
		if _, all := c.rows(""); slices.ContainsFunc(all, func(line string) bool { return strings.HasSuffix(line, "connects "+clustertest.IP(2)) }) {
			t.Errorf("a node is listed: %q", all)
		}
		c.Node(1).Do(http.MethodGet, "/livez", "")
		c.lists("", "(http) requests HTTP")

		c.Stop(3)
		c.Node(1).Await("broker 3 is fenced", func(img *metadata.Image) bool { return img.Broker(3).Fenced })
		defer c.Unplug(2)()
		if got, _ := c.rows(""); fmt.Sprint(got.Missing) != "[broker 2 did not respond broker 3 is down]" {
			t.Errorf("missing: %v", got.Missing)
		}
	})
}

func TestUnusedTopics(t *testing.T) {
	testutil.OnlyInFull(t, "simulates several minutes and a restart")
	withDoctor(t, doctorNodes(1, "share.coordinator.state.topic.num.partitions=1", "testing.enable=true"), func(t *testing.T, c doctorCluster) {
		for _, topic := range []string{"committed", "legacy", "shared", "watched", "written"} {
			c.CreateTopic(topic, 1, 1)
			c.Produce(topic, "old")
		}
		watcher := c.keepPolling(c.Client(kgo.ConsumeTopics("watched")))
		worker := c.keepPolling(c.Client(kgo.ClientID("worker"), kgo.ShareGroup("jobs"), kgo.ConsumeTopics("shared")))
		pass(3 * time.Minute)
		c.Produce("written", "new")
		c.must(nil, c.admin().CommitAllOffsets(t.Context(), "batch", kadm.Offsets{"committed": {0: {At: 1}}}))
		c.Node(1).AwaitPage("/ui/topics/legacy", "old")
		if report := c.wantUnused(2*time.Minute, "legacy"); report.Topics[1].ObservedMs < 120_000 {
			t.Errorf("observed for %d ms", report.Topics[1].ObservedMs)
		}
		c.wantUnused(time.Hour)
		c.lists("application=worker", "worker reads shared", "worker uses-group jobs")

		watcher.Close()
		worker.Close()
		c.Stop(1)
		c.Start(1).AwaitLoaded()
		if report := c.wantUnused(2 * time.Minute); report.ObservedMs > 60_000 {
			t.Errorf("observed for %d ms after a restart", report.ObservedMs)
		}
	})
}

func TestHiddenNamesAndOwnDenials(t *testing.T) {
	withDoctor(t, withAuthorizer(), func(t *testing.T, c doctorCluster) {
		c.CreateTopic("orders", 1, 1)
		c.Produce("orders", "a")
		member := c.member("reader")
		c.consume(member, 1)
		member.Close()
		c.allow(kadm.NewACLs().Topics("orders").Groups("billing").Clusters(), "User:other", kadm.OpAll)
		c.send("orders", 1)
		kadm.NewClient(c.Client(kgo.ClientID("reader"))).FindGroupCoordinators(t.Context(), "billing")
		c.finds(`GROUP_AUTHORIZATION_FAILED \(group \(hidden\)\)`, `warning client-denied: .*TOPIC_AUTHORIZATION_FAILED \(topic \(hidden\)\).*shop at`)
		c.lists("application=reader", "reader reads (hidden)", "reader uses-group (hidden)", "reader GROUP_AUTHORIZATION_FAILED group (hidden)")
		c.lists("topic=orders")
		c.wantUnused(time.Nanosecond)
		if _, all := c.rows(""); strings.Contains(fmt.Sprint(all, c.report()), "orders") {
			t.Errorf("the topic is named in %q or in %s", all, c.report())
		}
	})
}

func TestApplicationsBehindConnectionsAndLoad(t *testing.T) {
	testutil.OnlyInFull(t, "opens many connections")
	withDoctor(t, doctorNodes(1), func(t *testing.T, c doctorCluster) {
		for range 60 {
			conn := c.Dial(c.Node(1).Addr(""))
			c.must(conn.Write(kmsg.NewRequestFormatter(kmsg.FormatterClientID("leaky-7")).AppendRequest(nil, &kmsg.ApiVersionsRequest{}, 1)))
		}
		poller := c.Client(kgo.ClientID("poller"))
		for range 100 {
			brief := c.Client(kgo.ClientID("lambda"))
			c.must(nil, brief.Ping(t.Context()))
			brief.Close()
			for range 15 {
				c.must(poller.SeedBrokers()[0].Request(t.Context(), kmsg.NewPtrMetadataRequest()))
			}
			pass(200 * time.Millisecond)
		}
		c.finds(`^note client-connections: The application lambda opens \d+ connections a second`, "leaky holds 60 connections.*gregor client describe leaky",
			`note client-load: The application poller sends \d+ Metadata requests a second`)
	})
}

func TestPartitionsThatNoMemberReads(t *testing.T) {
	testutil.OnlyInFull(t, "simulates more than seven minutes")
	withDoctor(t, doctorNodes(1, "testing.enable=true"), func(t *testing.T, c doctorCluster) {
		c.CreateTopic("orders", 1, 1)
		c.Produce("orders", "a")
		c.consume(c.member("reader", kgo.MetadataMaxAge(time.Hour)), 1)
		pass(time.Minute)
		c.must(c.admin().CreatePartitions(t.Context(), 2, "orders"))
		producer := c.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
		for range 7 {
			c.must(producer.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Partition: 2}).First())
		}
		c.finds("^note group-unassigned: Group billing assigns orders-2 to no member, with a lag of 7")
		pass(6 * time.Minute)
		c.finds("^warning group-unassigned")
		for _, page := range []string{"/ui/", "/ui/groups", "/ui/group?id=billing", "/ui/topics/orders/groups"} {
			c.Node(1).AwaitPage(page, `warn">Unassigned partitions`, `class="n">7<`)
		}
		c.Node(1).AwaitPage("/ui/group?id=billing", "Restart one consumer")
	})
}

func TestRejectedAndDeletedSchemas(t *testing.T) {
	withDoctor(t, doctorNodes(1), func(t *testing.T, c doctorCluster) {
		send := func(method, path, body string, want int) {
			t.Helper()
			if status, text := c.Request(method, c.Node(1).SchemaRegistryURL()+path, body); status != want {
				t.Fatalf("%s %s: %d %s", method, path, status, text)
			}
		}
		const subject = "/subjects/payments-value"
		send(http.MethodPost, subject, `{"schema":"\"string\""}`, http.StatusNotFound)
		send(http.MethodPost, subject+"/versions", `{"schema":"\"string\""}`, http.StatusOK)
		c.AwaitLine(`"subjects":\["payments-value"\],"principal":"User:ANONYMOUS".*a client asked to register a schema`)
		c.finds()
		for _, severity := range []string{"note", "note", "warning"} {
			send(http.MethodPost, subject+"/versions", `{"schema":"\"long\""}`, http.StatusConflict)
			c.finds("^" + severity + ` schema-error: The schema registry rejects a schema \(subject payments-value\).*incompatible`)
			pass(3 * time.Second)
		}
		send(http.MethodPut, "/config", `{"compatibility":"NONE"}`, http.StatusOK)
		c.AwaitLine(`"to":"NONE".*change settings of the schema registry`)
		send(http.MethodDelete, subject, "", http.StatusOK)
		send(http.MethodDelete, subject+"?permanent=true", "", http.StatusOK)
		c.AwaitLine(`"payments-value"\],"permanent":true.*delete schemas`)
	})
}

package cluster

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/console"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
)

var onThisMachine = console.Viewer{Principal: auth.Anonymous, Address: netip.MustParseAddr("127.0.0.1")}

// TestLivePage has the page beside a test show what is written and what clients were refused,
// at any broker.
func TestLivePage(t *testing.T) {
	options := clustertest.Options{Nodes: 3, Voters: 3, Settings: []string{"http.address=127.0.0.1:0", "testing.enable=true", "auto.create.topics.enable=false"}}
	clustertest.Run(t, options, func(t *testing.T, c *clustertest.Cluster) {
		cl := c.Client()
		c.CreateTopic("t", 3, 3)
		events, err := c.Node(1).HTTP().Get("http://" + c.Node(1).HTTPAddr() + "/ui/live/events") //nolint:noctx // the test's end closes the broker
		if err != nil {
			t.Fatal(err)
		}
		defer events.Body.Close()
		lines := bufio.NewScanner(events.Body)
		lines.Buffer(nil, 1<<20)
		await := func(texts ...string) {
			t.Helper()
			for len(texts) > 0 && lines.Scan() {
				texts = slices.DeleteFunc(texts, func(text string) bool { return strings.Contains(lines.Text(), text) })
			}
			if len(texts) > 0 {
				t.Fatalf("no event with %q: %v", texts, lines.Err())
			}
		}
		await("begin")
		for id := range int32(3) {
			if err := cl.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Partition: id, Value: fmt.Appendf(nil, "value-%d", id)}).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
		await("value-0", "value-1", "value-2")
		for id, n := range c.Nodes() {
			s := clustertest.NewTranscript(t, n)
			req := kmsg.NewPtrDeleteTopicsRequest()
			req.TopicNames = []string{fmt.Sprintf("missing-%d", id)}
			s.Ask(req, 5)
		}
		await("missing-1", "missing-2", "missing-3")
		_, page := c.Node(2).Do(http.MethodGet, "/ui/live", "")
		for _, want := range []string{"value-0", "value-1", "value-2", "missing-1", "missing-2", "missing-3", "UNKNOWN_TOPIC_OR_PARTITION"} {
			if !strings.Contains(page, want) {
				t.Errorf("the page lacks %s\n%s", want, page)
			}
		}
	})
}

// TestConsoleReadsSchemas has records that were written with a schema shown and searched as JSON.
func TestConsoleReadsSchemas(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		n := c.Standalone("http.address=127.0.0.1:0", withRegistry)
		if status, page := n.Do(http.MethodGet, "/ui/schemas", ""); status != http.StatusOK || !strings.Contains(page, "No schema is registered yet") {
			t.Errorf("without schemas: %d\n%s", status, page)
		}
		name := map[string]any{"schema": `{"type":"record","name":"who","fields":[{"name":"name","type":"string"}]}`}
		order := map[string]any{
			"schema":     `{"type":"record","name":"order","fields":[{"name":"id","type":"long"},{"name":"who","type":"who"}]}`,
			"references": []map[string]any{{"name": "who", "subject": "who", "version": 1}},
		}
		wantRegistry(t, n, "POST", "/subjects/who/versions", name, http.StatusOK, `"id":1`)
		wantRegistry(t, n, "POST", "/subjects/t-value/versions", order, http.StatusOK, `"id":2`)
		n.AwaitPage("/metrics", "\ngregor_schema_subjects 2\n", "\ngregor_schema_id_conflicts 0\n", "\ngregor_schema_requests_total{")
		withoutKey := &kgo.Record{Topic: "t", Value: []byte("\x00\x00\x00\x00\x02\x0e\x06ada")} // the console decodes keys too
		if err := n.Client(kgo.AllowAutoTopicCreation()).ProduceSync(t.Context(), withoutKey).FirstErr(); err != nil {
			t.Fatal(err)
		}
		for path, want := range map[string]string{
			"/ui/topics/t": `{&#34;id&#34;:7,&#34;who&#34;:{&#34;name&#34;:&#34;ada&#34;}}`, "/ui/topics/t?in=json&q=$.who.name=ada": "data-record", "/ui/topics/t/records/0/0": "schema 2",
			"/ui/live": "ada", "/ui/schemas": "t-value", "/ui/schema?subject=t-value": "Refers to",
		} {
			if status, page := n.Do(http.MethodGet, path, ""); status != http.StatusOK || !strings.Contains(page, want) {
				t.Errorf("%s: %d, without %s\n%s", path, status, want, page)
			}
		}
	})
}

// TestConsoleShowsGroups has members of every kind of group join, and looks at them.
func TestConsoleShowsGroups(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		d := startTested(t, c)
		d.node.CreateTopic("t", 1, 1)
		classic := d.node.Client(kgo.ConsumerGroup("kind-classic"), kgo.ConsumeTopics("t"), kgo.ClientID("reader"),
			kgo.AutoCommitInterval(time.Hour)) // a commit during a JoinGroup would stop the simulated clock
		defer classic.Close()
		d.node.Produce("t", "hello")
		if err := classic.PollFetches(t.Context()).Err(); err != nil {
			t.Fatal(err)
		}
		if err := classic.CommitUncommittedOffsets(t.Context()); err != nil {
			t.Fatal(err)
		}
		topics := []string{"t"}
		consumer := kmsg.NewPtrConsumerGroupHeartbeatRequest()
		consumer.Group, consumer.MemberID, consumer.RebalanceTimeoutMillis, consumer.SubscribedTopicNames = "kind-consumer", "m", 60_000, topics
		consumer.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		d.Ask(consumer, 1)
		share := kmsg.NewPtrShareGroupHeartbeatRequest()
		share.GroupID, share.MemberID, share.SubscribedTopicNames = "kind-share", "m", topics
		d.Ask(share, 1)
		streams, topology, part := kmsg.NewPtrStreamsGroupHeartbeatRequest(), kmsg.NewStreamsGroupHeartbeatRequestTopology(), kmsg.NewStreamsGroupHeartbeatRequestTopologySubtopology()
		part.SubtopologyID, part.SourceTopics = "0", topics
		topology.Subtopologies = append(topology.Subtopologies, part)
		process := "p"
		streams.Group, streams.MemberID, streams.RebalanceTimeoutMillis, streams.Topology, streams.ProcessID = "kind-streams", "m", 60_000, &topology, &process
		streams.ActiveTasks, streams.StandbyTasks, streams.WarmupTasks = []kmsg.TaskIDs{}, []kmsg.TaskIDs{}, []kmsg.TaskIDs{}
		d.Ask(streams, 1)
		_, all := d.node.Do(http.MethodGet, "/ui/groups", "")
		for kind, client := range map[string]string{"consumer": "", "share": "", "streams": "", "classic": "reader"} {
			status, page := d.node.Do(http.MethodGet, "/ui/group?id=kind-"+kind, "")
			if status != http.StatusOK || !strings.Contains(page, "<dd>"+kind+" ") || !strings.Contains(page, "<dt>Members</dt><dd>1</dd>") || !strings.Contains(page, client) {
				t.Errorf("the %s group: %d\n%s", kind, status, page)
			}
			if !strings.Contains(all, "kind-"+kind) {
				t.Errorf("the list lacks the %s group\n%s", kind, all)
			}
		}
		if _, page := d.node.Do(http.MethodGet, "/ui/topics/__consumer_offsets", ""); !strings.Contains(page, `&#34;record&#34;:&#34;offset&#34;,&#34;group&#34;:&#34;kind-classic&#34;`) || !strings.Contains(page, "consumer group member") {
			t.Errorf("the coordinator's topic\n%s", page)
		}
		form := "id=kind-share&to=start&topic=t"
		if status, page := d.node.Do(http.MethodPost, "/ui/group/reset", form, "Content-Type", "application/x-www-form-urlencoded"); status != http.StatusConflict || !strings.Contains(page, "Stop them first") {
			t.Errorf("offsets of a group with members: %d\n%s", status, page)
		}
	})
}

// TestConsoleLogin has users of a guarded broker see what they may, and nobody else anything.
func TestConsoleLogin(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		n := c.Standalone("http.address=127.0.0.1:0",
			"listeners=CLIENTS://127.0.0.1:0", "listener.security.protocol.map=CLIENTS:SASL_PLAINTEXT", "inter.broker.listener.name=CLIENTS",
			"sasl.mechanism.inter.broker.protocol=PLAIN", "sasl.enabled.mechanisms=PLAIN",
			`listener.name.clients.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username="node" password="node-pw" user_node="node-pw" user_alice="alice-pw";`,
			"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:node")
		n.CreateTopic("open", 1, 1)
		n.CreateTopic("hidden", 1, 1)
		read := right{metadata.ACLRead, metadata.ACLTopic, "open"}.entry(metadata.ACLAllow)
		read.Principal = "User:alice"
		if _, err := n.Controller.CreateACLs(t.Context(), []metadata.ACL{read}); err != nil {
			t.Fatal(err)
		}
		jar, err := cookiejar.New(nil)
		if err != nil {
			t.Fatal(err)
		}
		browser := http.Client{Jar: jar, Transport: n.HTTP().Transport}
		ask := func(path string, form url.Values) (string, string) {
			t.Helper()
			at := "http://" + n.HTTPAddr() + path
			resp, err := browser.Get(at) //nolint:noctx // the test's end closes the broker
			if form != nil && err == nil {
				resp.Body.Close()
				resp, err = browser.PostForm(at, form) //nolint:noctx // as above
			}
			if err != nil {
				t.Fatal(err)
			}
			defer resp.Body.Close()
			text, err := io.ReadAll(resp.Body)
			if err != nil {
				t.Fatal(err)
			}
			return resp.Request.URL.Path, string(text)
		}
		for _, path := range []string{"/ui/topics", "/"} {
			if at, _ := ask(path, nil); at != "/ui/login" {
				t.Errorf("%s without a login: %s", path, at)
			}
		}
		if at, page := ask("/ui/login", url.Values{"user": {"alice"}, "password": {"node-pw"}}); at != "/ui/login" || !strings.Contains(page, `role="alert"`) {
			t.Errorf("with a wrong password: %s\n%s", at, page)
		}
		at, page := ask("/ui/login", url.Values{"user": {"alice"}, "password": {"alice-pw"}, "next": {"/ui/topics"}})
		if at != "/ui/topics" || !strings.Contains(page, "/ui/topics/open") || strings.Contains(page, "hidden") {
			t.Errorf("alice: %s\n%s", at, page)
		}
		if _, page := ask("/ui/new-topic", url.Values{"name": {"another"}}); !strings.Contains(page, "Nothing was changed") {
			t.Errorf("alice made a topic\n%s", page)
		}
	})
}

func TestConsoleDownloadMarksAbortedRecords(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		u := startConsoleUser(t, c)
		u.grant(topicRight(metadata.ACLAll, "t"), right{metadata.ACLAll, metadata.ACLTransactionalID, "pay"})
		client := u.node.Client(kgo.TransactionalID("pay"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
		// Each record's value is the mark that it must get. A transaction has two batches, and the last transaction stays open.
		for _, mark := range []string{"", "aborted", "", "aborted", "unknown"} {
			err := client.BeginTransaction()
			for i := 0; i < 2 && err == nil; i++ {
				err = client.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: []byte(mark)}).FirstErr()
			}
			if err == nil && mark != "unknown" {
				err = client.EndTransaction(t.Context(), mark == "")
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		for query, want := range map[string]int{"order=oldest": 10, "order=newest": 10, "order=oldest&p=0&at=4": 7} {
			lines := strings.Fields(u.sees("/ui/topics/t/download?" + query))
			if len(lines) != want {
				t.Errorf("%s: want %d records, got %q", query, want, lines)
			}
			for _, line := range lines {
				var r struct{ Value, Transaction string }
				if err := json.Unmarshal([]byte(line), &r); err != nil || r.Value != r.Transaction {
					t.Errorf("%s: %s, %v", query, line, err)
				}
			}
		}
	})
}

package node

import (
	"bufio"
	"errors"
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

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/memstore"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/web/console"
)

var onThisMachine = console.Viewer{Principal: auth.Anonymous, Address: netip.MustParseAddr("127.0.0.1")}

// record is a produce request and a fetch request for one record.
func writeAndRead(topic string, partition int32, value string) (*kmsg.ProduceRequest, *kmsg.FetchRequest) {
	write := kmsg.NewPtrProduceRequest()
	write.Version, write.Acks, write.TimeoutMillis = 9, -1, 5000
	to := kmsg.NewProduceRequestTopic()
	to.Topic = topic
	one := kmsg.NewProduceRequestTopicPartition()
	one.Partition = partition
	one.Records = protocol.AppendBatch(nil, protocol.BatchParams{}, []protocol.Record{{Value: []byte(value)}})
	to.Partitions = append(to.Partitions, one)
	write.Topics = append(write.Topics, to)

	read := kmsg.NewPtrFetchRequest()
	read.Version, read.MaxBytes, read.SessionEpoch = 12, 1<<20, -1
	from := kmsg.NewFetchRequestTopic()
	from.Topic = topic
	part := kmsg.NewFetchRequestTopicPartition()
	part.Partition, part.PartitionMaxBytes = partition, 1<<20
	from.Partitions = append(from.Partitions, part)
	read.Topics = append(read.Topics, from)
	return write, read
}

// TestConsoleSeesTheCluster has the pages of one broker show what others lead.
func TestConsoleSeesTheCluster(t *testing.T) { simulated(t, testConsoleSeesTheCluster) }

func testConsoleSeesTheCluster(t *testing.T) {
	c := newCluster(t, 3, "http.address=127.0.0.1:0")
	c.start("broker,controller", 1, 2, 3)
	c.createTopic(c.client(), "t", 4)
	for _, n := range c.nodes {
		if err := n.controller.Await(t.Context(), func(img *metadata.Image) bool {
			leader, _ := img.Topic("t").LeaderOf(3)
			return leader >= 0
		}); err != nil {
			t.Fatal(err)
		}
	}
	img := c.nodes[1].controller.Image()
	cluster := consoleCluster{c.nodes[1]}
	for id := range int32(4) {
		leader, _ := img.Topic("t").LeaderOf(id)
		write, read := writeAndRead("t", id, "hello")
		resp, err := cluster.Ask(t.Context(), onThisMachine, leader, write)
		if err != nil || resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode != 0 {
			t.Fatalf("write to broker %d: %+v, %v", leader, resp, err)
		}
		resp, err = cluster.Ask(t.Context(), onThisMachine, leader, read)
		if err != nil || !strings.Contains(string(resp.(*kmsg.FetchResponse).Topics[0].Partitions[0].RecordBatches), "hello") {
			t.Errorf("read from broker %d: %+v, %v", leader, resp, err)
		}
	}
	for id := range int32(3) {
		d := &tested{&scribe{t: t}, c.nodes[id+1]}
		status, page := d.do(http.MethodGet, "/ui/topics/t/partitions", "")
		if n := strings.Count(page, `<td class="n">0</td><td class="n">1</td><td class="n">1</td>`); status != http.StatusOK || n != 4 {
			t.Errorf("broker %d shows %d partitions with a record, status %d\n%s", id+1, n, status, page)
		}
	}
}

// TestConsoleHasTheViewersRights goes through what stands before the handlers.
func TestConsoleHasTheViewersRights(t *testing.T) { simulated(t, testConsoleHasTheViewersRights) }

func testConsoleHasTheViewersRights(t *testing.T) {
	g := startGuarded(t, "http.address=127.0.0.1:0")
	cluster := consoleCluster{g.node}
	write, read := writeAndRead("t", 0, "hello")
	for _, req := range []kmsg.Request{write, read} {
		if _, err := cluster.Ask(t.Context(), onThisMachine, g.node.id, req); !errors.Is(err, kerr.TopicAuthorizationFailed) {
			t.Errorf("%T without a right: %v", req, err)
		}
		admin := console.Viewer{Principal: auth.User("admin"), Address: onThisMachine.Address}
		if _, err := cluster.Ask(t.Context(), admin, g.node.id, req); err != nil {
			t.Errorf("%T as super user: %v", req, err)
		}
	}
	d := &tested{&scribe{t: t}, g.node}
	if _, page := d.do(http.MethodGet, "/ui/topics", ""); strings.Contains(page, "hidden") {
		t.Errorf("a topic without a right is shown\n%s", page)
	}
	g.store(right{metadata.ACLDescribe, metadata.ACLTopic, "t"}.entry(metadata.ACLAllow))
	if _, page := d.do(http.MethodGet, "/ui/topics", ""); strings.Contains(page, "hidden") || !strings.Contains(page, `/ui/topics/t"`) {
		t.Errorf("with the right to one topic\n%s", page)
	}
	if status, _ := d.do(http.MethodGet, "/ui/topics/hidden", ""); status != http.StatusNotFound {
		t.Errorf("the page of a topic without a right: %d", status)
	}
}

// TestLivePage has the page beside a test show what is written and what clients were refused,
// at any broker.
func TestLivePage(t *testing.T) { simulated(t, testLivePage) }

func testLivePage(t *testing.T) {
	c := newCluster(t, 3, "http.address=127.0.0.1:0", "testing.enable=true", "auto.create.topics.enable=false")
	c.start("broker,controller", 1, 2, 3)
	cl := c.client()
	c.createTopic(cl, "t", 3)
	events, err := httpClient(t).Get("http://" + c.nodes[1].HTTPAddr() + "/ui/live/events") //nolint:noctx // the test's end closes the broker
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
	for id, n := range c.nodes {
		s := newScribe(t, n.Addr(""), "")
		req := kmsg.NewPtrDeleteTopicsRequest()
		req.TopicNames = []string{fmt.Sprintf("missing-%d", id)}
		s.ask(req, 5)
	}
	await("missing-1", "missing-2", "missing-3")
	d := &tested{&scribe{t: t}, c.nodes[2]}
	_, page := d.do(http.MethodGet, "/ui/live", "")
	for _, want := range []string{"value-0", "value-1", "value-2", "missing-1", "missing-2", "missing-3", "UNKNOWN_TOPIC_OR_PARTITION"} {
		if !strings.Contains(page, want) {
			t.Errorf("the page lacks %s\n%s", want, page)
		}
	}
}

// TestConsoleReadsSchemas has records that were written with a schema shown and searched as JSON.
func TestConsoleReadsSchemas(t *testing.T) { simulated(t, testConsoleReadsSchemas) }

func testConsoleReadsSchemas(t *testing.T) {
	n := startNode(t, Options{Store: memstore.New()}, "log.dirs="+t.TempDir(), "http.address=127.0.0.1:0", withRegistry)
	d := &tested{&scribe{t: t}, n}
	if status, page := d.do(http.MethodGet, "/ui/schemas", ""); status != http.StatusOK || !strings.Contains(page, "No schema is registered yet") {
		t.Errorf("without schemas: %d\n%s", status, page)
	}
	name := map[string]any{"schema": `{"type":"record","name":"who","fields":[{"name":"name","type":"string"}]}`}
	order := map[string]any{
		"schema":     `{"type":"record","name":"order","fields":[{"name":"id","type":"long"},{"name":"who","type":"who"}]}`,
		"references": []map[string]any{{"name": "who", "subject": "who", "version": 1}},
	}
	wantRegistry(t, n, "POST", "/subjects/who/versions", name, http.StatusOK, `"id":1`)
	wantRegistry(t, n, "POST", "/subjects/t-value/versions", order, http.StatusOK, `"id":2`)
	if err := produce(t, n.Addr(""), "t", "\x00\x00\x00\x00\x02\x0e\x06ada"); err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]string{
		"/ui/topics/t": `{&#34;id&#34;:7,&#34;who&#34;:{&#34;name&#34;:&#34;ada&#34;}}`, "/ui/topics/t?in=json&q=$.who.name=ada": "data-record", "/ui/topics/t/records/0/0": "schema 2",
		"/ui/live": "ada", "/ui/schemas": "t-value", "/ui/schema?subject=t-value": "Refers to",
	} {
		if status, page := d.do(http.MethodGet, path, ""); status != http.StatusOK || !strings.Contains(page, want) {
			t.Errorf("%s: %d, without %s\n%s", path, status, want, page)
		}
	}
}

// TestConsoleShowsGroups has members of every kind of group join, and looks at them.
func TestConsoleShowsGroups(t *testing.T) { simulated(t, testConsoleShowsGroups) }

func testConsoleShowsGroups(t *testing.T) {
	d := startTested(t)
	d.create("t")
	classic := newClient(t, kgo.SeedBrokers(d.node.Addr("")), kgo.ConsumerGroup("kind-classic"), kgo.ConsumeTopics("t"), kgo.ClientID("reader"),
		kgo.AutoCommitInterval(time.Hour)) // a commit during a JoinGroup would stop the simulated clock
	defer classic.Close()
	if err := produce(t, d.node.Addr(""), "t", "hello"); err != nil {
		t.Fatal(err)
	}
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
	d.ask(consumer, 1)
	share := kmsg.NewPtrShareGroupHeartbeatRequest()
	share.GroupID, share.MemberID, share.SubscribedTopicNames = "kind-share", "m", topics
	d.ask(share, 1)
	streams, topology, part := kmsg.NewPtrStreamsGroupHeartbeatRequest(), kmsg.NewStreamsGroupHeartbeatRequestTopology(), kmsg.NewStreamsGroupHeartbeatRequestTopologySubtopology()
	part.SubtopologyID, part.SourceTopics = "0", topics
	topology.Subtopologies = append(topology.Subtopologies, part)
	process := "p"
	streams.Group, streams.MemberID, streams.RebalanceTimeoutMillis, streams.Topology, streams.ProcessID = "kind-streams", "m", 60_000, &topology, &process
	streams.ActiveTasks, streams.StandbyTasks, streams.WarmupTasks = []kmsg.TaskIDs{}, []kmsg.TaskIDs{}, []kmsg.TaskIDs{}
	d.ask(streams, 1)
	_, all := d.do(http.MethodGet, "/ui/groups", "")
	for kind, client := range map[string]string{"consumer": "", "share": "", "streams": "", "classic": "reader"} {
		status, page := d.do(http.MethodGet, "/ui/group?id=kind-"+kind, "")
		if status != http.StatusOK || !strings.Contains(page, "<dd>"+kind+" ") || !strings.Contains(page, "<dt>Members</dt><dd>1</dd>") || !strings.Contains(page, client) {
			t.Errorf("the %s group: %d\n%s", kind, status, page)
		}
		if !strings.Contains(all, "kind-"+kind) {
			t.Errorf("the list lacks the %s group\n%s", kind, all)
		}
	}
	if _, page := d.do(http.MethodGet, "/ui/topics/__consumer_offsets", ""); !strings.Contains(page, `&#34;record&#34;:&#34;offset&#34;,&#34;group&#34;:&#34;kind-classic&#34;`) || !strings.Contains(page, "consumer group member") {
		t.Errorf("the coordinator's topic\n%s", page)
	}
	form := "id=kind-share&to=start&topic=t"
	if status, page := d.do(http.MethodPost, "/ui/group/reset", form, "Content-Type", "application/x-www-form-urlencoded"); status != http.StatusConflict || !strings.Contains(page, "Stop them first") {
		t.Errorf("offsets of a group with members: %d\n%s", status, page)
	}
}

// TestConsoleLogin has users of a guarded broker see what they may, and nobody else anything.
func TestConsoleLogin(t *testing.T) { simulated(t, testConsoleLogin) }

func testConsoleLogin(t *testing.T) {
	n := startNode(t, Options{Store: memstore.New()}, "log.dirs="+t.TempDir(), "http.address=127.0.0.1:0",
		"listeners=CLIENTS://127.0.0.1:0", "listener.security.protocol.map=CLIENTS:SASL_PLAINTEXT", "inter.broker.listener.name=CLIENTS",
		"sasl.mechanism.inter.broker.protocol=PLAIN", "sasl.enabled.mechanisms=PLAIN",
		`listener.name.clients.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username="node" password="node-pw" user_node="node-pw" user_alice="alice-pw";`,
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:node")
	for _, r := range n.controller.CreateTopics(t.Context(), []metadata.NewTopic{{Name: "open", Partitions: 1, ReplicationFactor: 1}, {Name: "hidden", Partitions: 1, ReplicationFactor: 1}}, false) {
		if r.Err != nil {
			t.Fatal(r.Err)
		}
	}
	read := right{metadata.ACLRead, metadata.ACLTopic, "open"}.entry(metadata.ACLAllow)
	read.Principal = "User:alice"
	if _, err := n.controller.CreateACLs(t.Context(), []metadata.ACL{read}); err != nil {
		t.Fatal(err)
	}
	jar, err := cookiejar.New(nil)
	if err != nil {
		t.Fatal(err)
	}
	browser := http.Client{Jar: jar, Transport: httpTransport(t)}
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
}

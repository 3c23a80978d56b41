package main

import (
	"crypto/x509/pkix"
	"io"
	"maps"
	"net/http"
	"os"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/released"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// TestPromisedMetrics scrapes running nodes that have every feature with metrics of its own.
func TestPromisedMetrics(t *testing.T) {
	t.Parallel()
	list := released.Read(t, "metrics")
	if _, err := os.Stat("/proc/self/io"); err != nil {
		t.Logf("%s does not provide what the metrics of the process need, so they are not checked: %v", runtime.GOOS, err)
		list.Lines = slices.DeleteFunc(list.Lines, regexp.MustCompile(` process_|_linux_|avgidle`).MatchString)
	}
	nodes := startNodesWithAllMetrics(t)

	seen := map[string]bool{}
	addMetricsOfLargeFamily(t, seen)
	var facts, unseen []string
	// No event tells of a new series.
	for deadline := time.Now().Add(2 * time.Minute); time.Now().Before(deadline); time.Sleep(250 * time.Millisecond) {
		for _, p := range nodes {
			addMetrics(t, seen, p.http, "/metrics")
			addMetrics(t, seen, p.http, "/metrics/kafka")
		}
		facts = slices.Collect(maps.Keys(seen))
		if released.Renewing() {
			unseen = documentedButUnseen(t, facts)
		}
		if len(list.Missing(facts))+len(unseen) == 0 {
			break
		}
	}
	if len(unseen) > 0 {
		t.Fatalf("docs/metrics.md has metrics that the list would lack: %q. Make them appear in startNodesWithAllMetrics.", unseen)
	}
	list.Check(t, facts)
}

// startNodesWithAllMetrics starts a cluster of two nodes with a bucket, TLS, an authorizer and some traffic, and a third node with a link to that cluster.
func startNodesWithAllMetrics(t *testing.T) []*process {
	t.Helper()
	controller, registry := testutil.ClosedPort(t), testutil.ClosedPort(t)
	small := []string{"offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1", "group.initial.rebalance.delay.ms=0"}
	cluster := slices.Concat(small, []string{
		"controller.quorum.voters=1@" + controller, "controller.listener.names=CONTROLLER",
		"listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL",
		"offsets.topic.replication.factor=1", "transaction.state.log.replication.factor=1", "transaction.state.log.min.isr=1",
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS",
		"remote.storage.url=file://" + t.TempDir(), "remote.backup.enable=true", "remote.backup.interval.ms=500", "remote.storage.keep.ms=1000",
		"bucket.replication.url=file://" + t.TempDir(), "broker.rack=a",
		"log.cleaner.backoff.ms=200", "log.initial.task.delay.ms=0", "log.retention.check.interval.ms=200", "remote.log.manager.task.interval.ms=200",
	})
	keys := testutil.NewAuthority(t).Store(t.TempDir(), "node.pem", pkix.Name{CommonName: "node"}, "127.0.0.1")
	first := startWith(t, slices.Concat(cluster, []string{
		"node.id=1", "process.roles=broker,controller", "listeners=PLAINTEXT://127.0.0.1:0,SSL://127.0.0.1:0,CONTROLLER://" + controller,
		"ssl.keystore.type=PEM", "ssl.keystore.location=" + keys,
		"schema.registry.address=" + registry, "client.metrics.otlp.endpoint=http://" + testutil.ClosedPort(t),
	})...)
	makeTraffic(t, first.addr)
	validateRecords(t, first.addr, registry)
	second := startWith(t, slices.Concat(cluster, []string{"node.id=2", "process.roles=broker", "listeners=PLAINTEXT://127.0.0.1:0"})...)

	linked := startWith(t, slices.Concat(small, []string{"metadata.store=memory", "listeners=PLAINTEXT://127.0.0.1:0"})...)
	link := `{"name": "old", "servers": ["` + first.addr + `"], "groups": "offsets", "noAccess": true}`
	resp, err := http.Post("http://"+linked.http+"/follow", "application/json", strings.NewReader(link))
	if body := responseBody(t, resp, err); resp.StatusCode >= 300 {
		t.Fatalf("the link was not added: %s", body)
	}
	return []*process{first, second, linked}
}

// addMetricsOfLargeFamily adds producers to a node until it warns at 40% of its memory limit, and adds the metrics of that moment.
// The live heap decides, so a garbage collection may end a warning, but not after all requests. So near its limit the node collects
// garbage all the time, which is why it gets no more producers than it needs, and does not stay.
func addMetricsOfLargeFamily(t *testing.T, facts map[string]bool) {
	t.Helper()
	const requests, producersEach, requestsPerScrape = 180, 900, 10
	p := start(t, t.TempDir(), []string{"GOMEMLIMIT=32MiB"}, "--override", "http.address=127.0.0.1:0", "--override", "metadata.store=memory",
		"--override", "listeners=PLAINTEXT://127.0.0.1:0")
	client := newClient(t, p.addr)
	created, err := kadm.NewClient(client).CreateTopic(t.Context(), 1, 1, nil, "clicks")
	if err != nil {
		t.Fatal(err)
	}
	var sent int64
	clustertest.TrueWithin(t, 2*time.Minute, "the node reports the family", func() bool {
		for end := min(sent+requestsPerScrape, requests); sent < end; sent++ {
			topic := kmsg.ProduceRequestTopic{Topic: created.Topic, TopicID: created.ID}
			for j := range int64(producersEach) {
				params := protocol.BatchParams{BaseTimestamp: time.Now().UnixMilli(), Producer: &protocol.Producer{ID: sent*producersEach + j}}
				topic.Partitions = append(topic.Partitions, kmsg.ProduceRequestTopicPartition{Records: protocol.AppendBatch(nil, params, []protocol.Record{{}})})
			}
			if _, err := client.Request(t.Context(), &kmsg.ProduceRequest{Acks: 1, Topics: []kmsg.ProduceRequestTopic{topic}}); err != nil {
				t.Fatal(err)
			}
		}
		return strings.Contains(addMetrics(t, facts, p.http, "/metrics/kafka"), `family="clicks"`)
	})
	addMetrics(t, facts, p.http, "/metrics")
	p.stop()
}

// makeTraffic leaves a tiered topic, a transactional id, a group with an offset, and a replication throttle.
func makeTraffic(t *testing.T, addr string) {
	t.Helper()
	check := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	producer := newClient(t, addr, kgo.TransactionalID("payments"), kgo.DefaultProduceTopic("orders"))
	admin := kadm.NewClient(producer)
	check(admin.CreateTopic(t.Context(), 1, 1, map[string]*string{"remote.storage.enable": new("true")}, "orders"))
	check(admin.AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{{Name: "leader.replication.throttled.rate", Value: new("1000000000")}}, 1))
	check(nil, producer.BeginTransaction())
	check(nil, producer.ProduceSync(t.Context(), kgo.StringRecord("coffee")).FirstErr())
	check(nil, producer.EndTransaction(t.Context(), kgo.TryCommit))
	consumer := newClient(t, addr, kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit())
	check(nil, consumer.PollFetches(t.Context()).Err())
	check(nil, consumer.CommitUncommittedOffsets(t.Context()))
}

// validateRecords writes a valid and an invalid record to a topic that reports invalid records.
func validateRecords(t *testing.T, addr, registry string) {
	t.Helper()
	schema := `{"schemaType": "JSON", "schema": "{\"type\": \"object\"}"}`
	resp, err := http.Post("http://"+registry+"/subjects/payments-value/versions", "application/json", strings.NewReader(schema))
	if body := responseBody(t, resp, err); resp.StatusCode != http.StatusOK {
		t.Fatalf("the schema was not registered: %s", body)
	}
	producer := newClient(t, addr, kgo.DefaultProduceTopic("payments"))
	settings := map[string]*string{"value.schema.validation": new("json"), "schema.validation.action": new("report")}
	if _, err := kadm.NewClient(producer).CreateTopic(t.Context(), 1, 1, settings, "payments"); err != nil {
		t.Fatal(err)
	}
	for _, value := range []string{"{}", "[]"} {
		if err := producer.ProduceSync(t.Context(), kgo.StringRecord(value)).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
}

func get(t *testing.T, url string) string {
	t.Helper()
	resp, err := http.Get(url)
	return responseBody(t, resp, err)
}

func responseBody(t *testing.T, resp *http.Response, err error) string {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(body)
}

var labelPair = regexp.MustCompile(`(\w+)="(?:[^"\\]|\\.)*"`)

// addMetrics adds a fact for the type of each metric of a page, and a fact for each label, so that a further label is an addition.
// It returns the page's text.
func addMetrics(t *testing.T, facts map[string]bool, address, page string) string {
	t.Helper()
	var name string
	text := get(t, "http://"+address+page)
	for line := range strings.Lines(text) {
		if declaration, ok := strings.CutPrefix(strings.TrimSpace(line), "# TYPE "); ok {
			name, _, _ = strings.Cut(declaration, " ")
			facts[page+" "+declaration] = true
		} else if !strings.HasPrefix(line, "#") {
			for _, label := range labelPair.FindAllStringSubmatch(line, -1) {
				facts[page+" "+name+" has the label "+label[1]] = true
			}
		}
	}
	return text
}

func documentedButUnseen(t *testing.T, facts []string) (names []string) {
	t.Helper()
	page, err := os.ReadFile("../../docs/metrics.md")
	if err != nil {
		t.Fatal(err)
	}
	all := strings.Join(facts, "\n")
	_, list, _ := strings.Cut(string(page), "\n## All metrics\n")
	for _, m := range regexp.MustCompile("`(gregor_\\w+)[`{]").FindAllStringSubmatch(list, -1) {
		if !strings.Contains(all, " "+m[1]+" ") {
			names = append(names, m[1])
		}
	}
	return names
}

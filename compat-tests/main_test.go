package compat

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/compat-tests/harness"
)

var (
	brokerFlag   = flag.String("broker", "gregor", "what to test: gregor, kafka or both")
	clientsFlag  = flag.String("clients", "go", "go: franz-go only; all: every client and tool")
	gregorAddr   = flag.String("gregor-addr", "", "use the gregor that listens here instead of starting one")
	kafkaAddr    = flag.String("kafka-addr", "", "use the Apache Kafka that listens here instead of starting one")
	javaLines    = flag.String("java", strings.Join(harness.JavaLines, ","), "versions of the Java client; all: every line since 0.11")
	haveFlag     = flag.String("have", "all", "the features whose steps run against gregor: all, or some of group,consumer,txn,share,quota,scram,acl,reassign,quorum")
	securedFlag  = flag.Bool("secured", false, "TLS and SCRAM on every listener of the brokers that the run shares, and for all clients")
	monitorsFlag = flag.Bool("monitors", false, "also kminion and Burrow 1.9.5 or later, which must be in the PATH")
	keep         = flag.Bool("keep", false, "keep the brokers' directories")
)

// world is what one run of the test binary shares: brokers and clients are
// started by the first test that needs them and ended by TestMain.
var world struct {
	harness.Workplace
	mu      sync.Mutex
	brokers map[string]*harness.Broker
	clients map[string]harness.Client
	errs    map[string]error
}

func TestMain(m *testing.M) {
	flag.Parse()
	os.Exit(world.Run("compat", *keep, func() int { return run(m) }))
}

func run(m *testing.M) int {
	if *securedFlag {
		if err := harness.Secure(world.Dir); err != nil {
			fmt.Fprintln(os.Stderr, err)
			return 2
		}
	}
	world.brokers = map[string]*harness.Broker{}
	world.clients = map[string]harness.Client{}
	world.errs = map[string]error{}
	code := m.Run()
	for _, c := range world.clients {
		_ = c.Close()
	}
	for _, b := range world.brokers {
		if err := b.Stop(); err != nil {
			fmt.Fprintln(os.Stderr, err)
			code = max(code, 1)
		}
	}
	return code
}

// onAll runs f as a subtest against the shared broker of each kind that was asked for.
func onAll(t *testing.T, f func(t *testing.T, b *harness.Broker)) {
	t.Helper()
	harness.OnBrokers(t, *brokerFlag, func(t *testing.T, name string) { f(t, broker(t, name)) })
}

// can tells whether a broker can do what a step needs. Apache Kafka can do all;
// gregor what -have names. An empty need is always met.
func can(b *harness.Broker, need string) bool {
	return need == "" || b.Name == "kafka" || *haveFlag == "all" || slices.Contains(strings.Split(*haveFlag, ","), need)
}

// needAll skips a test that runs programs other than this one.
func needAll(t *testing.T) {
	t.Helper()
	if *clientsFlag != "all" {
		t.Skip("needs -clients all")
	}
}

// sideBySide lets a slow test run while others wait. Runs with JVMs stay one after the other, because they need too much memory.
func sideBySide(t *testing.T) {
	t.Helper()
	if *brokerFlag == "gregor" && *clientsFlag == "go" {
		t.Parallel()
	}
}

// needMonitors skips a test whose program the tests cannot install.
func needMonitors(t *testing.T) {
	t.Helper()
	if !*monitorsFlag {
		t.Skip("needs -monitors")
	}
}

func broker(t *testing.T, name string) *harness.Broker {
	t.Helper()
	world.mu.Lock()
	defer world.mu.Unlock()
	if b := world.brokers[name]; b != nil {
		return b
	}
	if err := world.errs[name]; err != nil {
		t.Fatal(err)
	}
	if addr := map[string]string{"gregor": *gregorAddr, "kafka": *kafkaAddr}[name]; addr != "" {
		return harness.Address(name, addr)
	}
	b, err := startBroker(t, name)
	if err != nil {
		world.errs[name] = err
		t.Fatal(err)
	}
	world.brokers[name] = b
	return b
}

func startBroker(t *testing.T, name string, conf ...string) (*harness.Broker, error) {
	dir, err := os.MkdirTemp(world.Dir, name+"-")
	if err != nil {
		return nil, err
	}
	if name == "kafka" {
		return harness.Kafka(dir, conf...)
	}
	return harness.Gregor(world.Gregor(t), dir, conf...)
}

// clientNames lists the clients of this run.
func clientNames(b *harness.Broker) []string {
	names := []string{"franz-go"}
	if *clientsFlag != "all" {
		return names
	}
	names = append(names, "librdkafka")
	lines := *javaLines
	if lines == "all" {
		lines = harness.AllJavaLines
	}
	for line := range strings.SplitSeq(lines, ",") {
		// Apache Kafka 4 refuses clients before 1.0 (KIP-896); gregor does not.
		if b.Name == "kafka" && !harness.AtLeast(line, 1, 0) {
			continue
		}
		names = append(names, "java-"+line)
	}
	return names
}

func newClient(name, addr string) (harness.Client, error) {
	switch {
	case name == "franz-go":
		return harness.NewFranz(addr)
	case linkedTransactors[name] != nil:
		return linkedTransactors[name](addr), nil
	case name == "librdkafka":
		return harness.Python(addr)
	case name == "kafkajs" || name == "confluent-node":
		return harness.NodeTransactor(strings.TrimSuffix(name, "-node"), addr)
	default:
		return harness.Java(strings.TrimPrefix(name, "java-"), addr)
	}
}

func client(t *testing.T, b *harness.Broker, name string) harness.Client {
	t.Helper()
	world.mu.Lock()
	key := name + "@" + b.Addr
	c := world.clients[key]
	var err error
	if c == nil {
		if c, err = newClient(name, b.Addr); err == nil {
			world.clients[key] = c
		}
	}
	world.mu.Unlock()
	harness.Must(t, err)
	return c
}

// onEach runs f for every broker and every client.
func onEach(t *testing.T, f func(t *testing.T, b *harness.Broker, c harness.Client)) {
	t.Helper()
	onAll(t, func(t *testing.T, b *harness.Broker) {
		for _, name := range clientNames(b) {
			t.Run(name, func(t *testing.T) { f(t, b, client(t, b, name)) })
		}
	})
}

// needAdmin skips the first lines of the Java client, whose admin client could
// not grow topics or delete records yet.
func needAdmin(t *testing.T, c harness.Client) {
	t.Helper()
	if version, ok := strings.CutPrefix(c.Name(), "java-"); ok && !harness.AtLeast(version, 1, 1) {
		t.Skipf("%s has a smaller admin client", c.Name())
	}
}

// franz is franz-go, the client that checks what others did.
func franz(t *testing.T, b *harness.Broker) *harness.Franz {
	t.Helper()
	return client(t, b, "franz-go").(*harness.Franz)
}

// topicName is a topic name that no other test and no other run uses.
func topicName(t *testing.T) string {
	name := strings.NewReplacer("/", "-", "#", "-", " ", "-").Replace(t.Name())
	if len(name) > 100 {
		name = name[len(name)-100:]
	}
	return fmt.Sprintf("%s-%08x", name, rand.Uint32())
}

// createTopic creates a topic, deleted when the test ends.
func createTopic(t *testing.T, b *harness.Broker, partitions int, conf ...string) string {
	t.Helper()
	topic := topicName(t)
	f := franz(t, b)
	if _, err := f.Do("create", topic, fmt.Sprint(partitions), "1", harness.Conf(conf...)); err != nil {
		t.Fatalf("create %s: %v", topic, err)
	}
	t.Cleanup(func() { _, _ = f.Do("delete", topic) })
	settle(t, b, topic, partitions)
	return topic
}

// leaderEpoch returns the epoch of a topic's partition 0. After other tests have deleted topics, gregor's partitions begin above 0.
func leaderEpoch(t *testing.T, b *harness.Broker, topic string) string {
	t.Helper()
	topics, err := franz(t, b).Admin().ListTopics(t.Context(), topic)
	harness.Must(t, err)
	return fmt.Sprint(topics[topic].Partitions[0].LeaderEpoch)
}

// settle waits until every partition of a topic answers.
func settle(t *testing.T, b *harness.Broker, topic string, partitions int) {
	t.Helper()
	seen(t, b, func() bool {
		offsets, err := franz(t, b).Admin().ListEndOffsets(context.Background(), topic)
		return err == nil && offsets.Error() == nil && len(offsets[topic]) == partitions
	})
}

func within(limit time.Duration) harness.Poll {
	return harness.Poll{Limit: limit, Gap: 20 * time.Millisecond}
}

// seen waits until the broker shows a change of metadata. Apache Kafka
// acknowledges such a change when the controller has it, before the broker has;
// gregor promises more, so nobody waits for it.
func seen(t *testing.T, b *harness.Broker, is func() bool) {
	t.Helper()
	if b.Name == "kafka" {
		within(time.Minute).AwaitTrue(t, "the change of metadata", is)
	}
}

package migration

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/compat-tests/harness"
)

var patiently = harness.Poll{Limit: 4 * time.Minute, Gap: 500 * time.Millisecond}

// exportSettings suit both brokers on a busy machine.
var exportSettings = []string{
	"offsets.topic.num.partitions=5", "transaction.state.log.num.partitions=5", "share.coordinator.state.topic.num.partitions=3",
	"broker.session.timeout.ms=60000", "initial.broker.registration.timeout.ms=300000", "controlled.shutdown.enable=false",
	"controller.quorum.election.timeout.ms=5000", "controller.quorum.fetch.timeout.ms=8000", "group.initial.rebalance.delay.ms=0",
	"log.cleaner.backoff.ms=100", "log.cleaner.dedupe.buffer.size=4194304", "schema.registry.address=",
	"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS",
}

// wayBack is a running cluster of gregor that returns to Apache Kafka.
type wayBack struct {
	harness.Cluster
	t       *testing.T
	release string
}

func newWayBack(t *testing.T, release string, layout harness.Layout, more ...string) *wayBack {
	t.Helper()
	c, err := harness.NewClusterOf(world.Gregor(t), nil, world.Home(t, "nodes"), layout, slices.Concat(exportSettings, more)...)
	must(t, err)
	c.StartFor(t)
	return &wayBack{c, t, release}
}

func (w *wayBack) addr() string { return strings.Join(w.Addrs(), ",") }

func (w *wayBack) gregor(args ...string) {
	w.t.Helper()
	must(w.t, harness.Run(world.Dir, world.Gregor(w.t), args...))
}

// tool runs one of Kafka's tools against the cluster.
func (w *wayBack) tool(name string, args ...string) {
	w.t.Helper()
	w.gregor(append([]string{name, "--bootstrap-server", w.addr()}, args...)...)
}

var (
	// A rebalance may follow the change, and the export gives a transaction all partitions of __consumer_offsets.
	transient   = regexp.MustCompile(`(PreparingRebalance|CompletingRebalance|Assigning|Reconciling|Stable) |__consumer_offsets:map\[[^]]*\]`)
	notExported = regexp.MustCompile(`^config of .*: (balancer\.mode|batch\.validation)=|^topic __consumer_offsets-5 `)
)

// picture waits until the cluster serves, and returns what must be equal on both brokers.
func (w *wayBack) picture() (lines []string) {
	w.t.Helper()
	must(w.t, w.AwaitPartitions(patiently.Context(w.t), func(p harness.Partition) bool {
		return p.Leader >= 0 && len(p.ISR) >= min(len(p.Replicas), len(w.Addrs()))
	}))
	admin := kadm.NewClient(w.Client(w.t))
	patiently.Await(w.t, "the coordinators", func(ctx context.Context) error {
		_, err1 := admin.ListGroups(ctx)
		_, err2 := admin.ListTransactions(ctx, nil, nil)
		return errors.Join(err1, err2)
	})
	for _, line := range take(w.t, w.release, w.addr()) {
		if !notExported.MatchString(line) {
			lines = append(lines, transient.ReplaceAllString(line, ""))
		}
	}
	return lines
}

// export starts Kafka in place of the nodes, which are down. When the test ends, gregor's files must be unchanged.
func (w *wayBack) export(flags ...string) {
	w.t.Helper()
	var dirs []string
	for _, b := range w.Nodes {
		if _, err := os.Stat(b.DataDir); err == nil {
			dirs = append(dirs, b.DataDir)
		}
	}
	contents := func() []string { return slices.DeleteFunc(contentsOf(w.t, dirs...), harness.IsExportMarker) }
	files := contents()
	w.t.Cleanup(func() { same(w.t, "gregor's files after Kafka", files, contents()) })
	must(w.t, w.Export(world.Gregor(w.t), w.release, flags...))
	w.StartFor(w.t)
}

// stopAndCompare checks that Kafka serves what gregor has served.
func (w *wayBack) stopAndCompare() {
	w.t.Helper()
	before := w.picture()
	stopAll(w.t, w.Nodes)
	w.export()
	w.compare(before)
}

func (w *wayBack) compare(before []string) {
	w.t.Helper()
	same(w.t, "Kafka", before, w.picture())
	w.t.Logf("compared %d facts", len(before))
}

// fill keeps the compacted topic as it is from then on.
func (w *wayBack) fill() *contents {
	c := fill(w.t, w.release, w.addr(), int16(len(w.Addrs())))
	c.set(kmsg.ConfigResourceTypeTopic, "compacted", "min.compaction.lag.ms", "86400000")
	for n := range 16 {
		var offsets kadm.Offsets
		offsets.AddOffset("codecs", 0, int64(n), -1)
		must(w.t, c.adm.CommitAllOffsets(w.t.Context(), spreadName("group", n), offsets))
	}
	return c
}

// spreadName returns names whose hashes have both signs. Only a negative hash has another partition in Kafka.
func spreadName(kind string, n int) string {
	return fmt.Sprintf("%s-%.6x", kind, sha256.Sum256([]byte{byte(n)}))
}

// openTransactions begins transactions with offsets, with the Java client. The returned function commits them.
func (w *wayBack) openTransactions() (commit func()) {
	const producers = 8
	java, err := harness.Java(harness.KafkaVersion, w.addr())
	must(w.t, err)
	w.t.Cleanup(func() { _ = java.Close() })
	do := func(command string, args ...string) {
		w.t.Helper()
		_, err := java.Do(command, args...)
		must(w.t, err)
	}
	begin := func(name, group, offset string) {
		do("begin", name)
		do("send", name, "transactions", "1", "dmFsdWU=")
		do("sendoffsets", name, group, "codecs", "1", offset)
	}
	for n := range producers {
		name := spreadName("producer", n)
		do("open", name, name, "840000")
		begin(name, spreadName("group", n), "1")
		do("commit", name) // the partition now knows the coordinator's epoch
		begin(name, spreadName("group", n), "2")
	}
	return func() {
		admin := kadm.NewClient(w.Client(w.t))
		for n := range producers {
			do("commit", spreadName("producer", n))
			patiently.Await(w.t, "the transaction's offset", func(ctx context.Context) error {
				offsets, err := admin.FetchOffsets(ctx, spreadName("group", n))
				return cmp.Or(err, harness.Unless(offsets["codecs"][1].At == 2, "%v", offsets))
			})
			begin(spreadName("producer", n), spreadName("group", n), "3") // this waits for all markers
			do("abort", spreadName("producer", n))
		}
	}
}

// TestExportSingleNode kills a node with two log directories, under running clients.
func TestExportSingleNode(t *testing.T) {
	onEach(t, func(t *testing.T, release string) {
		if !harness.AtLeast(release, 4, 0) {
			t.Skip("TestExportToKafka3 covers 3.9, and older releases cannot be exported to")
		}
		s := newSingle(t, release)
		s.set(t, "http.address=", "schema.registry.address=")
		node := harness.GregorFrom(world.Gregor(t), s.file, s.addr)
		node.DataDir = s.logs[0]
		w := &wayBack{harness.Cluster{Nodes: []*harness.Broker{node}}, t, release}
		w.StartFor(t)
		c := w.fill()
		c.set(kmsg.ConfigResourceTypeTopic, "codecs", "batch.validation", "relaxed")
		token := newToken(t, release, s.sasl)
		commit := w.openTransactions()
		running := startRunning(t, release, s.addr)
		w.gregor("export", s.file, "--dry-run", "--kafka", release)
		before := w.picture()
		w.Kill()
		w.export()
		w.compare(before)
		logsIn(t, s.sasl, "alice")
		logsIn(t, s.sasl, "bob")
		token.logsIn(s.sasl)
		commit()
		running.goOn()
		c.goOn()
		c.rewindShares()
	})
}

// TestExportKilledCluster has Kafka truncate, append and compact. None of that may reach gregor's files.
func TestExportKilledCluster(t *testing.T) {
	w := newWayBack(t, harness.KafkaVersion, harness.Layout{Brokers: harness.Here(3)})
	c := w.fill()
	outdated := w.Nodes[2]
	must(t, outdated.Stop()) // the coordinators' partitions get different leader epochs
	must(t, outdated.Start())
	must(t, w.AwaitISR(t.Context()))
	w.tool("kafka-leader-election", "--election-type", "preferred", "--all-topic-partitions")
	w.tool("kafka-topics", "--create", "--topic", "diverged", "--replica-assignment", "3:1:2", "--config", "segment.bytes=1048576")
	c.produce(c.cl, &kgo.Record{Topic: "diverged", Value: []byte("committed")})

	// Only the leader gets these records, which fill several segments. With acks=1, the leader would wait for its followers.
	segments := func() []string {
		files, _ := filepath.Glob(filepath.Join(outdated.DataDir, "diverged-0", "*.log"))
		return files
	}
	unsafe := client(t, w.addr(), kgo.RequiredAcks(kgo.NoAck()), kgo.DisableIdempotentWrite(), kgo.ProducerBatchCompression(kgo.NoCompression()))
	c.produce(unsafe, &kgo.Record{Topic: "diverged"})
	all := w.Nodes
	w.Nodes = all[:2]
	signalFollowers := func(signal syscall.Signal) {
		for _, b := range w.Nodes {
			must(t, syscall.Kill(b.Pid(), signal))
		}
	}
	signalFollowers(syscall.SIGSTOP)
	for range 4 {
		c.produce(unsafe, &kgo.Record{Topic: "diverged", Value: make([]byte, 600_000)})
	}
	patiently.AwaitTrue(t, "a segment for each large record", func() bool { return len(segments()) == 4 })
	outdated.Kill()
	signalFollowers(syscall.SIGCONT)
	c.produce(c.cl, &kgo.Record{Topic: "diverged", Value: []byte("of the next leader")})

	commit := w.openTransactions()
	running := startRunning(t, w.release, w.addr())
	before := w.picture()
	w.Kill()
	w.Nodes = all
	w.export()
	w.compare(before)
	if segments := segments(); len(segments) > 2 {
		t.Errorf("Kafka has not truncated %q", segments)
	}
	commit()
	running.goOn()
	c.goOn()
	w.tool("kafka-features", "upgrade", "--feature", "eligible.leader.replicas.version=1")

	c.set(kmsg.ConfigResourceTypeTopic, "compacted", "min.compaction.lag.ms", "0")
	patiently.AwaitTrue(t, "Kafka to compact gregor's records away", func() bool {
		for key := range 5 {
			c.produce(c.cl, &kgo.Record{Topic: "compacted", Key: []byte{'k', byte('0' + key)}, Value: []byte("new")})
		}
		return !strings.Contains(fmt.Sprint(consume(t, w.addr(), "compacted", 0, false)), fmt.Sprintf("%x", "round"))
	})
}

// TestExportToKafka3 has a separate controller, and loses a broker.
func TestExportToKafka3(t *testing.T) {
	w := newWayBack(t, "3.9.1", harness.Layout{Brokers: harness.Here(3), Controllers: harness.Here(1)})
	w.tool("kafka-features", "downgrade", "--feature", "transaction.version=0")
	c := w.fill()
	commit := w.openTransactions()
	running := startRunning(t, w.release, w.addr())
	before := w.picture()
	stopAll(t, w.Nodes)
	w.Nodes = slices.Delete(slices.Clone(w.Nodes), 2, 3)
	w.export("--without", "3")
	w.compare(before)
	commit()
	running.goOn()
	c.goOn()
}

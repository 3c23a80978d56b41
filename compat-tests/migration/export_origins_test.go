package migration

import (
	"cmp"
	"context"
	"crypto/x509/pkix"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/gregor-broker/gregor/compat-tests/harness"
)

var oneNode = harness.Layout{Brokers: harness.Here(1)}

// TestExportAfterFollow: the link has added a partition to __consumer_offsets, for groups such as here-test.
func TestExportAfterFollow(t *testing.T) {
	kafka, err := harness.NewClusterOf("", harness.SourceJVM, world.Home(t, "source"), oneNode, exportSettings...)
	must(t, err)
	kafka.StartFor(t)
	source := &wayBack{kafka, t, harness.KafkaVersion}
	source.fill()
	follower, err := harness.StartFollower(world.Gregor(t), world.Home(t, "follower"), 1, exportSettings...)
	must(t, err)
	t.Cleanup(follower.Kill)
	w := &wayBack{follower.Cluster, t, harness.KafkaVersion}
	_, err = follower.Do(t.Context(), "add", "--source", source.addr())
	must(t, err)
	must(t, w.AwaitISR(t.Context(), "stamped", "__consumer_offsets"))
	w.gregor("consume", "stamped", "-b", w.addr(), "-g", "here-test", "-n", "3", "-f")
	if err := harness.Run(world.Dir, world.Gregor(t), "export", w.Nodes[0].File(), "--dry-run"); err == nil || !strings.Contains(err.Error(), "cutover") {
		t.Errorf("before the cutover: %v", err)
	}
	_, err = follower.Do(t.Context(), "switch", "--wait")
	must(t, err)
	kafka.Kill()
	commit := w.openTransactions()
	running := startRunning(t, w.release, w.addr())
	w.stopAndCompare()
	commit()
	running.goOn()
}

// TestExportAfterRestore: all logs have gaps, and a group's offset lies in one.
func TestExportAfterRestore(t *testing.T) {
	bucket := "file://" + world.Home(t, "bucket")
	w := newWayBack(t, harness.KafkaVersion, oneNode, "remote.storage.url="+bucket, "remote.backup.enable=true")
	c := w.fill()
	must(t, c.open.EndTransaction(t.Context(), kgo.TryCommit))
	w.gregor("consume", "stamped", "-b", w.addr(), "-g", "at-the-end", "-n", "100")
	w.gregor("tier", "backup", "-b", w.addr())
	w.Kill()
	node := w.Nodes[0]
	must(t, os.RemoveAll(node.DataDir))
	w.gregor("metadata", "restore", node.File(), "--from", bucket, "--take-over")
	must(t, node.Start())
	w.tool("kafka-configs", "--alter", "--entity-type", "brokers", "--entity-default", "--delete-config", "log.deletion.paused")
	topics, err := c.adm.ListTopics(t.Context())
	must(t, err)
	topics.EachPartition(func(p kadm.PartitionDetail) { // a reader finds the end of a log by its last record
		must(t, w.Produce(t.Context(), &kgo.Record{Topic: p.Topic, Partition: p.Partition, Key: []byte("after the gap"), Value: []byte("0")}))
	})
	commit := w.openTransactions()
	before := withoutShareLags(w.picture())
	stopAll(t, w.Nodes)
	w.export()
	same(t, "Kafka", before, withoutShareLags(w.picture()))
	commit()
}

// withoutShareLags is for logs with a gap, which only Kafka counts as lag when a share group has finished the records before it.
func withoutShareLags(lines []string) []string {
	lag := regexp.MustCompile(`^(share group .*) lag \d+`)
	for i, line := range lines {
		lines[i] = lag.ReplaceAllString(line, "$1")
	}
	return lines
}

// TestExportGrownQuorum: the first nodes' files do not name the second controller.
func TestExportGrownQuorum(t *testing.T) {
	w := newWayBack(t, harness.KafkaVersion, harness.Layout{Brokers: harness.Here(1), Controllers: harness.Here(1)})
	port, err := harness.FreePort()
	must(t, err)
	file := writeProperties(t, slices.Concat(exportSettings, []string{
		"node.id=102", "process.roles=controller", "controller.listener.names=CONTROLLER", "metadata.log.dir=metadata",
		fmt.Sprint("listeners=CONTROLLER://127.0.0.1:", port), "controller.quorum.bootstrap.servers=" + w.Nodes[1].Controller,
	})...)
	added := harness.GregorFrom(world.Gregor(t), file, "")
	t.Cleanup(added.Kill)
	must(t, added.Start())
	w.tool("kafka-metadata-quorum", "--command-config", file, "add-controller")
	w.Nodes = append(w.Nodes, added)
	c := w.fill()
	w.stopAndCompare()
	c.goOn()
}

func writeProperties(t *testing.T, lines ...string) string {
	file := filepath.Join(world.Home(t, "node"), "server.properties")
	must(t, os.WriteFile(file, []byte("http.address=\nschema.registry.address=\n"+strings.Join(lines, "\n")+"\n"), 0o600))
	return file
}

// TestExportExternalEtcd: the nodes get their controller listeners only for Kafka.
func TestExportExternalEtcd(t *testing.T) {
	// The controller port of another cluster is an etcd server, so the test needs no other program.
	etcd, err := harness.Gregor(world.Gregor(t), world.Home(t, "etcd"), "metadata.etcd.prefix=/other/")
	must(t, err)
	t.Cleanup(etcd.Kill)
	cluster, err := harness.NewCluster(world.Gregor(t), world.Home(t, "nodes"), 2, exportSettings...)
	must(t, err)
	for _, b := range cluster.Nodes {
		must(t, b.Configure("metadata.etcd.endpoints=http://"+etcd.Controller, "controller.quorum.voters", "listeners=PLAINTEXT://"+b.Addr))
	}
	cluster.StartFor(t)
	w := &wayBack{cluster, t, harness.KafkaVersion}
	c := w.fill()
	before := w.picture()
	stopAll(t, w.Nodes)
	if err := w.Export(world.Gregor(t), w.release); err == nil || !strings.Contains(err.Error(), "need a controller listener") {
		t.Fatalf("without controller listeners: %v", err)
	}
	for _, b := range w.Nodes {
		must(t, b.Configure("listeners=PLAINTEXT://"+b.Addr+",CONTROLLER://"+b.Controller))
	}
	w.export()
	w.compare(before)
	c.goOn()
}

// TestExportSecuredDefaults: Kafka could not start with gregor's file, which has a single listener and no user for the node itself.
func TestExportSecuredDefaults(t *testing.T) {
	authority, err := harness.NewAuthority(world.Home(t, "node"))
	must(t, err)
	pair, err := authority.Issue(pkix.Name{CommonName: "node"})
	must(t, err)
	users := world.Home(t, "users")
	must(t, os.WriteFile(filepath.Join(users, "admin"), []byte(secret), 0o600))
	port, err := harness.FreePort()
	must(t, err)
	addr := fmt.Sprint("127.0.0.1:", port)
	file := writeProperties(t, "listeners=SASL_SSL://"+addr, "sasl.enabled.mechanisms=SCRAM-SHA-512", "users.dir="+users,
		"ssl.keystore.type=PEM", "ssl.keystore.location=node.pem", "ssl.truststore.type=PEM", "ssl.truststore.location=ca.pem",
		"listener.name.sasl_ssl.scram-sha-512.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;",
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:admin")
	node := harness.Cluster{Nodes: []*harness.Broker{harness.GregorFrom(world.Gregor(t), file, addr)}}
	withCertificate := func(pair string) harness.Cluster {
		config, err := authority.Client(pair)
		must(t, err)
		return node.With(kgo.DialTLSConfig(config), kgo.SASL(scram.Auth{User: "admin", Pass: secret}.AsSha512Mechanism()))
	}
	w := &wayBack{withCertificate(pair), t, harness.KafkaVersion}
	w.StartFor(t)
	must(t, w.CreateTopic(t.Context(), harness.Topic{Name: "orders", Partitions: 1, Replicas: 1}))
	c := &contents{t: t, cl: w.Client(t)}
	c.set(kmsg.ConfigResourceTypeBroker, "1", "listener.name.sasl_ssl.ssl.client.auth", "required")
	c.produce(c.cl, &kgo.Record{Topic: "orders"})
	stopAll(t, w.Nodes)
	w.export()

	// Kafka has to create __transaction_state on one broker, and to send itself a marker.
	producer := w.Client(t, kgo.TransactionalID("first"))
	patiently.Await(t, "a transaction", func(context.Context) error { return producer.BeginTransaction() })
	c.produce(producer, &kgo.Record{Topic: "orders"})
	must(t, producer.EndTransaction(t.Context(), kgo.TryCommit))
	patiently.Await(t, "both records", func(ctx context.Context) error {
		records, err := w.Read(ctx, harness.ReadOptions{Committed: true}, "orders")
		return cmp.Or(err, harness.Unless(len(records) == 2, "%d records", len(records)))
	})
	if withCertificate("").Client(t).Ping(t.Context()) == nil {
		t.Error("Kafka accepts a client without a certificate")
	}
}

var earlierFlag = flag.String("earlier", "", "the commits of earlier formats, whose directories are exported")

// TestExportEarlierFormats makes Kafka check every record that an earlier release has stored.
func TestExportEarlierFormats(t *testing.T) {
	if *earlierFlag == "" {
		t.Skip("needs -earlier")
	}
	for commit := range strings.SplitSeq(*earlierFlag, ",") {
		t.Run(commit, func(t *testing.T) {
			old, err := harness.BuildGregorOf(commit, world.Dir)
			must(t, err)
			cluster, err := harness.NewCluster(old, world.Home(t, "nodes"), 1, "log.cleaner.backoff.ms=100", "offsets.topic.num.partitions=5")
			must(t, err)
			cluster.StartFor(t)
			addr := cluster.Nodes[0].Addr
			c := &contents{t: t, release: "4.0.0", addr: addr, cl: client(t, addr), replicas: 1} // what the first release supported
			c.adm = kadm.NewClient(c.cl)
			for _, write := range []func(){c.codecs, c.compacted, c.segments, c.transactions, c.groups} {
				write()
			}
			c.set(kmsg.ConfigResourceTypeTopic, "compacted", "min.compaction.lag.ms", "86400000")
			before, err := cluster.Served(t.Context())
			must(t, err)
			stopAll(t, cluster.Nodes)
			must(t, cluster.JudgeByKafka(t.Context(), world.Gregor(t), before))
			c.goOn()
		})
	}
}

package compat

import (
	"context"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/gregor-broker/gregor/compat-tests/harness"
)

// freshMetadata lets a writer find a new leader at once.
var freshMetadata = kgo.MetadataMinAge(20 * time.Millisecond)

// writer writes numbers, one after the other, and may change to another client meanwhile.
type writer struct {
	mu     sync.Mutex
	client *kgo.Client
	n      int
	failed error
	done   chan struct{}
}

func (w *writer) run(ctx context.Context, topic string) {
	defer close(w.done)
	for ctx.Err() == nil {
		w.mu.Lock()
		if err := w.client.ProduceSync(context.Background(), &kgo.Record{Topic: topic, Value: fmt.Append(nil, w.n)}).FirstErr(); err != nil {
			w.failed = fmt.Errorf("record %d: %w", w.n, err)
			w.mu.Unlock()
			return
		}
		w.n++
		w.mu.Unlock()
		time.Sleep(5 * time.Millisecond) // a rate, not a wait
	}
}

// use changes to a client between two records.
func (w *writer) use(c *kgo.Client) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.client = c
}

// TestRunningClusterIsSecured begins with a cluster of the previous release, replaces its nodes,
// and secures them by the steps of docs/secure-running-cluster.md, while franz-go, Java and librdkafka write all the time.
func TestRunningClusterIsSecured(t *testing.T) {
	needAll(t)
	dir := t.TempDir()
	old, bin := world.Previous(t), world.Gregor(t)
	cluster, err := harness.NewCluster(old, dir, 3)
	harness.Must(t, err)
	cluster.StartFor(t)
	nodes := cluster.Nodes
	a, err := harness.NewAuthority(dir)
	if err != nil {
		t.Fatal(err)
	}
	pair, err := a.Issue(pkix.Name{CommonName: "node"})
	if err != nil {
		t.Fatal(err)
	}
	trust, err := a.Client("")
	if err != nil {
		t.Fatal(err)
	}
	ports, err := harness.FreePorts(3)
	if err != nil {
		t.Fatal(err)
	}
	var clear, secure []string
	for i, b := range nodes {
		clear, secure = append(clear, b.Addr), append(secure, fmt.Sprintf("127.0.0.1:%d", ports[i]))
	}
	as := func(user string) harness.Cluster {
		return harness.At(secure...).With(kgo.DialTLSConfig(trust.Clone()), kgo.SASL(scram.Auth{User: user, Pass: user + "-secret"}.AsSha512Mechanism()))
	}
	connect := func(c harness.Cluster) *kgo.Client {
		return c.Client(t, kgo.MetadataMaxAge(5*time.Second), freshMetadata)
	}
	const topic = "numbers"
	admin := kadm.NewClient(connect(cluster))
	harness.Must(t, cluster.CreateTopic(t.Context(), harness.Topic{Name: topic, Partitions: 1, Replicas: 3}))
	harness.Must(t, cluster.CreateTopic(t.Context(), harness.Topic{Name: linesTopic, Partitions: 6, Replicas: 3}))
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	w := &writer{client: connect(cluster), done: make(chan struct{})}
	go w.run(ctx, topic)

	restart := func(step string, lines func(i int) []string) {
		t.Helper()
		for i, b := range nodes {
			if err := b.Stop(); err != nil {
				t.Fatalf("%s, node %d: %v", step, i+1, err)
			}
			b.Use(bin)
			if err := b.Configure(lines(i)...); err != nil {
				t.Fatal(err)
			}
			if err := b.Start(); err != nil {
				t.Fatalf("%s, node %d: %v", step, i+1, err)
			}
			harness.Must(t, cluster.AwaitPartitions(t.Context(), harness.InSyncWith(3), topic, linesTopic))
		}
		w.mu.Lock()
		defer w.mu.Unlock()
		if w.failed != nil {
			t.Fatalf("%s: %v", step, w.failed)
		}
		t.Logf("%s: %d records", step, w.n)
	}
	restart("another version", func(int) []string { return nil })

	inClear := startLineWriters(t, &identity{Bootstrap: strings.Join(clear, ","), Protocol: "PLAINTEXT"}, connect(cluster))
	entry := scramModule + ` username="node" password="node-secret";`
	restart("1. both ways are open", func(i int) []string {
		return []string{
			"listeners=PLAINTEXT://" + clear[i] + ",SECURE://" + secure[i] + ",CONTROLLER://" + nodes[i].Controller,
			"advertised.listeners=PLAINTEXT://" + clear[i] + ",SECURE://" + secure[i],
			"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SECURE:SASL_SSL,CONTROLLER:SSL", "inter.broker.listener.name=PLAINTEXT",
			"ssl.keystore.type=PEM", "ssl.keystore.location=" + pair, "ssl.truststore.type=PEM", "ssl.truststore.location=" + a.CA,
			"listener.name.secure.sasl.enabled.mechanisms=SCRAM-SHA-512", "listener.name.secure.scram-sha-512.sasl.jaas.config=" + entry,
			"controller.listener.accept.plaintext=true",
		}
	})
	for _, user := range []string{"node", "app"} {
		u := kadm.UpsertSCRAM{User: user, Mechanism: kadm.ScramSha512, Iterations: 4096, Password: user + "-secret"}
		if _, err := admin.AlterUserSCRAMs(t.Context(), nil, []kadm.UpsertSCRAM{u}); err != nil {
			t.Fatal(err)
		}
	}
	restart("2. nodes speak TLS alone", func(int) []string {
		return []string{"inter.broker.listener.name=SECURE", "sasl.mechanism.inter.broker.protocol=SCRAM-SHA-512", "controller.listener.accept.plaintext"}
	})
	w.use(connect(as("app")))
	loggedIn := startLineWriters(t, &identity{
		Bootstrap: strings.Join(secure, ","), Protocol: "SASL_SSL", CA: a.CA, Mechanism: "SCRAM-SHA-512", User: "app", Password: "app-secret",
	}, connect(as("node")))
	written := inClear()
	authorizer := "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer"
	restart("3. lists are in force", func(int) []string { return []string{authorizer, "super.users=User:node;User:ANONYMOUS;User:app"} })
	rights := kadm.NewACLs().Allow("User:app").AllowHosts().Topics(topic, linesTopic).ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpAll)
	if made, err := admin.CreateACLs(t.Context(), rights); err != nil || made[0].Err != nil {
		t.Fatal(made, err)
	}
	cluster = as("node")
	restart("4. nobody gets in without a password", func(i int) []string {
		return []string{
			"listeners=SECURE://" + secure[i] + ",CONTROLLER://" + nodes[i].Controller, "advertised.listeners=SECURE://" + secure[i],
			"listener.security.protocol.map=SECURE:SASL_SSL,CONTROLLER:SSL", "super.users=User:node",
		}
	})

	written = append(written, loggedIn()...)
	awaitLines(t, connect(as("app")), written)
	t.Logf("Java and librdkafka: %d records", len(written))
	stop()
	<-w.done
	if w.failed != nil {
		t.Fatal(w.failed)
	}
	records, err := as("app").Read(within(time.Minute).Context(t), harness.ReadOptions{}, topic)
	if err != nil || len(records) != w.n {
		t.Fatalf("read %d of %d records: %v", len(records), w.n, err)
	}
	for i, r := range records {
		if string(r.Value) != fmt.Sprint(i) {
			t.Fatalf("record %s in the place of %d", r.Value, i)
		}
	}
}

// TestSecuredClusterIsUpgraded replaces the nodes of the previous release. Their certificates have different names, and none has rights.
func TestSecuredClusterIsUpgraded(t *testing.T) {
	needAll(t)
	old, bin := world.Previous(t), world.Gregor(t)
	for _, protocol := range []string{"SSL", "SASL_SSL"} {
		t.Run(protocol, func(t *testing.T) {
			cluster := startWithOwnCertificates(t, old, protocol)
			harness.Must(t, cluster.CreateTopic(t.Context(), harness.Topic{Name: "numbers", Partitions: 3, Replicas: 3}))
			ctx, stop := context.WithCancel(t.Context())
			defer stop()
			w := &writer{client: cluster.Client(t, freshMetadata), done: make(chan struct{})}
			go w.run(ctx, "numbers")
			// An old node restarts between the new ones, too.
			for i, step := range []struct {
				node int
				bin  string
			}{{0, bin}, {1, old}, {1, bin}, {2, old}, {2, bin}} {
				b := cluster.Nodes[step.node]
				b.Use(step.bin)
				if err := errors.Join(b.Stop(), b.Start()); err != nil {
					t.Fatal(err)
				}
				harness.Must(t, cluster.AwaitPartitions(t.Context(), harness.InSyncWith(3), "numbers"))
				harness.Must(t, cluster.CreateTopic(t.Context(), harness.Topic{Name: fmt.Sprint("step", i), Partitions: 1, Replicas: 3}))
			}
			stop()
			if <-w.done; w.failed != nil || w.n == 0 {
				t.Errorf("after %d records: %v", w.n, w.failed)
			}
		})
	}
}

func startWithOwnCertificates(t *testing.T, bin, controllers string) harness.Cluster {
	t.Helper()
	dir := t.TempDir()
	a, err := harness.NewAuthority(dir)
	if err != nil {
		t.Fatal(err)
	}
	cluster, err := harness.NewCluster(bin, dir, 3)
	if err != nil {
		t.Fatal(err)
	}
	entry := plainModule + ` username="admin" password="secret" user_admin="secret";`
	for i, b := range cluster.Nodes {
		pair, err := a.Issue(pkix.Name{CommonName: fmt.Sprint("host", i)})
		if err != nil {
			t.Fatal(err)
		}
		if err := b.Configure("listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:"+controllers,
			"ssl.keystore.type=PEM", "ssl.keystore.location="+pair, "ssl.truststore.type=PEM", "ssl.truststore.location="+a.CA, "ssl.client.auth=required",
			"sasl.enabled.mechanisms=PLAIN", "sasl.mechanism.controller.protocol=PLAIN", "listener.name.controller.plain.sasl.jaas.config="+entry,
			"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:admin;User:ANONYMOUS"); err != nil {
			t.Fatal(err)
		}
	}
	cluster.StartFor(t)
	return cluster
}

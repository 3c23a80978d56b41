package migration

import (
	"cmp"
	"context"
	"crypto/x509/pkix"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/gregor-broker/gregor/compat-tests/harness"
	"github.com/gregor-broker/gregor/compat-tests/login"
)

// trip is a secured cluster with clients that are never restarted.
type trip struct {
	harness.Cluster
	t           *testing.T
	user        login.Login
	transactors []harness.Client
	streams     *harness.Member
	// orders counts the acknowledged input of the Streams application, and moves the changes of the broker.
	orders atomic.Int64
	moves  int
}

// TestExportRoundTrip moves three secured nodes from Kafka to gregor, back to Kafka, and to gregor again.
func TestExportRoundTrip(t *testing.T) {
	bin := world.Gregor(t)
	r := startTrip(t)
	r.startClients()
	stopOrders := r.placeOrders()
	toGregor := func() {
		for _, b := range r.Nodes {
			must(t, b.Import(bin))
		}
	}
	r.move(toGregor)
	r.move(func() { must(t, r.Export(bin, harness.KafkaVersion)) })
	r.move(toGregor)
	stopOrders()

	totals := r.awaitTotals()
	for i, total := range totals {
		if want := fmt.Sprintf("%d:%d", i+1, (i+1)*(i+2)/2); total != want {
			t.Fatalf("total %d is %s, want %s", i, total, want)
		}
	}
	if len(totals) != int(r.orders.Load()) {
		t.Errorf("%d totals for %d orders", len(totals), r.orders.Load())
	}
	t.Logf("%d exact totals", len(totals))
}

// startTrip gives the controllers certificates, the brokers PLAIN, and the clients SCRAM and ACLs.
func startTrip(t *testing.T) *trip {
	authority, err := harness.NewAuthority(world.Home(t, "keys"))
	must(t, err)
	pair, err := authority.Issue(pkix.Name{CommonName: "node"})
	must(t, err)
	r := &trip{t: t, user: login.Login{User: "shop", Password: "shop-secret", CA: authority.CA, Pair: pair}}
	settings := slices.Concat(exportSettings, r.user.Broker(), []string{
		"listener.security.protocol.map=PLAINTEXT:SASL_SSL,CONTROLLER:SSL", "listener.name.controller.ssl.client.auth=required",
		"sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-512", "sasl.mechanism.inter.broker.protocol=PLAIN", "super.users=User:node;User:CN=node",
		`listener.name.plaintext.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username="node" password="pw" user_node="pw";`,
	})
	cluster, err := harness.NewClusterOf("", harness.SourceJVM, world.Home(t, "nodes"), harness.Layout{Brokers: harness.Here(3)}, settings...)
	must(t, err)
	trust, err := authority.Client("")
	must(t, err)
	r.Cluster = cluster.With(kgo.DialTLSConfig(trust), kgo.SASL(plain.Auth{User: "node", Pass: "pw"}.AsMechanism()), kgo.AlwaysRetryEOF())
	r.StartFor(t)

	admin := kadm.NewClient(r.Client(t))
	users, err := admin.AlterUserSCRAMs(t.Context(), nil, []kadm.UpsertSCRAM{{User: r.user.User, Password: r.user.Password, Mechanism: kadm.ScramSha512, Iterations: 4096}})
	must(t, errors.Join(err, users.Error()))
	_, err = admin.CreateACLs(t.Context(), kadm.NewACLs().Topics("shop").Groups("shop").TransactionalIDs("shop").
		ResourcePatternType(kadm.ACLPatternPrefixed).Allow("User:shop").AllowHosts("*").Operations(kadm.OpAll))
	must(t, err)
	for _, name := range []string{"customers", "orders", "each", "totals", "joined", "windows", "0", "1"} {
		must(t, r.CreateTopic(t.Context(), harness.Topic{Name: "shop-" + name, Partitions: 1, Replicas: 3}))
	}
	must(t, r.Produce(t.Context(), &kgo.Record{Topic: "shop-customers", Key: []byte("customer"), Value: []byte("north")}))
	return r
}

func (r *trip) startClients() {
	t, addr := r.t, strings.Join(r.Addrs(), ",")
	var security []string
	for key, value := range r.user.Java() {
		security = append(security, key+"="+value)
	}
	forLibrdkafka, err := json.Marshal(r.user.Librdkafka())
	must(t, err)
	t.Setenv("COMPAT_JAVA", writeProperties(t, security...))
	t.Setenv("COMPAT_LIBRDKAFKA", string(forLibrdkafka))
	java, err1 := harness.Java(harness.KafkaVersion, addr)
	librdkafka, err2 := harness.Python(addr)
	must(t, errors.Join(err1, err2))
	r.transactors = []harness.Client{java, librdkafka}
	t.Cleanup(func() { _, _ = java.Close(), librdkafka.Close() })
	r.do("open NAME NAME 840000")

	program, args, err := harness.StreamsApp(harness.KafkaVersion, addr, "shop", "exactly_once_v2", t.TempDir(), "streams",
		"num.stream.threads=1", "commit.interval.ms=1000", "transaction.timeout.ms=600000", "task.timeout.ms=600000", "max.poll.interval.ms=600000")
	must(t, err)
	r.streams, err = harness.StartMember("streams", func(*harness.Member, harness.Event) {}, harness.MemberCommand{Program: program, Args: append(args, security...)})
	must(t, err)
	t.Cleanup(func() { _ = r.streams.Signal(syscall.SIGKILL) })
}

// do gives commands to both libraries. NAME stands for the library's producer, transactional id and topic.
func (r *trip) do(commands ...string) {
	r.t.Helper()
	for i, c := range r.transactors {
		for _, command := range commands {
			words := strings.Fields(strings.ReplaceAll(command, "NAME", fmt.Sprint("shop-", i)))
			if _, err := c.Do(words[0], words[1:]...); err != nil {
				r.t.Fatalf("%s: %s: %v", c.Name(), command, err)
			}
		}
	}
}

// placeOrders sends 1, 2, 3 and so on, also while the cluster is down.
func (r *trip) placeOrders() (stop func()) {
	producer := r.Client(r.t, kgo.UnknownTopicRetries(-1))
	ctx, cancel := context.WithCancel(r.t.Context())
	ended := make(chan error, 1)
	go func() {
		var err error
		for tick := time.Tick(200 * time.Millisecond); err == nil && ctx.Err() == nil; <-tick {
			order := &kgo.Record{Topic: "shop-orders", Key: []byte("customer"), Value: fmt.Append(nil, r.orders.Load()+1)}
			err = producer.ProduceSync(r.t.Context(), order).FirstErr()
			r.orders.Add(1)
		}
		ended <- err
	}()
	return func() {
		cancel()
		must(r.t, <-ended)
	}
}

// awaitTotals returns the output of the Streams application when that has all orders until now.
func (r *trip) awaitTotals() (totals []string) {
	r.t.Helper()
	want := max(int(r.orders.Load()), 1)
	harness.Poll{Limit: patiently.Limit, Gap: 3 * time.Second}.Await(r.t, "the totals", func(ctx context.Context) error {
		records, err := r.Read(ctx, harness.ReadOptions{Committed: true}, "shop-totals")
		totals = harness.Values(records)[0]
		return cmp.Or(err, harness.Unless(len(totals) >= want, "%d of %d\n%s", len(totals), want, r.streams.Stderr()))
	})
	return totals
}

// move replaces the broker in the middle of each library's transaction.
func (r *trip) move(convert func()) {
	t := r.t
	r.awaitTotals()
	r.moves++
	send := func(value string) string {
		return "send NAME NAME 0 " + base64.StdEncoding.EncodeToString([]byte(value))
	}
	// Each move has new groups, because librdkafka 2.16 can hang on a cached group coordinator after any restart of that broker.
	r.do("begin NAME", send("aborted"), "abort NAME", "begin NAME", send("before"), fmt.Sprintf("sendoffsets NAME NAME-%d shop-orders 0 %[1]d", r.moves))
	stopAll(t, r.Nodes)
	convert()
	must(t, harness.StartAll(r.Nodes))
	must(t, r.AwaitISR(patiently.Context(t)))
	r.do(send("after"), "commit NAME")
	admin := kadm.NewClient(r.Client(t))
	for i, c := range r.transactors {
		name := fmt.Sprint("shop-", i)
		patiently.Await(t, "the transaction of "+c.Name(), func(ctx context.Context) error {
			records, err1 := r.Read(ctx, harness.ReadOptions{Committed: true}, name)
			offsets, err2 := admin.FetchOffsets(ctx, fmt.Sprint(name, "-", r.moves))
			values, offset := harness.Values(records)[0], offsets["shop-orders"][0].At
			exact := slices.Equal(values, slices.Repeat([]string{"before", "after"}, r.moves)) && offset == int64(r.moves)
			return errors.Join(err1, err2, harness.Unless(exact, "records %q, offset %d", values, offset))
		})
	}
	t.Logf("%s serves after %d orders", r.Nodes[0].Name, r.orders.Load())
}

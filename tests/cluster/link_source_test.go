package cluster

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/gregor-broker/gregor/brokertest"
	"github.com/gregor-broker/gregor/link/source"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/replication"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

func openSource(t *testing.T, o source.Options) *source.Source {
	s := must(source.New(o))
	t.Cleanup(s.Close)
	return s
}

func sourceClient(t *testing.T, b *brokertest.Broker, opts ...kgo.Opt) *kgo.Client {
	c := must(kgo.NewClient(append(opts, kgo.SeedBrokers(b.Addr()), kgo.RecordPartitioner(kgo.ManualPartitioner()))...))
	t.Cleanup(c.Close)
	return c
}

func produceAtSource(t *testing.T, c *kgo.Client, topic string, n int) {
	t.Helper()
	for range n {
		if err := c.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Value: []byte("v")}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
}

func readFrom(id metadata.PartitionID, offset int64, lastEpoch int32) *replication.FetchRequest {
	return &replication.FetchRequest{ReplicaID: 7, BrokerEpoch: 9, MaxBytes: 1 << 20, Partitions: []replication.FetchPosition{
		{PartitionID: id, LeaderEpoch: 1000, LastEpoch: lastEpoch, Offset: offset, MaxBytes: 1 << 20},
	}}
}

func sourceLogin(user string) map[string]string {
	return map[string]string{
		"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "SCRAM-SHA-256",
		"sasl.jaas.config": `org.apache.kafka.common.security.scram.ScramLoginModule required username="` + user + `" password="secret";`,
	}
}

func TestRecordsSettingsAndOffsets(t *testing.T) {
	t.Parallel()
	ctx, b := t.Context(), brokertest.Start(t)
	b.CreateTopic("orders", 2, "retention.ms=123456789")
	produceAtSource(t, sourceClient(t, b), "orders", 3)
	txn := sourceClient(t, b, kgo.TransactionalID("t"))
	for _, abort := range []bool{true, false} { // the second stays open
		must(0, txn.BeginTransaction())
		produceAtSource(t, txn, "orders", 1)
		if abort {
			must(0, txn.EndTransaction(ctx, kgo.TryAbort))
		}
	}
	admin := kadm.NewClient(sourceClient(t, b))
	must(0, admin.CommitAllOffsets(ctx, "g", kadm.Offsets{"orders": {0: {Topic: "orders", At: 2, LeaderEpoch: -1, Metadata: "m"}}}))

	s := openSource(t, source.Options{Servers: []string{b.Addr()}, Cluster: b.ClusterID()})
	v := must(s.Refresh(ctx))
	orders := v.Topics["orders"]
	if v.Cluster != b.ClusterID() || v.ByID[orders.ID] != orders || len(orders.Partitions) != 2 || orders.Partitions[0].Replicas != 1 {
		t.Fatalf("view %+v, orders %+v", v, orders)
	}
	id, nowhere := metadata.PartitionID{Topic: orders.ID}, metadata.PartitionID{Topic: metadata.ID{1, 2}}

	l := s.Leader(orders.Partitions[0].Leader, "copier")
	defer l.Close()
	var resp replication.FetchResponse
	must(0, l.Fetch(ctx, readFrom(id, 0, -1), &resp))
	got := resp.Partitions[0]
	first, _, err := protocol.NextBatch(got.Records)
	if err != nil || got.Err != nil || got.HighWatermark != 6 || resp.SessionID == 0 {
		t.Fatalf("fetched %+v in session %d: %v", got, resp.SessionID, err)
	}
	epoch := first.LeaderEpoch()
	must(0, l.Fetch(ctx, readFrom(id, 9, epoch), &resp))
	if d := resp.Partitions[0].Diverging; d == nil || *d != (replication.EpochEnd{Epoch: epoch, EndOffset: 6}) {
		t.Errorf("a longer log was answered %+v", resp.Partitions[0])
	}
	if start, end, err := l.Bounds(ctx, replication.BoundsRequest{ReplicaID: 7, Topic: "orders", LeaderEpoch: 1000}); start != 0 || end != 6 || err != nil {
		t.Errorf("bounds %d, %d, %v", start, end, err)
	}
	if ends := s.Ends(ctx, []metadata.PartitionID{id, nowhere, id}); ends[id] != (source.End{End: 6}) || ends[nowhere].Err == nil {
		t.Errorf("ends %v", ends)
	}
	if r := must(s.Read(ctx, id, 0, 1<<20)); r.LastStable != 5 || r.End != 6 || len(r.Aborted) != 1 || r.Aborted[0].FirstOffset != 3 || len(r.Bytes) == 0 {
		t.Errorf("read %+v", r)
	}
	both := []metadata.ID{orders.ID, nowhere.Topic}
	if r := s.Readable(ctx, both); r[orders.ID] != nil || !errors.Is(r[nowhere.Topic], kerr.UnknownTopicID) {
		t.Errorf("readable %v", r)
	}
	if gone := must(s.Deleted(ctx, both)); !slices.Equal(gone, both[1:]) {
		t.Errorf("deleted %v", gone)
	}
	configs := must(s.Configs(ctx, []string{"orders", "none"}))
	if c := configs["orders"].Values; c["retention.ms"] != (source.Config{Value: "123456789", Origin: source.OfTopic}) ||
		c["cleanup.policy"] != (source.Config{Value: "delete"}) || !errors.Is(configs["none"].Err, kerr.UnknownTopicOrPartition) {
		t.Errorf("configs %v", configs)
	}
	want := []source.GroupOffsets{{Group: "g", Offsets: []source.Offset{{Topic: "orders", Offset: 2, LeaderEpoch: -1, Metadata: "m"}}}}
	var groups []source.GroupOffsets
	clustertest.Soon(t, "all shards of the group coordinator have loaded", func() bool {
		groups, err = s.Offsets(ctx)
		return !errors.Is(err, kerr.CoordinatorLoadInProgress)
	})
	if err != nil || !reflect.DeepEqual(groups, want) {
		t.Errorf("offsets %+v: %v", groups, err)
	}
	if _, err := s.ACLs(ctx); !errors.Is(err, source.ErrNoAuthorizer) {
		t.Errorf("ACLs: %v", err)
	}
	if release := must(s.Release(ctx)); !strings.HasPrefix(release, "Kafka 4.") {
		t.Errorf("release %q", release)
	}
	other := openSource(t, source.Options{Servers: []string{b.Addr()}, Cluster: "another"})
	if _, err := other.Refresh(ctx); !errors.Is(err, source.ErrOtherCluster) {
		t.Errorf("with another id: %v", err)
	}
}

func TestRights(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	b := brokertest.Start(t, brokertest.WithUser("admin", "secret"), brokertest.WithUser("reader", "secret"), brokertest.WithACLs("admin"))
	for _, name := range []string{"read", "seen", "hidden"} {
		b.CreateTopic(name, 1)
	}
	admin := kadm.NewClient(sourceClient(t, b, kgo.SASL(plain.Auth{User: "admin", Pass: "secret"}.AsMechanism())))
	for topic, op := range map[string]kadm.ACLOperation{"read": kadm.OpRead, "seen": kadm.OpDescribe} {
		must(admin.CreateACLs(ctx, kadm.NewACLs().Allow("User:reader").AllowHosts("*").Topics(topic).ResourcePatternType(kadm.ACLPatternLiteral).Operations(op)))
	}
	must(admin.AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "user"}}, Ops: []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 1e9}},
	}}))

	all := openSource(t, source.Options{Servers: []string{b.Addr()}, Properties: sourceLogin("admin")})
	v := must(all.Refresh(ctx))
	wantACL := metadata.ACL{
		ACLResource: metadata.ACLResource{Type: metadata.ACLTopic, Pattern: metadata.ACLPatternLiteral, Name: "read"},
		ACLEntry:    metadata.ACLEntry{Principal: "User:reader", Host: "*", Operation: metadata.ACLRead, Permission: metadata.ACLAllow},
	}
	if acls := must(all.ACLs(ctx)); len(acls) != 2 || acls[0] != wantACL {
		t.Errorf("ACLs %v", acls)
	}
	if users := must(userNames(ctx, all)); !slices.Equal(users, []string{"admin", "reader"}) {
		t.Errorf("users %v", users)
	}
	wantQuotas := []metadata.QuotaAlteration{{Entity: []metadata.QuotaPart{{Type: "user"}}, Ops: []metadata.QuotaOp{{Key: "producer_byte_rate", Value: 1e9}}}}
	if quotas := must(all.Quotas(ctx)); !reflect.DeepEqual(quotas, wantQuotas) {
		t.Errorf("quotas %v", quotas)
	}

	s := openSource(t, source.Options{Servers: []string{b.Addr()}, Properties: sourceLogin("reader")})
	ids := []metadata.ID{v.Topics["read"].ID, v.Topics["seen"].ID, v.Topics["hidden"].ID}
	if r := s.Readable(ctx, ids); r[ids[0]] != nil || !errors.Is(r[ids[1]], kerr.TopicAuthorizationFailed) || !errors.Is(r[ids[2]], kerr.TopicAuthorizationFailed) {
		t.Errorf("readable %v", r)
	}
	if gone := must(s.Deleted(ctx, ids)); len(gone) > 0 {
		t.Errorf("%v count as deleted", gone)
	}
	names := []string{"read", "seen", "hidden", "none"}
	if got := must(s.Hidden(ctx, names)); !slices.Equal(got, names[2:]) || len(must(all.Hidden(ctx, names))) > 0 {
		t.Errorf("hidden %v", got)
	}
	if !must(s.HidesGroup(ctx, "g")) || must(all.HidesGroup(ctx, "g")) {
		t.Error("only the reader lacks the right to describe groups")
	}
	_, noACLs := s.ACLs(ctx)
	_, noUsers := s.Credentials(ctx)
	_, noQuotas := s.Quotas(ctx)
	for _, err := range []error{noACLs, noUsers, noQuotas} {
		if !errors.Is(err, kerr.ClusterAuthorizationFailed) {
			t.Errorf("without the right: %v", err)
		}
	}
}

func TestInlineNeedsNoFile(t *testing.T) {
	t.Parallel()
	b := brokertest.Start(t, brokertest.WithTLS())
	file := filepath.Join(t.TempDir(), "ca.pem")
	must(0, os.WriteFile(file, b.CA(), 0o600))
	properties := map[string]string{"security.protocol": "ssl", "ssl.truststore.type": "PEM", "ssl.truststore.location": file, "linger.ms": "5"}
	if _, err := source.New(source.Options{Servers: []string{b.Addr()}, Properties: properties}); err == nil {
		t.Error("properties that name a file were taken")
	}
	inline := must(source.Inline(properties))
	must(0, os.Remove(file))
	if v := must(openSource(t, source.Options{Servers: []string{b.Addr()}, Properties: inline}).Refresh(t.Context())); v.Cluster != b.ClusterID() {
		t.Errorf("cluster %q", v.Cluster)
	}
}

// A broker ends a connection whose login has run out. A fetcher has made a new one by then.
func TestFetchesOutlastTheLogin(t *testing.T) {
	testutil.OnlyInFull(t, "waits for a login to expire on the real clock")
	t.Parallel()
	b := brokertest.Start(t, brokertest.WithUser("admin", "secret"), brokertest.With("connections.max.reauth.ms", "1000"))
	b.CreateTopic("orders", 1)
	s := openSource(t, source.Options{Servers: []string{b.Addr()}, Properties: sourceLogin("admin")})
	orders := must(s.Refresh(t.Context())).Topics["orders"]
	l := s.Leader(orders.Partitions[0].Leader, "copier")
	defer l.Close()
	req := readFrom(metadata.PartitionID{Topic: orders.ID}, 0, -1)
	req.MinBytes, req.MaxWait, req.SessionEpoch = 1, 600*time.Millisecond, -1
	for range 3 {
		var resp replication.FetchResponse
		if err := l.Fetch(t.Context(), req, &resp); err != nil || resp.Err != nil {
			t.Fatal(err, resp.Err)
		}
	}
}

func userNames(ctx context.Context, s *source.Source) (names []string, _ error) {
	credentials, err := s.Credentials(ctx)
	for _, id := range credentials {
		names = append(names, id.User)
	}
	return slices.Compact(names), err
}

package compat

import (
	"context"
	"crypto/rand"
	"fmt"
	"hash/crc32"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/compat-tests/harness"
)

const bucketReplication = "bucket.replication.enable"

// TestBucketReplicationClients: each client writes to a topic that replicates through a bucket, and reads its records once and in order.
func TestBucketReplicationClients(t *testing.T) {
	z := startZones(t)
	const partitions = 3
	for name, settings := range map[string]string{
		"franz-go":                     "acks=all",
		"librdkafka":                   "acks=all,linger.ms=100",
		"java-" + harness.KafkaVersion: "acks=all,batch.size=262144,linger.ms=50,max.request.size=4194304",
	} {
		t.Run(name, func(t *testing.T) {
			c, topic := z.client(t, name), topicName(t)
			mustDo(t, c, "create", topic, fmt.Sprint(partitions), "3", bucketReplication+"=true,max.message.bytes=4194304")
			want := make([][]harness.Record, partitions)
			z.downloaded.Store(0)
			rounds := 0
			// After a slow call, the brokers may replicate directly until their next test of the bucket, which comes every 30 s.
			harness.Poll{Limit: 2 * time.Minute, Gap: 2 * time.Second}.Await(t, "records to take the bucket", func(context.Context) error {
				var records []harness.Record
				for i := range 600 {
					p := i % len(want)
					r := harness.Record{Topic: topic, Partition: int32(p), Offset: int64(len(want[p])), Timestamp: -1, Value: randomBytes(10_000)}
					records, want[p] = append(records, r), append(want[p], r)
				}
				if _, err := harness.Produce(c, t.TempDir(), records, settings); err != nil {
					t.Fatal(err)
				}
				rounds++
				return harness.Unless(rounds >= 4 && z.downloaded.Load() > 0, "followers downloaded %d bytes in %d rounds", z.downloaded.Load(), rounds)
			})
			for p := range want {
				got, err := harness.Consume(c, topic, int32(p), "earliest", len(want[p]), "-")
				if err != nil {
					t.Fatal(err)
				}
				wantSame(t, got, want[p])
			}
			z.awaitEqualSegments(t, topic)
		})
	}
}

// TestBucketReplicationStreams: Kafka Streams counts exactly once while a broker is killed, and all its topics replicate through a bucket.
func TestBucketReplicationStreams(t *testing.T) {
	z := startZones(t)
	var prefix string
	runShopOn(t, z.Addrs(), shopKind{harness.KafkaVersion, "classic", "exactly_once_v2"}, z.killUnderStreams, func(s *shop) {
		prefix, s.topicConfigs = s.prefix, []string{bucketReplication + "=true"}
		s.settings = []string{
			"topic." + bucketReplication + "=true", "producer.batch.size=262144", "producer.max.request.size=4194304",
			"repartition.purge.interval.ms=3600000", "topic.segment.bytes=1073741824", // each replica rolls and deletes on its own
		}
		// Small responses would bypass the bucket. Kafka Streams copies an order's headers to its results.
		s.headers = []kgo.RecordHeader{{Key: "padding", Value: randomBytes(24 << 10)}}
	})
	z.awaitEqualSegments(t, prefix)
}

func (z *zones) killUnderStreams(s *shop) {
	a, b := s.start("a"), s.start("b")
	s.await("both run", func() bool { return s.state[a.m] == "RUNNING" && s.state[b.m] == "RUNNING" && len(s.seen) > 300 })
	topics, err := s.adm.ListTopics(s.t.Context())
	if err != nil {
		s.t.Fatal(err)
	}
	configs, err := s.adm.DescribeTopicConfigs(s.t.Context(), topics.Names()...)
	if err != nil {
		s.t.Fatal(err)
	}
	for _, topic := range configs {
		if !slices.ContainsFunc(topic.Configs, func(c kadm.Config) bool { return c.Key == bucketReplication && c.MaybeValue() == "true" }) {
			s.t.Errorf("%s lacks %s", topic.Name, bucketReplication)
		}
	}
	z.awaitDownload(s, "before the kill")
	leader := z.Nodes[topics[s.prefix+"-totals"].Partitions[0].Leader-1]
	leader.Kill()
	s.await("both go on without a broker", s.upToDate(200))
	z.awaitDownload(s, "without a broker")
	if err := leader.Start(); err != nil {
		s.t.Fatal(err)
	}
	s.awaitInSync()
	s.await("both go on with all brokers", s.upToDate(200))
	z.awaitDownload(s, "after the restart")
	s.end(a, syscall.SIGTERM)
	s.end(b, syscall.SIGTERM)
}

func randomBytes(n int) []byte {
	b := make([]byte, n)
	rand.Read(b)
	return b
}

// zones are three brokers in three racks, with a bucket for replication.
type zones struct {
	harness.Cluster
	// downloaded counts the bytes that followers got from the bucket.
	downloaded atomic.Int64
	// deleted counts objects. A broker ends its test of the bucket with a deletion.
	deleted atomic.Int64
}

func startZones(t *testing.T) *zones {
	t.Helper()
	needAll(t)
	if *brokerFlag == "kafka" {
		t.Skip("only gregor replicates through a bucket")
	}
	t.Setenv("AWS_ACCESS_KEY_ID", harness.AccessKey)
	t.Setenv("AWS_SECRET_ACCESS_KEY", harness.SecretKey)
	t.Setenv("AWS_SESSION_TOKEN", "")
	z, dir := &zones{}, t.TempDir()
	bin := world.Gregor(t)
	places, bucket := harness.Here(3), z.startBucket(t)
	for i := range places {
		places[i].More = []string{fmt.Sprint("broker.rack=zone-", i+1), "bucket.replication.url=" + bucket}
	}
	var err error
	z.Cluster, err = harness.NewClusterOf(bin, nil, dir, harness.Layout{Brokers: places}, eosBroker...)
	harness.Must(t, err)
	z.StartFor(t)
	within(3*time.Minute).Await(t, "the brokers to use the bucket", func(context.Context) error {
		return harness.Unless(z.deleted.Load() >= int64(len(z.Nodes)), "%s", z.Nodes[0].Log())
	})
	return z
}

// startBucket returns the URL of a bucket behind a proxy, which counts the downloads. The proxy also delays each response, so that a
// kill is likely to hit a transfer.
func (z *zones) startBucket(t *testing.T) string {
	t.Helper()
	store, err := url.Parse(startS3(t, "zones"))
	if err != nil {
		t.Fatal(err)
	}
	proxy := httputil.NewSingleHostReverseProxy(store)
	proxy.ModifyResponse = func(resp *http.Response) error {
		// The brokers test the bucket with tiny objects.
		if resp.StatusCode < 300 && resp.Request.Header.Get("Range") != "" && resp.ContentLength > 1000 {
			z.downloaded.Add(resp.ContentLength)
		}
		if time.Sleep(50 * time.Millisecond); resp.StatusCode < 300 && resp.Request.Method == http.MethodDelete {
			z.deleted.Add(1)
		}
		return nil
	}
	server := httptest.NewServer(proxy)
	t.Cleanup(server.Close)
	return "s3://zones?endpoint=" + server.URL
}

// startS3 starts SeaweedFS if GREGOR_TEST_WEED names its program, and otherwise a server in memory.
func startS3(t *testing.T, bucket string) (endpoint string) {
	t.Helper()
	if weed := os.Getenv("GREGOR_TEST_WEED"); weed != "" {
		endpoint, stop, err := harness.StartSeaweedFS(weed, t.TempDir(), bucket)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(stop)
		return endpoint
	}
	backend := s3mem.New()
	if err := backend.CreateBucket(bucket); err != nil {
		t.Fatal(err)
	}
	server := httptest.NewServer(gofakes3.New(backend).Server())
	t.Cleanup(server.Close)
	return server.URL
}

func (z *zones) client(t *testing.T, name string) harness.Client {
	t.Helper()
	c, err := newClient(name, z.Nodes[0].Addr)
	harness.Must(t, err)
	t.Cleanup(func() { c.Close() })
	return c
}

func (z *zones) awaitDownload(s *shop, when string) {
	s.t.Helper()
	before := z.downloaded.Load()
	s.await("records take the bucket "+when, func() bool { return z.downloaded.Load() > before })
}

// awaitEqualSegments compares the segment files of the topics with a prefix. It repeats that, because transaction markers may still arrive.
func (z *zones) awaitEqualSegments(t *testing.T, prefix string) {
	t.Helper()
	harness.Poll{Limit: time.Minute, Gap: time.Second}.Await(t, "equal segment files", func(context.Context) error {
		a, b, c := segmentSums(t, z.Nodes[0], prefix), segmentSums(t, z.Nodes[1], prefix), segmentSums(t, z.Nodes[2], prefix)
		return harness.Unless(len(a) > 0 && maps.Equal(a, b) && maps.Equal(a, c), "the brokers have:\n%v\n%v\n%v", a, b, c)
	})
}

func segmentSums(t *testing.T, b *harness.Broker, prefix string) map[string]string {
	t.Helper()
	sums := map[string]string{}
	files, _ := filepath.Glob(filepath.Join(b.DataDir, prefix+"-*", "*.log"))
	for _, file := range files {
		content, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		sums[file[len(b.DataDir):]] = fmt.Sprintf("%d bytes, CRC %08x", len(content), crc32.ChecksumIEEE(content))
	}
	return sums
}

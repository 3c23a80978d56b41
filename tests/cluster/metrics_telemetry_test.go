package cluster

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/node"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// subscribeMetrics sets up a subscription as kafka-client-metrics does.
func subscribeMetrics(t *testing.T, c *kgo.Client, name string, settings ...string) {
	t.Helper()
	configure(t, c, kmsg.ConfigResourceTypeClientMetrics, name, settings...)
}

// configure changes the settings of something, each given as key=value.
func configure(t *testing.T, c *kgo.Client, kind kmsg.ConfigResourceType, name string, settings ...string) {
	t.Helper()
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	res := kmsg.NewIncrementalAlterConfigsRequestResource()
	res.ResourceType, res.ResourceName = kind, name
	for _, s := range settings {
		key, value, _ := strings.Cut(s, "=")
		cfg := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
		cfg.Name, cfg.Value = key, &value
		res.Configs = append(res.Configs, cfg)
	}
	req.Resources = append(req.Resources, res)
	resp, err := req.RequestWith(t.Context(), c)
	if err != nil || resp.Resources[0].ErrorCode != 0 {
		t.Fatalf("settings of %s: %v, %+v", name, err, resp)
	}
}

func connectTo(t *testing.T, n *clustertest.Node, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	return n.Client(append([]kgo.Opt{kgo.AllowAutoTopicCreation()}, opts...)...)
}

func TestClientMetrics(t *testing.T) {
	t.Parallel()
	n := clustertest.OnThisMachine(t).StandaloneWith(node.Options{}, "log.dirs="+t.TempDir(), "metadata.store=memory", "http.address=127.0.0.1:0")
	admin := connectTo(t, n, kgo.DisableClientMetrics())
	subscribeMetrics(t, admin, "all", "metrics=*", "interval.ms=100", "match=client_id=shop.*")
	c := connectTo(t, n, kgo.ClientID("shop-1"))
	if err := c.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: []byte("x")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	n.AwaitPage("/metrics/clients", "# TYPE kafka_client_producer_connection_creation_total counter", `kafka_client_producer_connection_creation_total{client_id="shop-1",client_software_name="kgo"}`)
	n.AwaitPage("/metrics", "gregor_client_metrics_instances 1", "gregor_client_metrics_pushes_total ")
}

// TestClientMetricsAreOffered: clients hear that they can push where somebody wants that.
func TestClientMetricsAreOffered(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, cluster *clustertest.Cluster) {
		offered := func(c *kgo.Client, software string) bool {
			t.Helper()
			req := kmsg.NewPtrApiVersionsRequest()
			req.Version, req.ClientSoftwareName, req.ClientSoftwareVersion = 4, software, "2.10.0"
			resp, err := req.RequestWith(t.Context(), c)
			if err != nil {
				t.Fatal(err)
			}
			return slices.ContainsFunc(resp.ApiKeys, func(k kmsg.ApiVersionsResponseApiKey) bool { return k.ApiKey == 71 }) &&
				slices.ContainsFunc(resp.ApiKeys, func(k kmsg.ApiVersionsResponseApiKey) bool { return k.ApiKey == 72 })
		}
		start := func(lines ...string) (*clustertest.Node, *kgo.Client) {
			n := cluster.StandaloneWith(node.Options{}, append([]string{"log.dirs=" + t.TempDir(), "metadata.store=memory"}, lines...)...)
			return n, connectTo(t, n, kgo.DisableClientMetrics())
		}
		for _, lines := range [][]string{nil, {"http.address=127.0.0.1:0", "client.metrics.http.enable=false"}} {
			n, c := start(lines...)
			subscribeMetrics(t, c, "all", "metrics=*")
			if offered(c, "apache-kafka-java") {
				t.Errorf("%q: clients shall push, and nobody can see it", lines)
			}
			if len(lines) > 0 {
				if status, _ := n.Do(http.MethodGet, "/metrics/clients", ""); status != http.StatusNotFound {
					t.Errorf("/metrics/clients is answered with %d", status)
				}
			}
		}
		_, c := start("http.address=127.0.0.1:0")
		if !offered(c, "apache-kafka-java") || offered(c, "librdkafka") {
			t.Error("without a subscription Java clients have to know, and librdkafka must not")
		}
		subscribeMetrics(t, c, "all", "metrics=*")
		if !offered(c, "librdkafka") {
			t.Error("librdkafka is not told of a subscription")
		}
	})
}

// TestCollector: metrics reach a collector without any other way to see them.
func TestCollector(t *testing.T) {
	testutil.OnlyInFull(t, "waits for the export of the metrics on the real clock")
	t.Parallel()
	got := make(chan []byte, 1)
	collector := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if body, err := io.ReadAll(r.Body); err == nil && bytes.Contains(body, []byte("org.apache.kafka.producer.")) && bytes.Contains(body, []byte("shop-1")) {
			select {
			case got <- body:
			default:
			}
		}
	}))
	defer collector.Close()
	n := clustertest.OnThisMachine(t).StandaloneWith(node.Options{}, "log.dirs="+t.TempDir(), "metadata.store=memory", "client.metrics.otlp.endpoint="+collector.URL)
	c := connectTo(t, n, kgo.ClientID("shop-1"))
	subscribeMetrics(t, c, "all", "metrics=org.apache.kafka.producer.", "interval.ms=100")
	if err := c.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: []byte("x")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	select {
	case <-got:
	case <-time.After(30 * time.Second):
		t.Fatal("the collector got nothing")
	}
}

func TestCollectorIsChecked(t *testing.T) {
	t.Parallel()
	for _, line := range []string{"client.metrics.otlp.endpoint=collector:4318", "client.metrics.otlp.headers=key"} {
		v := clustertest.Values(t, "log.dirs="+t.TempDir(), "client.metrics.otlp.endpoint=http://collector", line)
		err := node.Check(t.Context(), node.Options{Config: v})
		if key, _, _ := strings.Cut(line, "="); err == nil || !strings.Contains(err.Error(), key) {
			t.Errorf("%s: %v", line, err)
		}
	}
}

package short_test

import (
	"net"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/broker/faults"
	"github.com/gregor-broker/gregor/broker/secure"
	"github.com/gregor-broker/gregor/brokertest/launcher"
	"github.com/gregor-broker/gregor/metadata/memstore"
	"github.com/gregor-broker/gregor/node"
	"github.com/gregor-broker/gregor/storage/vfs"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
)

// simulations has the *clustertest.Cluster of each test in simulated time. A bubble has no subtests, so a helper's t identifies it.
var simulations sync.Map

// simulate runs a test in simulated time, where the commands and clients of this package's helpers reach the brokers of startBroker.
// A test with TLS, zstd, rapid or a server of package httptest needs the real clock, and starts its brokers with brokertest.
func simulate(t *testing.T, test func(t *testing.T)) {
	clustertest.Run(t, clustertest.Options{Date: time.Date(2026, time.June, 1, 0, 0, 0, 0, time.UTC)}, func(t *testing.T, c *clustertest.Cluster) {
		simulations.Store(t, c)
		t.Cleanup(func() { simulations.Delete(t) })
		test(t)
	})
}

// dialer connects on the test's network.
func dialer(t *testing.T) secure.DialFunc {
	if c, ok := simulations.Load(t); ok {
		return c.(*clustertest.Cluster).DialContext
	}
	return new(net.Dialer).DialContext
}

// newClient is kgo.NewClient on the test's network.
func newClient(t *testing.T, opts ...kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(append(opts, kgo.Dialer(dialer(t)))...)
}

func httpClient(t *testing.T) *http.Client {
	return &http.Client{Transport: &http.Transport{DialContext: dialer(t), DisableKeepAlives: true}}
}

// broker is a *simulatedBroker or a *brokertest.Broker.
type broker interface {
	Addr() string
	SchemaRegistryURL() string
}

// simulatedBroker has the defaults and some methods of brokertest.Broker.
type simulatedBroker struct {
	*clustertest.Node
	t        *testing.T
	cluster  *clustertest.Cluster
	settings []string
	options  node.Options
}

// startBroker starts a cluster of one broker for a test that simulate runs.
func startBroker(t *testing.T, settings ...string) *simulatedBroker {
	t.Helper()
	simulation, ok := simulations.Load(t)
	if !ok {
		t.Fatal("startBroker needs simulate")
	}
	c := simulation.(*clustertest.Cluster)
	own := []string{"listeners=PLAINTEXT://127.0.0.1:0", "http.address=", "schema.registry.address=127.0.0.1:0", launcher.NoRetention}
	b := &simulatedBroker{
		t: t, cluster: c, settings: slices.Concat(launcher.Defaults(clustertest.LogDir), own, settings),
		options: node.Options{Log: c.Logger(1), Store: memstore.New(), FS: vfs.NewMem(), Brokers: 1, Faults: new(faults.Set)},
	}
	b.start()
	t.Cleanup(func() { b.Stop() })
	return b
}

func (b *simulatedBroker) start() {
	b.t.Helper()
	b.options.Config = clustertest.Values(b.t, b.settings...)
	b.options.Config.ImplyTestDefaults()
	n, err := b.cluster.TryStart(b.options)
	if err != nil {
		b.t.Fatal(err)
	}
	b.Node = n
}

// Restart keeps the broker's data and its Kafka port.
func (b *simulatedBroker) Restart() {
	b.t.Helper()
	b.settings = append(b.settings, "listeners=PLAINTEXT://"+b.Addr())
	b.Stop()
	b.start()
}

func (b *simulatedBroker) Addr() string { return b.Node.Addr("") }

func (b *simulatedBroker) CreateTopic(name string, partitions int, settings ...string) {
	b.t.Helper()
	b.Node.CreateTopic(name, int32(partitions), -1, settings...)
}

// injected is a fault that applies to a broker's requests.
type injected struct {
	set *faults.Set
	id  int
}

func (b *simulatedBroker) Inject(fault faults.Rule) injected {
	b.t.Helper()
	added, err := b.options.Faults.Add(fault)
	if err != nil {
		b.t.Fatal(err)
	}
	return injected{b.options.Faults, added.ID}
}

func (i injected) Hits() (hits int) {
	for _, rule := range i.set.Rules() {
		if rule.ID == i.id {
			hits = rule.Hit
		}
	}
	return hits
}

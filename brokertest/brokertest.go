// Package brokertest runs a broker inside a Go test:
//
//	b := brokertest.Start(t)
//	client, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()))
//
// The broker listens on a free port of the loopback interface, keeps its logs in
// a temporary directory and its metadata in memory, and is ready when Start
// returns. When the test ends, the broker and everything it started are cleaned up.
// Brokers share nothing, so tests that each have their own broker may run in parallel.
//
// Many tests can share a broker that TestMain opens:
//
//	func TestMain(m *testing.M) {
//		b, err := brokertest.Open()
//		if err != nil {
//			log.Fatal(err)
//		}
//		code := m.Run()
//		b.Close()
//		os.Exit(code)
//	}
//
// A test can inject faults into a broker; see Inject.
//
// WithTLS, WithUser and WithACLs secure the broker, to test the settings of an application:
//
//	b := brokertest.Start(t, brokertest.WithTLS(), brokertest.WithUser("alice", "secret"))
//	login := scram.Auth{User: "alice", Pass: "secret"}.AsSha512Mechanism()
//	client, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()), kgo.DialTLSConfig(b.TLS("")), kgo.SASL(login))
package brokertest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/broker/faults"
	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/metadata/memstore"
	"github.com/gregor-broker/gregor/node"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// timeout bounds what a broker is asked to do; a test that leaves a request
// hanging should fail, not stall.
const timeout = 10 * time.Second

// Broker is a running broker.
type Broker struct {
	tb      testing.TB // nil where no test owns it
	cluster *cluster
	log     zerolog.Logger
	// lines are its settings; a restart finds the ports of the first start there.
	lines []config.Line
	node  *node.Node
}

// cluster is what its brokers share, and what outlives each of them.
type cluster struct {
	store  *memstore.Store
	faults faults.Set
	ports  ports
	shared bool
	// security is set by the first broker's start.
	security *security
	// dir has the log directories of all brokers.
	dir     string
	brokers []*Broker
}

// Start starts a broker, and stops it when the test ends. If the broker cannot start, the test fails.
//
// The broker has a PLAINTEXT listener and a schema registry on free ports of 127.0.0.1, and no http.address.
// It stores its logs in a temporary directory and its metadata in memory. So that consumer groups start
// without delay, these settings are 0: group.initial.rebalance.delay.ms,
// group.consumer.assignment.interval.ms, group.streams.initial.rebalance.delay.ms and
// group.streams.assignment.interval.ms. The broker keeps no reserve of disk space, so it works on a nearly full disk.
// Records do not expire unless a retention time is set.
func Start(tb testing.TB, opts ...Option) *Broker {
	tb.Helper()
	return startAll(tb, 1, opts)[0]
}

// StartCluster starts a cluster of n brokers with the ids 1 to n, and stops it when the test ends. The brokers
// have the same defaults as with Start, so topics have replication factor 1 unless you create them with more
// replicas or pass With("default.replication.factor", "3").
func StartCluster(tb testing.TB, n int, opts ...Option) []*Broker {
	tb.Helper()
	return startAll(tb, n, opts)
}

func startAll(tb testing.TB, n int, opts []Option) []*Broker {
	tb.Helper()
	c, err := openCluster(tb.Context(), n, tb.Output(), opts)
	if err != nil {
		tb.Fatalf("brokertest: %v", err)
	}
	tb.Cleanup(func() {
		if err := c.remove(); err != nil {
			tb.Errorf("brokertest: deleting the data: %v", err)
		}
	})
	for _, b := range c.brokers {
		b.tb = tb
		tb.Cleanup(b.Stop)
	}
	return slices.Clone(c.brokers)
}

// Open starts a broker that does not belong to a test, for example in TestMain. Call Close to stop the broker.
//
// The broker has the same defaults as with Start. It writes warnings and errors to os.Stderr, and its methods
// panic where they would otherwise fail the test.
func Open(opts ...Option) (*Broker, error) {
	brokers, err := OpenCluster(1, opts...)
	if err != nil {
		return nil, err
	}
	return brokers[0], nil
}

// OpenCluster starts a cluster of n brokers that do not belong to a test. See Open.
func OpenCluster(n int, opts ...Option) ([]*Broker, error) {
	c, err := openCluster(context.Background(), n, os.Stderr, opts)
	if err != nil {
		return nil, err
	}
	return c.brokers, nil
}

func openCluster(ctx context.Context, n int, out io.Writer, opts []Option) (*cluster, error) {
	if strings.Contains(os.TempDir(), ",") {
		return nil, fmt.Errorf("the temporary directory %q has a comma, which separates the entries of log.dirs; use another one", os.TempDir())
	}
	dir, err := os.MkdirTemp("", "brokertest-") // not TB.TempDir, which keeps the commas of the test's name
	if err != nil {
		return nil, err
	}
	c := &cluster{store: memstore.New(), shared: n > 1, dir: dir}
	for i := range n {
		if err := c.start(ctx, i+1, out, opts); err != nil {
			return nil, errors.Join(err, c.close())
		}
	}
	if err := c.await(ctx); err != nil {
		return nil, errors.Join(err, c.close())
	}
	return c, nil
}

// await returns when the brokers of a cluster know each other and the topics of create.topics.
func (c *cluster) await(ctx context.Context) error {
	for _, b := range c.brokers {
		if err := b.node.AwaitCluster(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (c *cluster) close() error {
	var errs []error
	for _, b := range c.brokers {
		errs = append(errs, b.stop())
	}
	return errors.Join(append(errs, c.remove())...)
}

// remove deletes the metadata and the logs of brokers that have stopped.
func (c *cluster) remove() error {
	return errors.Join(c.store.Close(), os.RemoveAll(c.dir), c.ports.release())
}

// start runs the broker with an id, or the only one.
func (c *cluster) start(ctx context.Context, id int, out io.Writer, opts []Option) error {
	if c.security == nil {
		s, err := secured(opts)
		if err != nil {
			return err
		}
		c.security = s
	}
	o := options{level: zerolog.WarnLevel}
	all := slices.Concat(defaults(filepath.Join(c.dir, strconv.Itoa(id))), c.security.options(), opts)
	if c.shared {
		all = append(all, With("node.id", strconv.Itoa(id)))
	}
	for _, opt := range all {
		opt(&o)
	}
	b := &Broker{cluster: c, lines: o.lines}
	b.log = zerolog.New(zerolog.ConsoleWriter{Out: out, NoColor: true, TimeFormat: "15:04:05.000"}).Level(o.level).With().Timestamp().Logger()
	if err := b.run(ctx); err != nil {
		return err
	}
	c.brokers = append(c.brokers, b)
	return nil
}

func (b *Broker) run(ctx context.Context) error {
	values, _, err := config.Build(config.Source{Name: "brokertest", Lines: b.lines})
	if err != nil {
		return err
	}
	started, err := node.Start(ctx, node.Options{
		Config: values, Log: b.log, Store: b.cluster.store, Shared: b.cluster.shared, Faults: &b.cluster.faults, Version: "brokertest",
		FS: vfs.Volatile{FS: vfs.OS{}}, FirstUsers: b.cluster.security.credentials, Network: &b.cluster.ports, ListenHTTP: b.cluster.ports.Listen,
	})
	if err != nil {
		return err // after a failed restart, the clean-up still needs the stopped node
	}
	b.node = started
	// Clients know the broker by these ports when it is started again.
	listeners, err := values.Listeners()
	if err != nil {
		return err
	}
	bound := make([]string, len(listeners))
	for i, l := range listeners {
		bound[i] = l.Name + "://" + b.node.Addr(l.Name)
	}
	b.lines = append(b.lines, config.Line{Key: "listeners", Value: strings.Join(bound, ",")})
	if _, address, ok := strings.Cut(b.SchemaRegistryURL(), "://"); ok {
		b.lines = append(b.lines, config.Line{Key: "schema.registry.address", Value: address})
	}
	return nil
}

// Addr is the host:port that clients connect to.
func (b *Broker) Addr() string { return b.node.Addr("") }

// SchemaRegistryURL returns the value for a serializer's schema.registry.url. With WithTLS, the URL uses
// HTTPS, and clients need the configuration from Broker.TLS. With WithACLs, registry clients must authenticate
// too.
func (b *Broker) SchemaRegistryURL() string { return b.node.SchemaRegistryURL() }

// ClusterID is the id of the broker's cluster.
func (b *Broker) ClusterID() string { return b.node.ClusterID() }

// Stop shuts the broker down gracefully, as SIGTERM would. A broker that is still running at the end of the
// test is stopped automatically.
func (b *Broker) Stop() {
	if b.tb != nil {
		b.tb.Helper()
	}
	switch err := b.stop(); {
	case err == nil:
	case b.tb == nil:
		b.fail(err)
	default:
		b.tb.Errorf("brokertest: stopping the broker: %v", err) // other clean-up goes on
	}
}

// Close stops all brokers of a cluster that Open or OpenCluster started, and deletes their data.
func (b *Broker) Close() error {
	if b.tb != nil {
		return b.stop()
	}
	return b.cluster.close()
}

func (b *Broker) stop() error {
	// The test's own context has ended when its clean-up runs.
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	return b.node.Close(ctx)
}

// Restart stops the broker if it is running, and starts it again with the same data and ports.
func (b *Broker) Restart() {
	if b.tb != nil {
		b.tb.Helper()
	}
	if err := b.stop(); err != nil {
		b.fail(err)
	}
	if err := b.run(context.Background()); err != nil {
		b.fail(err)
	}
}

// fail ends the test that owns the broker, or panics where none does.
func (b *Broker) fail(err error) {
	if b.tb == nil {
		panic(fmt.Sprintf("brokertest: %v", err))
	}
	b.tb.Helper()
	b.tb.Fatalf("brokertest: %v", err)
}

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
	"testing"
	"time"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/brokertest/launcher"
	"github.com/gregor-broker/gregor/config"
)

// timeout bounds what a broker is asked to do; a test that leaves a request
// hanging should fail, not stall.
const timeout = 10 * time.Second

// Broker is a running broker.
type Broker struct {
	tb       testing.TB // nil where no test owns it
	cluster  *cluster
	launched *launcher.Broker
}

// cluster is what its brokers share.
type cluster struct {
	*launcher.Cluster
	security *launcher.Security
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
// have the same defaults as with Start, so a topic gets three replicas, or one on each of fewer brokers.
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
	o := options{level: zerolog.WarnLevel}
	for _, opt := range opts {
		opt(&o)
	}
	if err := o.security.Prepare(); err != nil {
		return nil, err
	}
	dir, err := launcher.MakeDir(os.TempDir(), "brokertest-") // not TB.TempDir, which keeps the commas of the test's name
	if err != nil {
		return nil, err
	}
	c := &cluster{Cluster: launcher.New(n, "brokertest"), security: &o.security, dir: dir}
	log := zerolog.New(zerolog.ConsoleWriter{Out: out, NoColor: true, TimeFormat: "15:04:05.000"}).Level(o.level).With().Timestamp().Logger()
	for i := range n {
		id := strconv.Itoa(i + 1)
		lines := o.settings(filepath.Join(dir, id))
		if n > 1 {
			lines = append(lines, config.Line{Key: "node.id", Value: id})
		}
		if err := c.start(ctx, lines, log); err != nil {
			return nil, errors.Join(err, c.close())
		}
	}
	if err := c.Await(ctx); err != nil {
		return nil, errors.Join(err, c.close())
	}
	return c, nil
}

// close stops one broker after the other, because each hands its partitions over to those that remain.
func (c *cluster) close() error {
	var errs []error
	for _, b := range c.brokers {
		errs = append(errs, b.stop())
	}
	return errors.Join(append(errs, c.remove())...)
}

// remove deletes the metadata and the logs of brokers that have stopped.
func (c *cluster) remove() error {
	return errors.Join(c.Close(context.Background()), os.RemoveAll(c.dir))
}

func (c *cluster) start(ctx context.Context, lines []config.Line, log zerolog.Logger) error {
	b := c.Add()
	b.Log, b.Users = log, c.security.Credentials
	b.Config = func() (*config.Values, error) {
		values, _, err := config.Build(config.Source{Name: "brokertest", Lines: lines})
		return values, err
	}
	c.brokers = append(c.brokers, &Broker{cluster: c, launched: b})
	return b.Start(ctx)
}

// Addr is the host:port that clients connect to.
func (b *Broker) Addr() string { return b.launched.Node().Addr("") }

// SchemaRegistryURL returns the value for a serializer's schema.registry.url. With WithTLS, the URL uses
// HTTPS, and clients need the configuration from Broker.TLS. With WithACLs, registry clients must authenticate
// too.
func (b *Broker) SchemaRegistryURL() string { return b.launched.Node().SchemaRegistryURL() }

// ClusterID is the id of the broker's cluster.
func (b *Broker) ClusterID() string { return b.launched.Node().ClusterID() }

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
	return b.launched.Stop(ctx)
}

// Restart stops the broker if it is running, and starts it again with the same data and ports.
func (b *Broker) Restart() {
	if b.tb != nil {
		b.tb.Helper()
	}
	if err := b.stop(); err != nil {
		b.fail(err)
	}
	if err := b.launched.Start(context.Background()); err != nil {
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

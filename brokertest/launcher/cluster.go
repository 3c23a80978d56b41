// Package launcher runs the brokers of a test cluster in one process, for gregor dev and for brokertest. The brokers share their
// metadata, which is in memory, and their fault rules. Each broker can stop, and start again with the same data and ports.
//
// One goroutine adds the brokers. After that, all methods may be called from any goroutine. The package must not link etcd or a
// driver for buckets, because every user of brokertest compiles it.
package launcher

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/gregor-broker/gregor/broker/faults"
	"github.com/gregor-broker/gregor/metadata/memstore"
)

// Cluster is what its brokers share, and what outlives each of them.
type Cluster struct {
	Faults faults.Set

	size    int
	version string
	store   *memstore.Store
	failed  chan error
	closed  atomic.Bool
	// turn has a token while a test route may stop or start brokers. The first start has the first turn.
	turn chan struct{}

	mu      sync.Mutex
	brokers []*Broker
}

// New returns a cluster to which the caller adds size brokers. The metrics and the console report version.
func New(size int, version string) *Cluster {
	return &Cluster{size: size, version: version, store: memstore.New(), failed: make(chan error, 1), turn: make(chan struct{}, 1)}
}

// Add adds a broker that does not run yet. The caller sets its fields, and then calls Start.
func (c *Cluster) Add() *Broker {
	c.mu.Lock()
	defer c.mu.Unlock()
	b := &Broker{cluster: c}
	c.brokers = append(c.brokers, b)
	return b
}

// Brokers returns all brokers, running or not, in the order in which they were added.
func (c *Cluster) Brokers() []*Broker {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.brokers)
}

func (c *Cluster) running() []*Broker {
	return slices.DeleteFunc(c.Brokers(), func(b *Broker) bool { return !b.running.Load() })
}

// Await ends the first start. It returns when the brokers know each other and the topics of create.topics.
func (c *Cluster) Await(ctx context.Context) error {
	for _, b := range c.running() {
		if err := b.Node().AwaitCluster(ctx); err != nil {
			return err
		}
	}
	c.endTurn()
	return nil
}

// Failed receives the error of the first broker that cannot continue.
func (c *Cluster) Failed() <-chan error { return c.failed }

func (c *Cluster) fail(err error) {
	select {
	case c.failed <- err:
	default:
	}
}

// Close stops all brokers at once, and releases their ports and the metadata. The caller deletes the logs.
func (c *Cluster) Close(ctx context.Context) error {
	c.closed.Store(true)
	brokers := c.Brokers()
	errs := make([]error, len(brokers))
	var wg sync.WaitGroup
	for i, b := range brokers {
		wg.Go(func() { errs[i] = b.close(ctx) })
	}
	wg.Wait()
	return errors.Join(append(errs, c.store.Close())...)
}

// MakeDir makes a directory for the logs of a cluster, as os.MkdirTemp does.
func MakeDir(parent, prefix string) (string, error) {
	if strings.Contains(parent, ",") {
		return "", fmt.Errorf("the temporary directory %q has a comma, which separates the entries of log.dirs; use another one", parent)
	}
	return os.MkdirTemp(parent, prefix)
}

// Defaults returns the settings that all test brokers have, each as KEY=VALUE.
func Defaults(logDir string) []string {
	return []string{
		"log.dirs=" + logDir,
		"metadata.store=memory",
		"log.dir.min.free.bytes=0",
		"log.dir.high.percent=100",
		"failure.detector.timeout.ms=0", // brokers in one process lose no machine
		"log.dir.stall.timeout.ms=0",    // a busy test machine must not move leaders
		"group.initial.rebalance.delay.ms=0",
		"group.consumer.assignment.interval.ms=0",
		"group.streams.initial.rebalance.delay.ms=0",
		"group.streams.assignment.interval.ms=0",
	}
}

// NoRetention lets tests use fixed timestamps. Every other retention setting overrides this one.
const NoRetention = "log.retention.hours=-1"

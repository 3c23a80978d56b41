package launcher

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/node"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// Broker is one broker of a cluster, across its restarts.
type Broker struct {
	// Config builds the configuration for each start, because a running node changes its values.
	Config func() (*config.Values, error)
	Log    zerolog.Logger
	Users  []auth.ScramUser
	Ports  Ports
	// Controllable makes the launcher serve http.address, with the routes that stop and start brokers.
	Controllable bool

	cluster *Cluster
	node    atomic.Pointer[node.Node]
	running atomic.Bool

	// mu is held during a start or a stop.
	mu      sync.Mutex
	stopped chan struct{}
	http    httpPort
}

// Node returns the node of the last successful start, which may have stopped since.
func (b *Broker) Node() *node.Node { return b.node.Load() }

// Start starts the broker unless it is running.
func (b *Broker) Start(ctx context.Context) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	c := b.cluster
	if c.closed.Load() {
		return errors.New("the cluster is closed")
	}
	if b.running.Load() {
		return nil
	}
	values, err := b.Config()
	if err != nil {
		return err
	}
	defer b.Ports.endStart()
	values.ImplyTestDefaults()
	o := node.Options{
		Config: values, Log: b.Log, Version: c.version, Store: c.store, Shared: c.size > 1, Brokers: c.size, Faults: &c.Faults,
		FS: vfs.Volatile{FS: vfs.OS{}}, FirstUsers: b.Users, Network: &b.Ports, ListenHTTP: b.Ports.Listen,
	}
	if address := values.String("http.address"); b.Controllable && address != "" {
		if o.Launcher, err = b.hostHTTP(ctx, address); err != nil {
			return fmt.Errorf("http.address: %w", err)
		}
	}
	started, err := node.Start(ctx, o)
	if err != nil {
		return err
	}
	b.node.Store(started)
	b.http.node.Store(b.http.starting)
	b.running.Store(true)
	b.stopped = make(chan struct{})
	go b.watch(started, b.stopped)
	return nil
}

func (b *Broker) watch(n *node.Node, stopped <-chan struct{}) {
	select {
	case <-n.Failed():
		b.cluster.fail(fmt.Errorf("broker %d: %w", n.ID(), n.Err()))
	case <-stopped:
	}
}

// Stop stops the broker if it is running.
func (b *Broker) Stop(ctx context.Context) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.running.Swap(false) {
		return nil
	}
	close(b.stopped)
	return b.Node().Close(ctx)
}

func (b *Broker) close(ctx context.Context) error {
	err := b.Stop(ctx)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.http.close()
	return errors.Join(err, b.Ports.release())
}

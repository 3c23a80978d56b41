// Package netstore stands in for etcd in tests under testing/synctest. It puts a memstore on a machine of a memnet network, so that a
// node which is unplugged or killed also loses the metadata store, and its lease expires.
//
// Each watch and each KeepAlive has one goroutine, which ends with its context.
package netstore

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/memstore"
	"github.com/gregor-broker/gregor/tests/kit/memnet"
)

// IP is the address of the store's machine.
const IP = "192.0.2.250"

// Store is a memstore whose leases expire by the clock. Its own methods bypass the network.
type Store struct {
	*memstore.Store
	mu     sync.Mutex
	leases map[metadata.LeaseID]lease
}

type lease struct {
	ttl    time.Duration
	expiry *time.Timer
}

// New returns an empty store.
func New() *Store { return &Store{Store: memstore.New(), leases: map[metadata.LeaseID]lease{}} }

// Connect returns the client of a host, for node.Options.Store.
func (s *Store) Connect(host *memnet.Host) metadata.Store { return &client{s, host} }

func (s *Store) lease(id metadata.LeaseID) lease {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.leases[id]
}

type client struct {
	store *Store
	host  *memnet.Host
}

func (c *client) reach(ctx context.Context) error {
	err := c.host.AwaitReach(ctx, IP)
	if errors.Is(err, net.ErrClosed) {
		return fmt.Errorf("%w: %w", metadata.ErrUnavailable, err)
	}
	return err
}

func (c *client) Get(ctx context.Context, prefix string) ([]metadata.KV, int64, error) {
	if err := c.reach(ctx); err != nil {
		return nil, 0, err
	}
	return c.store.Get(ctx, prefix)
}

func (c *client) Txn(ctx context.Context, txn metadata.Txn) (metadata.TxnResult, error) {
	if err := c.reach(ctx); err != nil {
		return metadata.TxnResult{}, err
	}
	return c.store.Txn(ctx, txn)
}

func (c *client) Grant(ctx context.Context, ttl time.Duration) (metadata.LeaseID, error) {
	if err := c.reach(ctx); err != nil {
		return 0, err
	}
	s := c.store
	id, err := s.Grant(ctx, ttl)
	if err == nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.leases[id] = lease{ttl, time.AfterFunc(ttl, func() { s.ExpireLease(id) })}
	}
	return id, err
}

// KeepAlive renews a lease three times in each time to live, as etcd's client does.
func (c *client) KeepAlive(ctx context.Context, id metadata.LeaseID) (<-chan struct{}, error) {
	ctx, cancel := context.WithCancel(ctx)
	lost, err := c.store.KeepAlive(ctx, id)
	if err != nil {
		cancel()
		return nil, err
	}
	go func() {
		defer cancel()
		for l := c.store.lease(id); c.renew(ctx, l); {
			select {
			case <-time.After(l.ttl / 3):
			case <-lost:
				return
			}
		}
	}()
	return lost, nil
}

func (c *client) renew(ctx context.Context, l lease) bool {
	ctx, cancel := context.WithTimeout(ctx, l.ttl*2/3)
	defer cancel()
	return c.reach(ctx) == nil && l.expiry.Reset(l.ttl)
}

func (c *client) Revoke(ctx context.Context, id metadata.LeaseID) error {
	if err := c.reach(ctx); err != nil {
		return err
	}
	return c.store.Revoke(ctx, id)
}

func (c *client) Limits() metadata.Limits { return c.store.Limits() }

func (c *client) Close() error { return nil }

func (c *client) Watch(ctx context.Context, prefix string, fromRevision int64) metadata.Watcher {
	w := &watcher{host: c.host, source: c.store.Watch(ctx, prefix, fromRevision), ready: make(chan struct{}, 1), held: make(chan struct{}, 1)}
	ctx, w.cancel = context.WithCancel(ctx)
	go w.passTokens(ctx)
	return w
}

// watcher hands out events only while its host reaches the store.
type watcher struct {
	host   *memnet.Host
	source metadata.Watcher
	cancel context.CancelFunc
	// held gets a token when a Take has met a cut, so that ready gets one when the cut heals.
	ready, held chan struct{}
}

func (w *watcher) passTokens(ctx context.Context) {
	for ctx.Err() == nil {
		select {
		case <-w.source.Ready():
		case <-w.held:
		case <-ctx.Done():
		}
		if w.host.AwaitReach(ctx, IP) == nil || ctx.Err() != nil {
			signal(w.ready)
		}
	}
}

func signal(tokens chan struct{}) {
	select {
	case tokens <- struct{}{}:
	default:
	}
}

func (w *watcher) Ready() <-chan struct{} { return w.ready }

func (w *watcher) Take() ([]metadata.Event, error) {
	if !w.host.Reaches(IP) {
		signal(w.held)
		return nil, nil
	}
	return w.source.Take()
}

func (w *watcher) Close() {
	w.cancel()
	w.source.Close()
}

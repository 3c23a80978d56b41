package world

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/memstore"
)

// Store stands in for etcd. It is a memstore on a host of its own, whose leases run out in simulated time.
type Store struct {
	Host *Host
	// Data is the store without the network in between.
	Data *memstore.Store
	// Changed is called at the moment of each change, with the process that asked for it, or nil if a lease ended. It must not block.
	Changed func(by *Process)
	// Failures are the errors with which some calls fail now. Such a call may have happened, or may yet.
	Failures []error

	leases map[metadata.LeaseID]lease
}

type lease struct {
	ttl    time.Duration
	expiry *time.Timer
}

// NewStore makes an empty store.
func NewStore(host *Host) *Store {
	return &Store{Host: host, Data: memstore.New(), Changed: func(*Process) {}, leases: map[metadata.LeaseID]lease{}}
}

// ExpireLeases expires all leases early, as an etcd leader does after it has stalled.
func (s *Store) ExpireLeases() {
	for id := range s.leases {
		s.expire(id)
	}
}

func (s *Store) expire(id metadata.LeaseID) bool {
	delete(s.leases, id)
	defer s.Changed(nil)
	return s.Data.ExpireLease(id)
}

// Connect gives a process its client of the store.
func (s *Store) Connect(p *Process) metadata.Store { return &storeClient{s, p} }

type storeClient struct {
	store *Store
	owner *Process
}

func (s *Store) drawFailure() error {
	if len(s.Failures) == 0 || rand.N(2) == 0 {
		return nil
	}
	return s.Failures[rand.N(len(s.Failures))]
}

// call runs work at the store. The work may happen long after the caller gave up.
func call[T any](ctx context.Context, c *storeClient, work func(context.Context) (T, error)) (T, error) {
	c.owner.awaitRunning()
	defer c.owner.awaitRunning()
	var result, none T
	if err := ctx.Err(); err != nil {
		return none, err
	}
	answer := make(chan error, 1)
	go func() {
		sent := context.WithoutCancel(ctx)
		err := c.owner.Host.travel(sent, c.store.Host)
		if failure := c.store.drawFailure(); failure != nil {
			err = failure
			if rand.N(2) == 0 {
				time.AfterFunc(UpTo(time.Second), func() { _, _ = work(sent) }) // nobody hears of the result
			}
		}
		if err == nil {
			result, err = work(sent)
		}
		if c.store.Host.travel(ctx, c.owner.Host) == nil {
			answer <- err
		}
	}()
	select {
	case err := <-answer:
		return result, err
	case <-ctx.Done():
		return none, ctx.Err()
	}
}

func (c *storeClient) Get(ctx context.Context, prefix string) ([]metadata.KV, int64, error) {
	var revision int64
	kvs, err := call(ctx, c, func(ctx context.Context) (kvs []metadata.KV, err error) {
		kvs, revision, err = c.store.Data.Get(ctx, prefix)
		return kvs, err
	})
	return kvs, revision, err
}

func (c *storeClient) Txn(ctx context.Context, txn metadata.Txn) (metadata.TxnResult, error) {
	return call(ctx, c, func(ctx context.Context) (metadata.TxnResult, error) {
		defer c.store.Changed(c.owner)
		return c.store.Data.Txn(ctx, txn)
	})
}

func (c *storeClient) Grant(ctx context.Context, ttl time.Duration) (metadata.LeaseID, error) {
	return call(ctx, c, func(ctx context.Context) (metadata.LeaseID, error) {
		id, err := c.store.Data.Grant(ctx, ttl)
		if err == nil {
			c.store.leases[id] = lease{ttl, time.AfterFunc(ttl, func() { c.store.expire(id) })}
		}
		return id, err
	})
}

func (c *storeClient) KeepAlive(ctx context.Context, id metadata.LeaseID) (<-chan struct{}, error) {
	lost, ttl := make(chan struct{}), c.store.leases[id].ttl
	go func() {
		defer close(lost)
		for c.renew(ctx, id, ttl*2/3) == nil {
			select {
			case <-time.After(ttl / 3):
			case <-ctx.Done():
			}
		}
	}()
	return lost, nil
}

func (c *storeClient) renew(ctx context.Context, id metadata.LeaseID, within time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	return leaseError(call(ctx, c, func(context.Context) (bool, error) {
		l, found := c.store.leases[id]
		return found && l.expiry.Reset(l.ttl), nil
	}))
}

func (c *storeClient) Revoke(ctx context.Context, id metadata.LeaseID) error {
	return leaseError(call(ctx, c, func(context.Context) (bool, error) { return c.store.expire(id), nil }))
}

func leaseError(found bool, err error) error {
	if err == nil && !found {
		return metadata.ErrLeaseNotFound
	}
	return err
}

func (c *storeClient) Limits() metadata.Limits { return c.store.Data.Limits() }

func (c *storeClient) Close() error { return nil }

func (c *storeClient) Watch(ctx context.Context, prefix string, from int64) metadata.Watcher {
	ctx, cancel := context.WithCancel(ctx)
	w := &watcher{client: c, ready: make(chan struct{}, 1), cancel: cancel}
	go w.follow(ctx, c.store.Data.Watch(ctx, prefix, from))
	return w
}

// watcher holds the events that have crossed the network.
type watcher struct {
	client *storeClient
	ready  chan struct{}
	cancel context.CancelFunc
	events []metadata.Event
	err    error
}

func (w *watcher) follow(ctx context.Context, source metadata.Watcher) {
	defer source.Close()
	for w.err == nil {
		events, err := source.Take()
		if len(events) == 0 && err == nil {
			<-source.Ready()
			continue
		}
		w.err = errors.Join(err, w.client.store.Host.travel(ctx, w.client.owner.Host))
		w.events = append(w.events, events...)
		select {
		case w.ready <- struct{}{}:
		default:
		}
		w.client.owner.awaitRunning()
	}
}

func (w *watcher) Ready() <-chan struct{} { return w.ready }

func (w *watcher) Take() ([]metadata.Event, error) {
	w.client.owner.awaitRunning()
	if w.err != nil {
		return nil, w.err
	}
	events := w.events
	w.events = nil
	return events, nil
}

func (w *watcher) Close() { w.cancel() }

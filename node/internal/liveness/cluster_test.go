package liveness

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/internal/rpc"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/controller"
	"github.com/gregor-broker/gregor/metadata/memstore"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

const (
	ms         = time.Millisecond
	session    = 9 * time.Second
	stallLimit = 5 * time.Second
	// offBeat moves the events of a test away from the beats, so that their order is certain.
	offBeat = 7 * ms
)

// These spans outlast a session and the first hold of a mark. `make test` keeps them short, because each heartbeat costs time.
var (
	beyondSession = testutil.Size(session+time.Second, 2*session)
	beyondHold    = testutil.Size(firstHold+5*time.Second, 2*firstHold)
)

// cluster is real controllers and monitors in simulated time, with a network and a store that a test can break.
// Node 1 is the first controller. Sessions never expire by themselves.
type cluster struct {
	t     *testing.T
	store *memstore.Store
	wg    sync.WaitGroup
	// loaded is the last result of image, which serves until the store changes.
	loaded atomic.Pointer[metadata.Image]

	mu      sync.Mutex
	nodes   map[int32]*testNode
	timeout time.Duration
	// cuts holds the pairs of which the first cannot connect to the second.
	cuts map[[2]int32]bool
}

type testNode struct {
	c     *controller.Controller
	m     *Monitor
	calls *rpc.Router
	// The rest is guarded by cluster.mu.
	old, writesHang, readsHang, watchHangs bool
	writeTakes                             time.Duration // the latency of the store
	diskStalled                            bool
	silentLeaders                          []int32
	committed                              int64
	recordsWait                            bool
	conduct                                Conduct
	reopened, sent                         int
	frozenUntil                            time.Time
	lease                                  metadata.LeaseID
}

func inCluster(t *testing.T, size int32, test func(*testing.T, *cluster)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		for id := range size {
			c.start(id+1, controller.Options{})
		}
		time.Sleep(2*time.Second + offBeat)
		test(t, c)
	})
}

func newCluster(t *testing.T) *cluster {
	c := &cluster{t: t, store: memstore.New(), nodes: map[int32]*testNode{}, timeout: time.Second, cuts: map[[2]int32]bool{}}
	t.Cleanup(func() { c.store.Close() })
	return c
}

func (c *cluster) start(id int32, o controller.Options) {
	n := &testNode{}
	o.Store, o.NodeID, o.SessionTimeout = brittleStore{c.store, c, n}, id, session
	o.Features, o.Served = map[string]int16{metadata.ElectionFeature: 1}, []metadata.FeatureRange{{Name: metadata.ElectionFeature, Max: 1}}
	var err error
	if n.c, err = controller.New(o); err != nil {
		c.t.Fatal(err)
	}
	n.calls = rpc.New(id, func(ctx context.Context, to int32, message []byte) ([]byte, error) {
		return c.send(ctx, id, to, message)
	})
	n.m = NewMonitor(Options{
		Controller: n.c, NodeID: id, Candidate: !o.BrokerOnly, Calls: n.calls, SessionTimeout: session, Log: zerolog.Nop(),
		Timeout:       func() time.Duration { return c.timeoutAt(n) },
		Stalled:       func() bool { return n.c.WriteStalls(stallLimit) },
		DiskStalled:   func() bool { return locked(c, &n.diskStalled) },
		SilentLeaders: func(time.Duration) []int32 { return locked(c, &n.silentLeaders) },
		Commits:       func() (int64, bool) { return locked(c, &n.committed), locked(c, &n.recordsWait) },
		MinISR:        func(*metadata.Topic) int { return 2 },
		Gone:          func(context.Context, int32) {},
		Changed:       func(now Conduct) { c.set(func() { n.conduct = now }) },
	})
	n.m.Register(n.calls)
	if err := n.c.Start(c.t.Context()); err != nil {
		c.t.Fatal(err)
	}
	c.set(func() { c.nodes[id] = n })
	c.wg.Go(func() { n.m.Run(c.t.Context()) })
	c.t.Cleanup(func() {
		c.wg.Wait()
		n.c.Close()
	})
}

func locked[T any](c *cluster, value *T) T {
	c.mu.Lock()
	defer c.mu.Unlock()
	return *value
}

func (c *cluster) set(change func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	change()
}

// while waits as long as a condition holds.
func (c *cluster) while(ctx context.Context, holds func() bool) error {
	for {
		var blocked bool
		if c.set(func() { blocked = holds() }); !blocked {
			return nil
		}
		if err := backoff.Sleep(ctx, 20*ms); err != nil {
			return err
		}
	}
}

func (c *cluster) send(ctx context.Context, from, to int32, message []byte) ([]byte, error) {
	if err := c.while(ctx, func() bool { return c.cuts[[2]int32{from, to}] }); err != nil {
		return nil, err
	}
	var n *testNode
	c.set(func() {
		if n = c.nodes[to]; c.nodes[from] != nil {
			c.nodes[from].sent++
		}
	})
	switch {
	case n == nil:
		return nil, errors.New("connection refused")
	case locked(c, &n.old):
		return []byte(`{"code":35}`), nil
	}
	return n.calls.Answer(ctx, message), nil
}

// brittleStore is the store as one node reaches it.
type brittleStore struct {
	metadata.Store
	c *cluster
	n *testNode
}

func (s brittleStore) Txn(ctx context.Context, txn metadata.Txn) (metadata.TxnResult, error) {
	if err := s.c.while(ctx, func() bool { return s.n.writesHang }); err != nil {
		return metadata.TxnResult{}, err
	}
	time.Sleep(locked(s.c, &s.n.writeTakes))
	return s.Store.Txn(ctx, txn)
}

func (s brittleStore) Grant(ctx context.Context, ttl time.Duration) (metadata.LeaseID, error) {
	if err := s.c.while(ctx, func() bool { return s.n.writesHang }); err != nil {
		return 0, err
	}
	lease, err := s.Store.Grant(ctx, ttl)
	s.c.set(func() { s.n.lease = lease })
	return lease, err
}

func (s brittleStore) Get(ctx context.Context, prefix string) ([]metadata.KV, int64, error) {
	if err := s.c.while(ctx, func() bool { return s.n.readsHang }); err != nil {
		return nil, 0, err
	}
	return s.Store.Get(ctx, prefix)
}

func (s brittleStore) Watch(ctx context.Context, prefix string, from int64) metadata.Watcher {
	w := &brittleWatch{Watcher: s.Store.Watch(ctx, prefix, from), s: s, ready: make(chan struct{})}
	go func() {
		for {
			select {
			case <-w.Watcher.Ready():
			case <-ctx.Done():
				return
			}
			_ = s.c.while(ctx, func() bool { return s.n.watchHangs })
			select {
			case w.ready <- struct{}{}:
			case <-ctx.Done():
			}
		}
	}()
	return w
}

// brittleWatch hangs until it is reopened at a member that can be read.
type brittleWatch struct {
	metadata.Watcher
	s     brittleStore
	ready chan struct{}
}

func (w *brittleWatch) Ready() <-chan struct{} { return w.ready }

func (w *brittleWatch) Take() ([]metadata.Event, error) {
	w.s.c.mu.Lock() // until the end, or events from after a cut could get through
	defer w.s.c.mu.Unlock()
	if w.s.n.watchHangs {
		return nil, nil
	}
	return w.Watcher.Take()
}

func (w *brittleWatch) Reopen() {
	w.s.c.set(func() {
		w.s.n.reopened++
		w.s.n.watchHangs = w.s.n.readsHang
	})
}

// cut breaks the links between a node and others, or all others, in both directions.
func (c *cluster) cut(id int32, others ...int32) {
	c.set(func() {
		for other := range c.nodes {
			if len(others) == 0 || slices.Contains(others, other) {
				c.cuts[[2]int32{id, other}], c.cuts[[2]int32{other, id}] = true, true
			}
		}
	})
}

func (c *cluster) cutFromStore(id int32) {
	c.set(func() { n := c.nodes[id]; n.writesHang, n.readsHang, n.watchHangs = true, true, true })
}

func (c *cluster) expireSession(id int32) {
	if !c.store.ExpireLease(locked(c, &c.nodes[id].lease)) {
		c.t.Fatalf("node %d has no session", id)
	}
}

// freeze stops the beats of a node and its responses to heartbeats.
func (c *cluster) freeze(id int32, d time.Duration) {
	c.set(func() { c.nodes[id].frozenUntil = time.Now().Add(d) })
}

// timeoutAt is where a frozen node stands, because each beat and each response begins with it.
func (c *cluster) timeoutAt(n *testNode) time.Duration {
	time.Sleep(time.Until(locked(c, &n.frozenUntil)))
	return locked(c, &c.timeout)
}

// lose takes a machine off the network.
func (c *cluster) lose(id int32) {
	c.cut(id)
	c.cutFromStore(id)
}

func (c *cluster) heal() {
	c.set(func() {
		clear(c.cuts)
		for _, n := range c.nodes {
			n.writesHang, n.readsHang, n.watchHangs, n.silentLeaders = false, false, false, nil
		}
	})
}

// image is what the store holds.
func (c *cluster) image() *metadata.Image {
	kvs, revision, err := c.store.Get(c.t.Context(), "")
	if err != nil {
		c.t.Fatal(err)
	}
	if img := c.loaded.Load(); img != nil && img.Revision == revision {
		return img
	}
	img, err := metadata.FromKVs(kvs, revision)
	if err != nil {
		c.t.Fatal(err)
	}
	c.loaded.Store(img)
	return img
}

func (c *cluster) fenced(id int32) func() bool {
	return func() bool { return c.image().Broker(id).Fenced }
}

func (c *cluster) degraded(id int32) func() bool {
	return func() bool { return c.image().Broker(id).Marked == metadata.Unreachable }
}

func not(f func() bool) func() bool { return func() bool { return !f() } }

// between fails unless a condition begins to hold within that span from now.
func (c *cluster) between(least, most time.Duration, what string, holds func() bool) {
	c.t.Helper()
	began := time.Now()
	for synctest.Wait(); !holds(); synctest.Wait() {
		if time.Since(began) >= most {
			c.t.Fatalf("%s: not within %v", what, most)
		}
		time.Sleep(50 * ms)
	}
	if took := time.Since(began); took < least {
		c.t.Fatalf("%s: after %v, want at least %v", what, took, least)
	}
}

// never fails if a condition holds at some time of that span.
func (c *cluster) never(span time.Duration, what string, holds func() bool) {
	c.t.Helper()
	for began := time.Now(); time.Since(began) < span; time.Sleep(50 * ms) {
		if synctest.Wait(); holds() {
			c.t.Fatalf("%s after %v", what, time.Since(began))
		}
	}
}

func (c *cluster) anyCutOff(ids ...int32) func() bool {
	return func() bool {
		return slices.ContainsFunc(ids, func(id int32) bool { return c.nodes[id].m.mayBeFailed() })
	}
}

// changed says whether the metadata has changed since it was called.
func (c *cluster) changed() func() bool {
	was := c.image().Revision
	return func() bool { return c.image().Revision != was }
}

func (c *cluster) createTopic(replicas ...int32) {
	c.t.Helper()
	topic := metadata.NewTopic{Name: "t", Partitions: -1, ReplicationFactor: -1, Assignment: []metadata.PartitionAssignment{{Replicas: replicas}}}
	if r := c.nodes[1].c.CreateTopics(c.t.Context(), []metadata.NewTopic{topic}, false); r[0].Err != nil {
		c.t.Fatal(r[0].Err)
	}
}

func (c *cluster) leads(id int32) func() bool {
	return func() bool { return c.image().Topic("t").Partitions[0].Leader == id }
}

package broker

import (
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/gregor-broker/gregor/protocol"
)

// TestRequestsNeedNoLockOfTheServer: produce and fetch requests are served while the locks of the
// server and of the memory budget are held.
func TestRequestsNeedNoLockOfTheServer(t *testing.T) {
	b := startBroker(t, nil)
	id := b.createTopic("t", 1, nil)
	c, buf := b.dial(), make([]byte, 1<<20)
	fetch := fetchRequest(12)
	fetch.MaxBytes = 30_000
	addFetch(fetch, "t", id, 0, 0)
	both := func() {
		c.raw(c.frame(addRecords(produceRequest(9, -1), "t", id, 0, records(protocol.BatchParams{}, 1, 20_000))), buf)
		if got := c.raw(c.frame(fetch), buf); len(got) < 20_000 {
			t.Errorf("a response of %d bytes", len(got))
		}
	}
	both()
	for _, mu := range []*sync.Mutex{&b.s.mu, &b.s.mem.budget} {
		mu.Lock()
		defer mu.Unlock()
	}
	both()
}

func TestConnectionsWaitOnTheirOwnChannels(t *testing.T) {
	b := startBroker(t, nil)
	for range 2 {
		c := b.dial()
		c.raw(c.frame(apiVersionsRequest(0)), make([]byte, 1<<16))
	}
	await(t, func() bool { return b.s.o.Metrics.handled() == 2 })
	seen := map[<-chan struct{}]bool{b.s.ctx.Done(): true, b.s.draining.Done(): true}
	b.eachConn(func(c *conn) { seen[c.ownCtx.Done()], seen[c.ownDraining.Done()] = true, true })
	if len(seen) != 6 {
		t.Errorf("the server and two connections have %d channels", len(seen))
	}
}

func TestCacheServesWithoutThePool(t *testing.T) {
	m := newMemory(defaultRequestMemory)
	c := &m.caches[0]
	b := c.get(cacheLargest)
	m.mu.Lock()
	defer m.mu.Unlock()
	if c.put(b); c.get(cacheLargest) != b {
		t.Error("the buffer was not used again")
	}
}

// TestCachesStayWithinThePoolsLimit: caches and pool together keep no more than a quarter of the
// budget, and keep nothing once the buffers are not needed.
func TestCachesStayWithinThePoolsLimit(t *testing.T) {
	const limit, size, each = 4 << 20, 8 << 10, 200
	m := newMemory(limit)
	held := make([][]*buffer, len(m.caches))
	for i := range m.caches {
		for range each {
			held[i] = append(held[i], m.caches[i].get(size))
		}
	}
	if got, want := m.inUse(), int64(len(m.caches)*each*size); got != want {
		t.Errorf("%d bytes in use, want %d", got, want)
	}
	for i := range m.caches {
		for _, b := range held[i] {
			m.caches[i].put(b)
		}
	}
	kept := func() int64 { return m.kept + m.out }
	if m.inUse() != 0 || m.out == 0 || kept() > limit/4 {
		t.Errorf("%d bytes in use, %d kept, %d of them in caches", m.inUse(), kept(), m.out)
	}
	m.trim()
	if m.trim(); kept() != 0 {
		t.Errorf("%d bytes kept", kept())
	}
}

// TestBudgetHoldsUnderContention: claims with and without the lock never exceed the limit together,
// and no waiting request is forgotten.
func TestBudgetHoldsUnderContention(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMemory(1 << 20)
		limit := m.clients.limit
		var held atomic.Int64
		var all sync.WaitGroup
		for i := range int64(8) {
			all.Go(func() {
				n := (i%4 + 1) * limit / 5
				for round := range 2000 {
					var c claim
					if err := m.grow(t.Context(), &c, &m.clients, n); err != nil || held.Add(n) > limit {
						t.Errorf("%d bytes are held: %v", held.Load(), err)
					}
					if round%4 == 0 {
						runtime.Gosched()
					}
					held.Add(-n)
					m.shrink(&c, n)
				}
			})
		}
		all.Wait()
		if used, _, waiting := m.claimed(); used != 0 || waiting != 0 || m.clients.queued.Load() != 0 {
			t.Errorf("%d bytes claimed, %d requests wait", used, waiting)
		}
	})
}

func TestMetricsSumTheStripes(t *testing.T) {
	m := NewMetrics()
	for stripe := range maxStripes {
		m.request(stripe, keyFetch, latencyBounds[1], stripe == 0)
		m.sendfileBytes.add(stripe, 10)
	}
	got := m.api(keyFetch)
	if got.requests != maxStripes || got.buckets[1] != maxStripes || got.failed != 1 || got.nanos != maxStripes*int64(latencyBounds[1]) || m.sendfileBytes.Load() != maxStripes*10 {
		t.Errorf("%+v, %d bytes", got, m.sendfileBytes.Load())
	}
}

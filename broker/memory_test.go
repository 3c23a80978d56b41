package broker

import (
	"context"
	"errors"
	"runtime"
	"testing"
	"testing/synctest"
)

func TestBufferSizes(t *testing.T) {
	for n, want := range map[int]int{0: 4096, 1: 4096, 4096: 4096, 4097: 8192, 1 << 20: 1 << 20, 1<<20 + 1: 2 << 20, 8 << 20: 8 << 20, 8<<20 + 1: 9 << 20} {
		p := newBufferPool(keepBytes)
		b := p.get(n)
		if len(b.b) != want || p.inUse() != int64(want) {
			t.Errorf("%d bytes come as %d, want %d", n, len(b.b), want)
		}
		p.put(b)
		if again := p.get(n); again != b {
			t.Errorf("a buffer of %d was not used again", want)
		}
	}
}

func TestLargeBufferIsUsedAgainUntilItIsCollected(t *testing.T) {
	p := newBufferPool(8 << 20)
	large := p.get(20 << 20)
	p.put(large)
	if b := p.get(9 << 20); b == large {
		t.Error("a request holds more beyond its claim than the pool may keep")
	}
	p.out = 0
	b := p.get(16 << 20)
	if b != large || len(b.b) != 16<<20 || !p.extend(b, 20<<20) || p.extend(b, 21<<20) || p.inUse() != 20<<20 {
		t.Errorf("the spare was used: %v; the buffer has %d bytes, and %d are in use", b == large, len(b.b), p.inUse())
	}
	p.put(b)
	runtime.GC()
	if p.spare.Value() != nil || p.inUse() != 0 {
		t.Errorf("the pool keeps the large buffer, or %d bytes are in use", p.inUse())
	}
}

// TestMemoryWaits: who does not fit waits its turn, first come, first served.
func TestMemoryWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMemory(1 << 20)
		var first claim
		take := func(c *claim, n int64) {
			if err := m.grow(t.Context(), c, &m.clients, n); err != nil {
				t.Error(err)
			}
		}
		take(&first, 512<<10)
		var order []int
		got := make(chan *claim)
		for i := range 3 {
			go func() {
				c := new(claim)
				take(c, m.clients.limit)
				order = append(order, i)
				got <- c
			}()
			synctest.Wait() // so that they come in order
		}
		if len(order) != 0 {
			t.Fatal("nobody waited")
		}
		var node claim
		if err := m.grow(t.Context(), &node, &m.nodes, m.nodes.limit); err != nil {
			t.Error("a node waits for clients", err)
		}
		m.shrink(&node, node.n)
		m.shrink(&first, first.n)
		for range 3 {
			c := <-got
			m.shrink(c, c.n)
		}
		if len(order) != 3 || order[0] != 0 || order[1] != 1 || order[2] != 2 {
			t.Errorf("served in order %v", order)
		}
		if used, _, _ := m.claimed(); used != 0 {
			t.Errorf("%d bytes claimed", used)
		}
	})
}

// TestMemoryRefuses at once what will never fit.
func TestMemoryRefuses(t *testing.T) {
	m := newMemory(1 << 20)
	var c claim
	if err := m.grow(t.Context(), &c, &m.clients, 1<<20+1); !errors.Is(err, errMemory) {
		t.Error(err)
	}
	if err := m.grow(t.Context(), &c, &m.clients, 1<<20); err != nil {
		t.Error(err)
	}
	if err := m.grow(t.Context(), &c, &m.clients, 1); !errors.Is(err, errMemory) {
		t.Error(err)
	}
	if err := m.park(&c); !errors.Is(err, errMemory) || c.n != 1<<20 {
		t.Error(err, c.n)
	}
	m.shrink(&c, 1<<20-10)
	if err := m.park(&c); err != nil || m.clients.used.Load() != 0 || m.parked.used.Load() != 10 {
		t.Error(err, m.clients.used.Load(), m.parked.used.Load())
	}
	m.shrink(&c, 10)
	if used, _, _ := m.claimed(); used != 0 {
		t.Errorf("%d bytes claimed", used)
	}
}

// TestMemoryDoesNotDeadlock: many requests have a part of what they need. One of them
// may exceed the share and makes room for the others.
func TestMemoryDoesNotDeadlock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMemory(1 << 20)
		done := make(chan bool)
		const n = 4
		for range n {
			go func() {
				var c claim
				for c.n < 1<<20 {
					if err := m.grow(t.Context(), &c, &m.clients, 256<<10); err != nil {
						t.Error(err)
						break
					}
					if used, _, _ := m.claimed(); used > 2<<20 {
						t.Errorf("%d bytes are claimed", used)
					}
				}
				m.shrink(&c, c.n)
				done <- true
			}()
		}
		for range n {
			<-done
		}
		if used, _, waiting := m.claimed(); used != 0 || m.clients.overdrawn || waiting != 0 {
			t.Errorf("claimed %d, overdrawn %v, waiting %d", used, m.clients.overdrawn, waiting)
		}
	})
}

// TestMemoryForAFollowerOfMuch: a node may ask for more than the nodes' share when no other
// does, whoever else is served meanwhile.
func TestMemoryForAFollowerOfMuch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMemory(96 << 20)
		const much = 40 << 20
		var small, first, second claim
		take := func(c *claim, n int64) {
			if err := m.grow(t.Context(), c, &m.nodes, n); err != nil {
				t.Error(err)
			}
		}
		take(&small, 1<<20)
		take(&first, much)
		got := make(chan bool)
		go func() {
			take(&second, much)
			got <- true
		}()
		synctest.Wait()
		if second.n != 0 {
			t.Error("two have more than the share")
		}
		m.shrink(&first, much)
		<-got
		m.shrink(&second, much)
		m.shrink(&small, 1<<20)
		if err := m.grow(t.Context(), &first, &m.nodes, 49<<20); !errors.Is(err, errMemory) {
			t.Error(err)
		}
		if m.nodes.used.Load() != 0 || m.nodes.overdrawn {
			t.Errorf("%d bytes claimed", m.nodes.used.Load())
		}
	})
}

// TestMemoryGivesUp: who is told to stop leaves the queue and lets the next try.
func TestMemoryGivesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMemory(1 << 20)
		var held, second claim
		if err := m.grow(t.Context(), &held, &m.clients, m.clients.limit-10); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		gaveUp := make(chan error)
		go func() { gaveUp <- m.grow(ctx, new(claim), &m.clients, m.clients.limit) }()
		synctest.Wait()
		got := make(chan error)
		go func() { got <- m.grow(t.Context(), &second, &m.clients, 10) }()
		synctest.Wait()
		cancel()
		if err := <-gaveUp; !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
		if err := <-got; err != nil {
			t.Error(err)
		}
	})
}

// TestMemoryTrims: what is not needed for a while goes, what is needed stays.
func TestMemoryTrims(t *testing.T) {
	m := newBufferPool(keepBytes)
	var all []*buffer
	for range 10 {
		all = append(all, m.get(1<<20))
	}
	for _, b := range all {
		m.put(b)
	}
	m.trim() // nothing was unused since the begin of time
	a, b := m.get(1<<20), m.get(1<<20)
	m.put(a)
	m.put(b)
	m.trim()
	if n := len(m.free[classOf(1<<20)]); n != 2 || m.kept != 2<<20 {
		t.Errorf("%d buffers and %d bytes kept, want 2", n, m.kept)
	}
	if m.trim() || m.kept != 0 {
		t.Errorf("%d bytes kept, or so few are worth a collection", m.kept)
	}
	// What is too large is not kept at all, and soon worth a collection, once the next such need not be feared.
	large, other := m.get(collectBytes), m.get(collectBytes)
	m.put(large)
	if m.kept != 0 || m.trim() {
		t.Errorf("%d bytes kept of a large buffer, or collected while there are others", m.kept)
	}
	m.put(other)
	if !m.trim() || m.trim() {
		t.Error("large buffers are not collected once")
	}
}

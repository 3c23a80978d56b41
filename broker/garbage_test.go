package broker

import (
	"runtime"
	"sync"
	"testing"
)

// fakeHeap has lasting state, and garbage that stays until a collection.
type fakeHeap struct {
	mu                            sync.Mutex
	limit, lasting, garbage, peak int64
	checks, collections           int
}

func (h *fakeHeap) gate() *garbageGate { return &garbageGate{usage: h.usage, collect: h.collect} }

func (h *fakeHeap) usage() (used, limit int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.checks++
	return h.lasting + h.garbage, h.limit
}

func (h *fakeHeap) collect() {
	for range 100 {
		runtime.Gosched() // other goroutines run during a collection
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.garbage = 0
	h.collections++
}

func (h *fakeHeap) allocate(g *garbageGate, n int64) {
	g.admit(n)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.garbage += n
	h.peak = max(h.peak, h.lasting+h.garbage)
}

func TestLargeRequestsWaitForTheCollector(t *testing.T) {
	const requests = 16
	heap := &fakeHeap{limit: 208 << 20, lasting: 100 << 20}
	gate := heap.gate()
	var all sync.WaitGroup
	for range requests {
		all.Go(func() {
			for range 1000 {
				heap.allocate(gate, workUnit)
			}
		})
	}
	all.Wait()
	if most := heap.limit + heapCheckBytes + requests*workUnit; heap.peak > most {
		t.Errorf("the heap reached %d MiB", heap.peak>>20)
	}
}

func TestNoRequestWaitsBelowTheLimit(t *testing.T) {
	heap := &fakeHeap{limit: 208 << 20}
	gate := heap.gate()
	for range 100 << 20 / workUnit {
		heap.allocate(gate, workUnit)
	}
	if heap.collections > 0 || heap.checks > 100 {
		t.Errorf("%d collections and %d checks for 100 MiB", heap.collections, heap.checks)
	}
}

func TestStateAboveTheLimitCausesFewCollections(t *testing.T) {
	heap := &fakeHeap{limit: 1 << 30, lasting: 2 << 30}
	gate := heap.gate()
	for range 1024 {
		heap.allocate(gate, 1<<20)
	}
	if heap.collections > uncheckedPart {
		t.Errorf("%d collections for 1 GiB", heap.collections)
	}
}

func TestRuntimeUsageCountsTheHeap(t *testing.T) {
	held := make([]byte, 64<<20)
	if used, limit := runtimeUsage(); used < int64(len(held)) || limit <= 0 {
		t.Errorf("%d bytes used of %d", used, limit)
	}
	runtime.KeepAlive(held)
}

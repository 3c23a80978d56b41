package broker

import (
	"runtime"
	"runtime/metrics"
	"sync"
	"sync/atomic"
)

// The budget counts a request's memory only until the request ends, but the process holds that memory until the next garbage collection.
// Go lets goroutines allocate during a collection, also beyond its memory limit. Where many threads share few CPUs, a collection takes
// long enough for large requests to exceed the container's limit. Large requests therefore wait for the collector when it has fallen behind.

const (
	// heapCheckBytes is how much requests allocate between two readings of the runtime's statistics.
	heapCheckBytes = 1 << 20
	// After a collection, requests may allocate this part of the limit without a check. Otherwise a broker whose lasting state exceeds the
	// limit would collect for every large request.
	uncheckedPart = 16
)

// garbageGate holds back large allocations while the process is above Go's memory limit.
type garbageGate struct {
	usage   func() (used, limit int64)
	collect func()

	// unchecked counts the bytes since the last check. It stays above heapCheckBytes during a collection, so other requests wait for mu.
	unchecked atomic.Int64
	mu        sync.Mutex
}

func newGarbageGate() *garbageGate { return &garbageGate{usage: runtimeUsage, collect: runtime.GC} }

// admit returns when the caller may allocate n bytes.
func (g *garbageGate) admit(n int64) {
	if g.unchecked.Add(n) < heapCheckBytes {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.unchecked.Load() < heapCheckBytes {
		return // another request has checked meanwhile
	}
	used, limit := g.usage()
	if used+n <= limit {
		g.unchecked.Store(0)
		return
	}
	g.collect()
	g.unchecked.Store(-limit / uncheckedPart)
}

// runtimeUsage returns the memory that Go's runtime uses, including garbage, and the runtime's limit.
func runtimeUsage() (used, limit int64) {
	samples := [...]metrics.Sample{
		{Name: "/memory/classes/total:bytes"},
		{Name: "/memory/classes/heap/released:bytes"},
		{Name: "/memory/classes/heap/free:bytes"},
		{Name: "/gc/gomemlimit:bytes"},
	}
	metrics.Read(samples[:])
	value := func(i int) int64 { return int64(samples[i].Value.Uint64()) }
	total, released, free, limit := value(0), value(1), value(2), value(3)
	return total - released - free, limit
}

package testutil

import "runtime"

// LiveBytes is the size of the reachable heap. A test that calls it must not run in parallel with others.
func LiveBytes() int {
	var stats runtime.MemStats
	runtime.GC()
	runtime.GC() // pools are emptied in two steps
	runtime.ReadMemStats(&stats)
	return int(stats.HeapAlloc)
}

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

// AllocatedBytes returns how much the whole process allocates while fn runs.
func AllocatedBytes(fn func()) int64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	fn()
	runtime.ReadMemStats(&after)
	return int64(after.TotalAlloc - before.TotalAlloc)
}

// Package overlap runs calls that wait for a disk, a bucket or a broker at the same time, so that the caller waits
// about once instead of once for each call.
package overlap

import (
	"fmt"
	"runtime/debug"
	"sync"
	"sync/atomic"
)

// Most is how many calls run at a time. Each call takes a thread while it waits for the disk.
const Most = 32

// Each calls f for each item, for up to Most items at a time, and returns when all calls have
// returned. A single item needs no goroutine. If a call panics, Each panics on the caller's
// goroutine, where the caller's recovery applies.
func Each[T any](items []T, f func(T)) {
	if len(items) == 1 {
		f(items[0])
		return
	}
	var (
		workers  sync.WaitGroup
		next     atomic.Int64
		panicked atomic.Pointer[string]
	)
	for range min(len(items), Most) {
		workers.Go(func() {
			defer func() {
				if v := recover(); v != nil {
					text := fmt.Sprintf("%v\n%s", v, debug.Stack())
					panicked.CompareAndSwap(nil, &text)
				}
			}()
			for i := next.Add(1) - 1; i < int64(len(items)); i = next.Add(1) - 1 {
				f(items[i])
			}
		})
	}
	workers.Wait()
	if text := panicked.Load(); text != nil {
		panic(*text)
	}
}

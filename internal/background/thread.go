package background

import (
	"sync/atomic"
	"time"
)

// threadYield offers the CPU of bulk work to other threads. The kernel may queue the thread of a request behind that work,
// even beside an idle CPU, and then leaves the thread there for a time slice of 3 to 4 ms.
type threadYield struct {
	// notBefore is a duration since processStart, or 0 before the first offer.
	notBefore atomic.Int64
}

var processStart = time.Now()

// offer calls yield if that is due. On a busy machine each call gives away a whole time slice, so the work then runs busyShare
// times as long as it has waited.
func (t *threadYield) offer(yield func()) {
	began := time.Since(processStart)
	if at := t.notBefore.Load(); at != 0 && began < time.Duration(at) {
		return
	}
	yield()
	ended := time.Since(processStart)
	t.notBefore.Store(int64(ended + max(pollEvery, min(busyShare*(ended-began), longestSlice))))
}

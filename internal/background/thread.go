package background

import "time"

// threadYield offers the CPU of one goroutine's work to other threads. The kernel may queue the thread of a request behind that work,
// even beside an idle CPU, and then leaves the thread there for a time slice of 3 to 4 ms.
type threadYield struct{ notBefore time.Time }

// offer calls yield if that is due. On a busy machine each call gives away a whole time slice, so the work then runs busyShare
// times as long as it has waited.
func (t *threadYield) offer(yield func()) {
	began := time.Now()
	if began.Before(t.notBefore) {
		return
	}
	yield()
	ended := time.Now()
	t.notBefore = ended.Add(max(pollEvery, min(busyShare*ended.Sub(began), longestSlice)))
}

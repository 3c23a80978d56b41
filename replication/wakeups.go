package replication

import "slices"

// mostWakeups bounds the search for a watcher that is listed already. Further watchers are woken at once.
const mostWakeups = 16

// Wakeups collects the fetches for which one request has news in several partitions. A fetch that the first partition woke would
// leave without the others, and these would need a second round trip. If the request hangs before Flush, the fetches still wake for
// other news and at their deadlines. The zero value is ready for use by one goroutine.
type Wakeups struct{ watchers []*Watcher }

// putOff reports whether Flush will wake w. A nil Wakeups puts nothing off.
func (u *Wakeups) putOff(w *Watcher) bool {
	if u == nil {
		return false
	}
	if slices.Contains(u.watchers, w) {
		return true
	}
	if len(u.watchers) == mostWakeups {
		return false
	}
	u.watchers = append(u.watchers, w)
	return true
}

// Flush wakes the fetches. Call it before the request waits for anything.
func (u *Wakeups) Flush() {
	for _, w := range u.watchers {
		w.mu.Lock()
		w.unlockAndWake(nil)
	}
	clear(u.watchers)
	u.watchers = u.watchers[:0]
}

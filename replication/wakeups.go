package replication

import (
	"slices"

	"github.com/gregor-broker/gregor/storage"
)

// mostWakeups bounds the search for a watcher that is listed already. Further watchers are woken at once.
const mostWakeups = 16

// Wakeups collects the fetches for which one request has news in several partitions. A fetch that the first partition woke would
// leave without the others, and these would need a second round trip. If the request hangs before Flush, the fetches still wake for
// other news and at their deadlines. The same holds for the syncs, which share one write to the journal if they begin together.
// The zero value is ready for use by one goroutine.
type Wakeups struct {
	// OnlySyncs wakes the fetches at once. That suits a request whose appends take longer than a fetch's round trip.
	OnlySyncs bool

	watchers []*Watcher
	// unsynced is a log whose directory has requested syncs, or nil.
	unsynced *storage.Log
}

// startSyncs begins the requested syncs of a log's directory later, or at once for a nil Wakeups.
func (u *Wakeups) startSyncs(log *storage.Log) {
	if u == nil {
		log.StartSyncs()
		return
	}
	u.beforeWriteTo(log) // the log may have moved to another directory since that call
	u.unsynced = log
}

// beforeWriteTo starts the syncs of another log directory, because the write may hang.
func (u *Wakeups) beforeWriteTo(log *storage.Log) {
	if u != nil && u.unsynced != nil && (log == nil || log.Dir() != u.unsynced.Dir()) {
		u.flushSyncs()
	}
}

func (u *Wakeups) flushSyncs() {
	if u.unsynced != nil {
		u.unsynced.StartSyncs()
		u.unsynced = nil
	}
}

// putOff reports whether Flush will wake w. A nil Wakeups puts nothing off.
func (u *Wakeups) putOff(w *Watcher) bool {
	if u == nil || u.OnlySyncs {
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

// Flush wakes the fetches and starts the syncs. Call it before the request waits for anything.
func (u *Wakeups) Flush() {
	u.flushSyncs()
	for _, w := range u.watchers {
		w.mu.Lock()
		w.unlockAndWake(nil)
	}
	clear(u.watchers)
	u.watchers = u.watchers[:0]
}

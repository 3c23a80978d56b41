package broker

import "time"

const (
	leastWindow = 512 << 10
	mostWindow  = 16 << 20
	// bucketWindow replaces the window while a request waits for a bucket. It fills one response to a follower.
	bucketWindow = 32 << 20
	// longestCommit is in multiples of the quickest commit. A deferred request waits for the fetch or the fsync that is under way,
	// and then for its own.
	longestCommit = 3
	// quickestLasts is how long a quick commit keeps the window small. The ISR or the network may have changed since.
	quickestLasts = time.Minute
)

// window is how many bytes of deferred requests a connection may have. The window grows only while that adds little to the time of a
// commit. Once bandwidth is the limit, more bytes only queue up, in front of the records of all other producers.
type window struct {
	aboveLeast int
	quickest   time.Duration
	measured   time.Time
}

func (w *window) size() int { return leastWindow + w.aboveLeast }

// adapt learns from a request that ends now, while the queue has queued bytes.
func (w *window) adapt(d deferredRequest, now time.Time, patience time.Duration, queued int) {
	if d.decided {
		return
	}
	took := now.Sub(d.start)
	if took < w.quickest || w.aboveLeast == 0 && now.Sub(w.measured) > quickestLasts {
		w.quickest, w.measured = took, now
	}
	size := w.size() - d.frameBytes/2
	if took < min(longestCommit*w.quickest, patience) {
		size = min(w.size()+d.frameBytes, 2*queued, mostWindow)
	}
	w.aboveLeast = max(size-leastWindow, 0)
}

package broker

import (
	"sync"
	"time"
)

const (
	leastWindow = 512 << 10
	mostWindow  = 16 << 20
	// roundTripsPerCommit is the longest commit that distance explains. A deferred request waits for the follower's fetch that is
	// under way and then for its own fetch, and a large fetch takes two round trips.
	roundTripsPerCommit = 4
	// distanceLasts is how long a follower counts after its last fetch.
	distanceLasts = 10 * time.Second
)

// window is how many bytes of deferred requests a connection may have. The window grows only while distance is the limit. Once the
// bandwidth of replication is the limit, more bytes only queue up, in front of the records of all other producers.
type window struct{ aboveLeast int }

func (w *window) size() int { return leastWindow + w.aboveLeast }

// adapt learns from a request that has ended while the queue had queued bytes. quick says that distance explains the request's time.
func (w *window) adapt(frameBytes, queued int, quick bool) {
	size := w.size() - frameBytes/2
	if quick {
		size = min(w.size()+frameBytes, 2*queued, mostWindow)
	}
	w.aboveLeast = max(size-leastWindow, 0)
}

// distance is the round trip to the farthest follower.
type distance struct {
	mu        sync.Mutex
	roundTrip time.Duration
	noted     time.Time
}

func (d *distance) note(now time.Time, roundTrip time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if roundTrip >= d.roundTrip || now.Sub(d.noted) > distanceLasts {
		d.roundTrip, d.noted = roundTrip, now
	}
}

func (d *distance) longestCommit() time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	return roundTripsPerCommit * d.roundTrip
}

// turnaround measures the round trip on a follower's connection. A follower fetches again as soon as it has a response, so the
// round trip is the shortest pause between a response and the next request.
type turnaround struct {
	shortest time.Duration
	pauses   uint
}

// note takes a pause, and tells d now and then. A single pause may be long for other reasons.
func (t *turnaround) note(d *distance, responded, now time.Time) {
	const tellEvery = 4
	if pause := now.Sub(responded); t.pauses == 0 || pause < t.shortest {
		t.shortest = pause
	}
	if t.pauses++; t.pauses%tellEvery == 0 {
		d.note(now, t.shortest)
	}
}

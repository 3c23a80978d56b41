package broker

import (
	"testing"
	"time"
)

func TestAWindowGrowsOnlyWhileDistanceIsTheLimit(t *testing.T) {
	const frame, ms = 128 << 10, time.Millisecond
	for name, link := range map[string]struct {
		roundTrip, perFrame time.Duration
		want                int
	}{
		"far and wide":    {80 * ms, ms / 8, mostWindow},
		"far":             {16 * ms, ms, 4 << 20},
		"near and narrow": {ms, 4 * ms, leastWindow},
	} {
		var w window
		var d distance
		var near, far turnaround
		now := time.Now()
		d.note(now, time.Second) // a follower that has left
		for i := range 2000 {
			took := 2*link.roundTrip + link.perFrame*time.Duration(w.size()/frame)
			now = now.Add(took)
			near.note(&d, now.Add(-ms/10), now)
			far.note(&d, now.Add(-link.roundTrip-time.Duration(i%7)*link.perFrame), now)
			w.adapt(frame, w.size(), took < d.longestCommit())
		}
		if got := w.size(); got < link.want-frame || got > link.want+frame {
			t.Errorf("%s: the window has %d bytes, want about %d", name, got, link.want)
		}
	}
}

func TestLongQueuesLeaveMemoryToShortOnes(t *testing.T) {
	s := &Server{mem: &memory{deferred: share{limit: 200 * deferredMemory}}}
	for _, want := range []int32{100, shortQueue, shortQueue} {
		p := &pipeline{c: &conn{s: s}}
		for p.Reserve() {
			p.length.Add(1)
		}
		if got := p.length.Load(); got != want {
			t.Errorf("a connection has deferred %d requests, want %d", got, want)
		}
	}
}

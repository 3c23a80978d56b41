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
		"far":             {29 * ms, ms, 4 << 20},
		"near and narrow": {ms, 4 * ms, leastWindow},
		"in trouble":      {time.Second, 0, leastWindow},
	} {
		var w window
		now := time.Now()
		end := func(took time.Duration, decided bool, queued int) {
			w.adapt(deferredRequest{start: now.Add(-took), frameBytes: frame, decided: decided}, now, pipelinePatience, queued)
		}
		end(time.Microsecond, false, frame) // before the network has changed
		now = now.Add(2 * quickestLasts)
		end(link.roundTrip+link.perFrame, false, frame)
		end(time.Microsecond, true, frame)
		for range 500 {
			end(2*link.roundTrip+link.perFrame*time.Duration(w.size()/frame), false, w.size())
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

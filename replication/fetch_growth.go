package replication

import "time"

// longestGrownFetch keeps a grown fetch far from replica.socket.timeout.ms and replica.lag.time.max.ms.
const longestGrownFetch = 500 * time.Millisecond

// fetchGrowth lets a busy partition fetch more than replica.fetch.max.bytes where the round trip is the limit, and not the bandwidth.
// The fetcher's other partitions wait for each response, so a fetch grows only until it takes twice as long as the quickest.
type fetchGrowth struct {
	// last is how long the last fetch took, and 0 if it failed.
	last, quickest time.Duration
}

func (f *fetcher) noteDuration(took time.Duration, err error) {
	if f.cfg.grows {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.growth.note(took, err)
	}
}

func (g *fetchGrowth) note(took time.Duration, err error) {
	switch g.last = took; {
	case err != nil:
		*g = fetchGrowth{}
	case g.quickest == 0 || took < g.quickest:
		g.quickest = took
	}
}

// partitionBytes is how much a partition asks for after a response with lastBytes of its records.
func (g *fetchGrowth) partitionBytes(c *fetchConfig, lastBytes int) int32 {
	if g.last == 0 {
		return c.maxBytes
	}
	fits := float64(lastBytes) * float64(min(2*g.quickest, longestGrownFetch)) / float64(g.last)
	// A response ends with a whole batch, so a size that is rounded down might never grow.
	unit := int64(c.maxBytes)
	return int32(max(unit, min((int64(fits)+unit/2)/unit*unit, int64(c.responseMaxBytes))))
}

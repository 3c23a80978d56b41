package kafkanames

import (
	"slices"
	"sync"
	"time"

	"github.com/gregor-broker/gregor/internal/histogram"
)

// quantiles are those of Kafka's histograms, by their labels.
var quantiles = map[string]float64{"0.50": 0.5, "0.75": 0.75, "0.95": 0.95, "0.98": 0.98, "0.99": 0.99, "0.999": 0.999}

// latency keeps older counts of the histograms, so that percentiles are those of recent requests.
type latency struct {
	mu sync.Mutex
	// from is where the window begins, next where the following one will.
	from, next map[string][]int64
	nextAt     time.Time
}

// requestTimes tells percentiles of the time from request to response.
func (c *Collector) requestTimes(out *series) {
	l := &c.latency
	l.mu.Lock()
	defer l.mu.Unlock()
	bounds, counts := c.s.Latencies()
	if now := c.s.Now(); now.Sub(l.nextAt) >= loadWindow {
		l.from, l.next, l.nextAt = l.next, counts, now
	}
	for api, total := range counts {
		// Dashboards take their choice of percentiles from the series, so an idle broker has some.
		if slices.Max(total) == 0 && api != "Produce" && api != "Fetch" && api != "Metadata" {
			continue
		}
		recent := histogram.Durations{Bounds: bounds, Counts: total}.Since(histogram.Durations{Counts: l.from[api]})
		for label, q := range quantiles {
			out.gauge("kafka_network_requestmetrics_totaltimems", "Milliseconds from request to response in the last minute or so, estimated from a histogram.",
				recent.Quantile(q).Seconds()*1000, []string{"request", "quantile"}, api, label)
		}
	}
}

package stats

import (
	"math"
	"slices"
	"time"
)

// Paces is one repetition: how long each acknowledgement took, in order, and
// the broker's CPU time for each, in microseconds.
type Paces struct {
	Took        []time.Duration
	CPU, Stolen float64
}

// Latencies are the quantiles of each second: a machine that stands still for
// some milliseconds now and then, whoever's fault it is, spoils the tail of one
// second, and not the median. all has the tail of everything.
type Latencies struct {
	P50, P99, P999, CPU []float64
	All                 []time.Duration
	MostStolen          float64
}

func (l *Latencies) Add(q Paces, rate int) {
	l.CPU, l.MostStolen = append(l.CPU, q.CPU), max(l.MostStolen, q.Stolen)
	l.All = append(l.All, q.Took...)
	for second := range slices.Chunk(q.Took, rate) {
		slices.Sort(second)
		l.P50 = append(l.P50, Quantile(second, 0.5))
		l.P99 = append(l.P99, Quantile(second, 0.99))
		l.P999 = append(l.P999, Quantile(second, 0.999))
	}
}

// Tail is the quantile of all acknowledgements.
func (l *Latencies) Tail(q float64) float64 {
	slices.Sort(l.All)
	return Quantile(l.All, q)
}

// Quantile of sorted durations, in microseconds: what the share q does not
// exceed.
func Quantile(sorted []time.Duration, q float64) float64 {
	if len(sorted) == 0 {
		return 0
	}
	return float64(sorted[max(int(math.Ceil(q*float64(len(sorted))))-1, 0)]) / 1e3
}

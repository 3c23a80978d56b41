// Package histogram estimates the mean and the percentiles of durations that were counted in buckets.
package histogram

import (
	"slices"
	"time"
)

// Durations is a histogram. The zero value is empty.
type Durations struct {
	// Bounds are the upper bounds of the buckets, in ascending order.
	Bounds []time.Duration
	// Counts has one element more than Bounds, for the durations above all bounds.
	Counts []int64
	Sum    time.Duration
}

// Since returns what was counted after an earlier state of the same histogram.
func (d Durations) Since(earlier Durations) Durations {
	recent := Durations{Bounds: d.Bounds, Counts: slices.Clone(d.Counts), Sum: d.Sum - earlier.Sum}
	for i, n := range earlier.Counts {
		recent.Counts[i] -= n
	}
	return recent
}

// Count is the number of durations.
func (d Durations) Count() (count int64) {
	for _, n := range d.Counts {
		count += n
	}
	return count
}

// Mean is 0 for an empty histogram.
func (d Durations) Mean() time.Duration { return d.Sum / time.Duration(max(d.Count(), 1)) }

// Quantile interpolates inside a bucket. For example, q = 0.99 gives the 99th percentile.
func (d Durations) Quantile(q float64) time.Duration {
	rank := q * float64(d.Count())
	var lower time.Duration
	for i, upper := range d.Bounds {
		n := float64(d.Counts[i])
		if rank <= n {
			return lower + time.Duration(float64(upper-lower)*rank/max(n, 1))
		}
		rank, lower = rank-n, upper
	}
	return lower
}

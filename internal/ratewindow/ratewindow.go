// Package ratewindow sums recent values in a ring of samples, as Kafka's quotas and replication throttles do. The caller turns the
// sum into a rate, because the two differ in the time by which they divide.
package ratewindow

import "time"

// Window remembers values for the length of all its samples. It is not safe for concurrent use.
type Window struct {
	samples    []sample
	sampleTime time.Duration
	newest     int
}

// sample begins with its first value. The start is zero before that.
type sample struct {
	start time.Time
	sum   float64
}

// New returns a Window with at least one sample. The arguments are settings such as quota.window.num and quota.window.size.seconds.
func New(samples int, sampleTime time.Duration) Window {
	return Window{samples: make([]sample, max(samples, 1)), sampleTime: sampleTime}
}

// SampleTime is how long one sample collects values.
func (w *Window) SampleTime() time.Duration { return w.sampleTime }

// Length is the time of all samples together.
func (w *Window) Length() time.Duration { return time.Duration(len(w.samples)) * w.sampleTime }

// Record adds a value. A negative value takes an earlier value back.
func (w *Window) Record(now time.Time, value float64) {
	s := &w.samples[w.newest]
	if s.start.IsZero() || now.Sub(s.start) >= w.sampleTime {
		w.newest = (w.newest + 1) % len(w.samples)
		s = &w.samples[w.newest]
		*s = sample{start: now}
	}
	s.sum += value
}

// Sum returns the sum of the samples that are younger than Length, and the age of the oldest of these samples.
func (w *Window) Sum(now time.Time) (sum float64, oldest time.Duration) {
	for _, s := range w.samples {
		if age := now.Sub(s.start); !s.start.IsZero() && age < w.Length() {
			sum += s.sum
			oldest = max(oldest, age)
		}
	}
	return sum, oldest
}

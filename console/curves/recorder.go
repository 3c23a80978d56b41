// Package curves keeps the last half hour of traffic and lag in memory, for the console's graphs.
//
// Each broker records the partitions that it leads and the groups that it coordinates. All brokers
// sample at the same clock ticks, so that a page can add up the brokers' graphs.
package curves

import (
	"slices"
	"sync"
	"time"
)

const (
	// Step is the time between two of the Points of a curve.
	Step   = 10 * time.Second
	Points = 180
	// mostSeries bounds the memory to about 15 MB. A series that is all zero takes none.
	mostSeries = 20_000
	// Unknown is the value of a point that was not measured.
	Unknown = -1
)

// Measure is what a curve shows.
type Measure string

// Lag and LinkLag are in records. The others are recorded as totals and kept as rates for a second.
const (
	RecordsIn Measure = "records-in"
	BytesIn   Measure = "bytes-in"
	BytesOut  Measure = "bytes-out"
	Lag       Measure = "lag"
	// LinkLag is how far the shadows are behind their source. Its topic is empty.
	LinkLag Measure = "link-lag"
)

// Key names a series. Only Lag has a Group.
type Key struct {
	Measure      Measure
	Topic, Group string
}

// Curve has its oldest point first.
type Curve [Points]float32

// Add adds another curve. A sum with an unknown part is unknown.
func (c *Curve) Add(other *Curve) {
	for i := range c {
		if c[i] == Unknown || other[i] == Unknown {
			c[i] = Unknown
		} else {
			c[i] += other[i]
		}
	}
}

// shifted is the curve as it looks some ticks later, with fill where it has no points.
func (c *Curve) shifted(ticks int64, fill float32) (out Curve) {
	for i := range out {
		if out[i] = fill; int64(i)+ticks >= 0 && int64(i)+ticks < Points {
			out[i] = c[int64(i)+ticks]
		}
	}
	return out
}

// Tick numbers the steps since 1970.
func Tick(at time.Time) int64 { return at.Unix() / int64(Step/time.Second) }

// Recorder is ready as it is. All goroutines may use it at once.
type Recorder struct {
	mu   sync.Mutex
	last time.Time
	// gaps is Unknown at the ticks without a sample, and else 0.
	gaps   Curve
	totals map[Key]int64
	series map[Key]*Curve
	// fullUntil is the tick up to which the curves may lack a series that had no room.
	fullUntil int64
}

// Record keeps a sample, and the map with it. Missing keys are 0. The first sample only sets the totals.
func (r *Recorder) Record(now time.Time, sample map[Key]int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	ticks, seconds, before := Tick(now)-Tick(r.last), now.Sub(r.last).Seconds(), r.totals
	r.last, r.totals, r.gaps = now, sample, r.gaps.shifted(ticks, Unknown)
	for key, c := range r.series {
		if *c = c.shifted(ticks, 0); *c == (Curve{}) {
			delete(r.series, key)
		}
	}
	if before == nil || seconds <= 0 {
		return
	}
	r.gaps[Points-1] = 0
	for key, n := range sample {
		switch {
		case key.Measure == Lag, key.Measure == LinkLag:
			r.set(key, float64(n))
		case n < before[key]: // The topic was deleted and created again.
			r.set(key, float64(n)/seconds)
		default:
			r.set(key, float64(n-before[key])/seconds)
		}
	}
}

// RecordTraffic is Record for a sample without lag. Each group keeps the lag that it had.
func (r *Recorder) RecordTraffic(now time.Time, sample map[Key]int64) {
	r.mu.Lock()
	for key, c := range r.series {
		if key.Measure == Lag {
			sample[key] = int64(c[Points-1])
		}
	}
	r.mu.Unlock()
	r.Record(now, sample)
}

func (r *Recorder) set(key Key, value float64) {
	switch {
	case r.series[key] != nil:
		r.series[key][Points-1] = float32(value)
	case value == 0:
	case len(r.series) == mostSeries:
		r.fullUntil = Tick(r.last) + Points
	case r.series == nil:
		r.series = map[Key]*Curve{key: {Points - 1: float32(value)}}
	default:
		r.series[key] = &Curve{Points - 1: float32(value)}
	}
}

// Question asks for the traffic of topics and the lag of groups, in curves that end at a tick.
type Question struct {
	Until          int64
	Topics, Groups []string
	// Sum asks for one series without a topic for each measure of traffic.
	Sum bool `json:"Sum,omitempty"`
}

// Answer is one broker's part of the graph data.
type Answer struct {
	// Gaps is to be added to every curve, also to those that have no series here.
	Gaps   Curve
	Series []Series
	// Full says that series are missing for lack of room.
	Full bool
}

// Series is a curve with its name.
type Series struct {
	Key
	Curve Curve
}

// Answer returns a copy of the requested data.
func (r *Recorder) Answer(q Question) *Answer {
	r.mu.Lock()
	defer r.mu.Unlock()
	ticks := q.Until - Tick(r.last)
	a := &Answer{Gaps: r.gaps.shifted(ticks, Unknown), Full: q.Until < r.fullUntil}
	topics, groups := slices.Sorted(slices.Values(q.Topics)), slices.Sorted(slices.Values(q.Groups))
	index := map[Key]int{}
	for key, c := range r.series {
		_, wanted := slices.BinarySearch(topics, key.Topic)
		if key.Measure == Lag {
			_, wanted = slices.BinarySearch(groups, key.Group)
		} else if q.Sum {
			key.Topic = ""
		}
		if !wanted {
			continue
		}
		if _, known := index[key]; !known {
			index[key] = len(a.Series)
			a.Series = append(a.Series, Series{Key: key})
		}
		a.Series[index[key]].Curve.Add(new(c.shifted(ticks, 0)))
	}
	return a
}

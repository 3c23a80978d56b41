// Package timeleft estimates when a long operation ends.
package timeleft

import (
	"math"
	"time"
)

// Unknown stands for the seconds left if nothing has been done lately.
const Unknown = -1

// window is the longest time over which a Meter measures. It measures over at least half of that time, once the operation is so old.
const window = 5 * time.Minute

// Meter estimates the time left of a long operation by its recent rate. The zero value is ready. A Meter is not safe for concurrent use.
type Meter struct {
	// The rate is measured from first to last. next replaces first when it is half a window old.
	first, next, last reading
}

type reading struct {
	at   time.Time
	done int64
}

// Note says how much of the operation is done, in any unit. A count that goes back begins a new measurement.
func (m *Meter) Note(now time.Time, done int64) {
	m.add(reading{now, done}, done < m.last.done)
}

// NoteLeft replaces Note for a backlog that may grow too. The rate is then that at which the backlog shrinks. A backlog that exceeds
// its size at the start of the measurement begins a new measurement.
func (m *Meter) NoteLeft(now time.Time, left int64) {
	m.add(reading{now, -left}, -left < m.first.done)
}

func (m *Meter) add(newest reading, restarts bool) {
	switch {
	case m.last.at.IsZero() || restarts:
		m.first, m.next = newest, newest
	case newest.at.Sub(m.next.at) >= window/2:
		m.first, m.next = m.next, newest
	}
	m.last = newest
}

// SecondsFor returns how long so many more units take, or Unknown.
func (m *Meter) SecondsFor(left int64) int64 {
	done, took := m.last.done-m.first.done, m.last.at.Sub(m.first.at)
	if done <= 0 || took <= 0 {
		return Unknown
	}
	seconds := math.Ceil(took.Seconds() * float64(max(left, 0)) / float64(done))
	return int64(min(seconds, math.MaxInt32))
}

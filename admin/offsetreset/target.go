package offsetreset

import (
	"math"
	"time"
)

// None stands for an offset that is known not to exist.
const None = -1

// Kind says how a Target finds its offset.
type Kind int

const (
	Earliest Kind = iota
	Latest
	// Offset is the offset N.
	Offset
	// BeforeEnd is N offsets before the end.
	BeforeEnd
	// Shift is N offsets after the committed offset.
	Shift
	// Time is the first record at or after At, or else the end.
	Time
	// Current is the committed offset, even if it is outside the log, or else the end.
	Current
)

// Target is a position in a log.
type Target struct {
	Kind Kind
	N    int64
	At   time.Time
}

// Timestamp is At for ListOffsets, in which negative timestamps have other meanings.
func (t Target) Timestamp() int64 { return max(t.At.UnixMilli(), 0) }

// Log has the offsets of one partition. AtTime and Committed may be None. The last Waiting offsets are not due yet, so only an
// offset or a shift leads beyond the first of them.
type Log struct{ Start, End, AtTime, Committed, Waiting int64 }

// In returns the offset that the target names, and the offset to use. They differ if the former is outside the log, or is None.
func (t Target) In(log Log) (wanted, offset int64) {
	due := log.End - log.Waiting
	//exhaustive:enforce
	switch t.Kind {
	case Earliest:
		wanted = log.Start
	case Latest:
		wanted = due
	case Offset:
		wanted = t.N
	case BeforeEnd:
		wanted = due - t.N
	case Shift:
		wanted = log.Committed + min(t.N, math.MaxInt64-log.Committed)
	case Time:
		if wanted = min(log.AtTime, due); wanted < 0 {
			return None, due
		}
	case Current:
		if log.Committed < 0 {
			return None, due
		}
		return log.Committed, log.Committed
	}
	return wanted, min(max(wanted, log.Start), log.End)
}

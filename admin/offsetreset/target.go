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

// Log has the offsets of one partition. AtTime and Committed may be None.
type Log struct{ Start, End, AtTime, Committed int64 }

// In returns the offset that the target names, and the offset to use. They differ if the former is outside the log, or is None.
func (t Target) In(log Log) (wanted, offset int64) {
	//exhaustive:enforce
	switch t.Kind {
	case Earliest:
		wanted = log.Start
	case Latest:
		wanted = log.End
	case Offset:
		wanted = t.N
	case BeforeEnd:
		wanted = log.End - t.N
	case Shift:
		wanted = log.Committed + min(t.N, math.MaxInt64-log.Committed)
	case Time:
		if wanted = log.AtTime; wanted < 0 {
			return None, log.End
		}
	case Current:
		if log.Committed < 0 {
			return None, log.End
		}
		return log.Committed, log.Committed
	}
	return wanted, min(max(wanted, log.Start), log.End)
}

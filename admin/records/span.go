package records

import (
	"fmt"

	"github.com/gregor-broker/gregor/internal/text"
)

// Span is from where to where a partition has records.
type Span struct {
	Start, End int64
	// Waiting is the number of offsets before End that wait for their delay.
	Waiting int64
}

// SpanOf takes what a leader has said in two responses, between which records may have been deleted.
func SpanOf(start, end, waiting int64) Span {
	return Span{Start: start, End: max(start, end), Waiting: max(start, end) - max(start, end-waiting)}
}

// Due is where the partition ends for consumers.
func (s Span) Due() int64 { return s.End - s.Waiting }

// Count is how many records there are at most: compaction leaves gaps. It includes the waiting records, so a partition that has only
// those is not empty.
func (s Span) Count() int64 { return s.End - s.Start }

// Last is the offset of the last record, if there is one.
func (s Span) Last() int64 { return s.End - 1 }

// WaitingIn counts the waiting offsets in [from, to).
func (s Span) WaitingIn(from, to int64) int64 { return max(0, min(to, s.End)-max(from, s.Due())) }

// CheckPurge fails if a deletion of the records before an offset would take waiting records along. No lag shows that their consumers
// have still to read them.
func (s Span) CheckPurge(partition fmt.Stringer, before int64) error {
	if waiting := s.WaitingIn(s.Start, before); waiting > 0 {
		return fmt.Errorf("%s has %s that no consumer could read yet, because of delivery.delay.ms", partition, text.Count(waiting, "record"))
	}
	return nil
}

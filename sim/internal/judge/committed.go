package judge

import (
	"fmt"
	"slices"
	"sort"
)

// Span is a range of offsets that one leader has written, from First up to but without End.
type Span struct {
	First, End int64
	Epoch      int32
}

// Stored is what a replica's files hold, or the part of that around some offset.
type Stored struct {
	// Batches ascend. Compaction and retention leave some out.
	Batches []Span
	// End is the log end offset, which an empty log has too.
	End int64
}

// Committed is what the replicas of a partition have ever had below a high watermark. An offset and a leader epoch identify a
// record, so this covers markers and the coordinators' records as well.
type Committed struct {
	// End is the highest high watermark.
	End int64
	// Start is the highest log start offset of a leader. A replica may hold anything below it.
	Start int64
	spans []Span
}

// Extend notes a high watermark of a replica that agrees with all that was committed before.
func (c *Committed) Extend(replica Stored, highWatermark int64) {
	for _, b := range replica.Batches[sort.Search(len(replica.Batches), func(i int) bool { return replica.Batches[i].End > c.End }):] {
		b.First, b.End = max(b.First, c.End), min(b.End, highWatermark)
		switch last := len(c.spans) - 1; {
		case b.First >= b.End:
			continue
		case last >= 0 && c.spans[last].Epoch == b.Epoch:
			c.spans[last].End = b.End
		default:
			c.spans = append(c.spans, b)
		}
		c.End = b.End
	}
	c.End = max(c.End, highWatermark)
}

// Agreed is the offset up to which a replica holds what was committed, at most limit. Two logs that have a batch in common are
// the same below it, so Agreed looks no further back than to the last such batch.
func (c *Committed) Agreed(replica Stored, limit int64) int64 {
	agreed := min(limit, c.End, replica.End)
	for _, b := range slices.Backward(replica.Batches) {
		if b.First >= agreed {
			continue
		}
		i := sort.Search(len(c.spans), func(i int) bool { return c.spans[i].End > b.First })
		if b.End <= c.Start || i == len(c.spans) || c.spans[i].First > b.First || c.spans[i].Epoch == b.Epoch {
			break
		}
		agreed = b.First
	}
	return agreed
}

// AgreedBelowStart is Agreed for a new leader that has lost records. Such a leader serves its batches below Start again, so they count too.
func (c *Committed) AgreedBelowStart(replica Stored, limit int64) int64 {
	whole := *c
	whole.Start = 0
	return whole.Agreed(replica, limit)
}

// EpochsBegin wants a replica to show where each leader epoch began, also after compaction. As leader the replica tells others to
// truncate there. Epoch 0 ends no other epoch.
func (c *Committed) EpochsBegin(replica Stored, logStart int64) error {
	for _, s := range c.spans {
		begins := func(b Span) bool { return b.Epoch == s.Epoch && b.First <= s.First }
		if s.Epoch > 0 && s.First >= logStart && !slices.ContainsFunc(replica.Batches, begins) {
			return fmt.Errorf("C2: the first batch of leader epoch %d, at offset %d, is gone", s.Epoch, s.First)
		}
	}
	return nil
}

// Lose notes a permitted loss of all records from an offset on.
func (c *Committed) Lose(from int64) {
	c.spans = slices.DeleteFunc(c.spans, func(s Span) bool { return s.First >= from })
	if last := len(c.spans) - 1; last >= 0 {
		c.spans[last].End = min(c.spans[last].End, from)
	}
	c.End, c.Start = min(c.End, from), min(c.Start, from)
}

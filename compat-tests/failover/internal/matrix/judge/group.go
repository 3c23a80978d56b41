package judge

import (
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/gregor-broker/gregor/compat-tests/failover/internal/score"
)

// Topic describes what consumers are to read. Its offsets have no gaps, and each value is the time of the write in Unix nanoseconds.
type Topic struct {
	// Partitions exist from the start, and Added follow later.
	Partitions, Added int
	// Owed is how many records the partition after all these has, of which a group must read each.
	Owed int
	// From is the offset at which consumers are to begin. If it is nil, they may begin anywhere.
	From *int64
	// Recreated is when the topic was created again, or zero. Older records cannot be lost or repeated.
	Recreated time.Time
	// Delay is how long each record has to wait after its write.
	Delay time.Duration
}

// Member is one consumer of a group.
type Member struct {
	Started time.Time
	// Killed is zero for a live member. If a group has three members, the third is the successor of the second.
	Killed time.Time
	// Reads are the member's events of the kind score.Read, in order.
	Reads []score.Event
}

// Period is the time of a condition. From Healed on, the clients have to work again.
type Period struct{ Began, Healed, Now time.Time }

// CountReads sets the cell's figures from the records that the members have read.
//
// A record is lost if no member has read it, but a later record of its partition has arrived. A pause is the time between two new
// records of a partition, or the time that a member which joins waits for its first record.
func (c *Cell) CountReads(t Topic, period Period, members []Member) {
	c.Pause, c.Lost, c.Repeated, c.Unread, c.Early, c.Stuck = 0, 0, 0, 0, 0, false
	var reads []score.Event
	for _, m := range members {
		reads = append(reads, m.Reads...)
		first, last := period.Now, time.Time{}
		if len(m.Reads) > 0 {
			first, last = m.Reads[0].At, m.Reads[len(m.Reads)-1].At
		}
		if !m.Started.Before(period.Began) {
			c.Pause = max(c.Pause, first.Sub(m.Started))
		}
		c.Stuck = c.Stuck || m.Killed.IsZero() && !last.After(period.Healed)
	}
	if len(members) == 3 && !members[1].Killed.IsZero() {
		c.Crash = measureCrash(period, members[0], members[1], members[2])
		c.Stuck = c.Stuck || c.Crash == nil
	}
	slices.SortStableFunc(reads, func(a, b score.Event) int { return a.At.Compare(b.At) })
	c.Skipped = max(0, t.Owed-len(t.follow(t.Partitions+t.Added, period, reads).written))
	for partition := range t.Partitions + t.Added {
		p := t.follow(partition, period, reads)
		c.Lost += p.lost(t.From)
		c.Repeated += p.repeated
		c.Early += p.early
		if partition < t.Partitions {
			c.Pause = max(c.Pause, p.pause, period.Now.Sub(p.advanced))
			c.Stuck = c.Stuck || len(p.written) == 0 || !p.advanced.After(period.Healed)
			// Any record that still waited at the end of the condition has to arrive.
			c.Stuck = c.Stuck || t.Delay > 0 && !p.newest.After(period.Healed)
		} else if len(p.written) == 0 {
			c.Unread++
		}
	}
}

// progress is what a group has read of one partition.
type progress struct {
	// written has the time of the write of each offset that was read.
	written map[int64]time.Time
	// newest is the latest of these times.
	newest          time.Time
	healed          time.Time
	repeated, early int
	// advanced is when the latest new record arrived.
	advanced time.Time
	pause    time.Duration
}

func (t Topic) follow(partition int, period Period, reads []score.Event) progress {
	p := progress{written: map[int64]time.Time{}, healed: period.Healed, advanced: period.Began}
	for _, e := range reads {
		if e.Partition != partition {
			continue
		}
		nanos, _ := strconv.ParseInt(e.Text, 10, 64) // any other value counts as old
		written := time.Unix(0, nanos)
		if t.Delay > 0 && e.At.Before(written.Add(t.Delay).Truncate(time.Millisecond)) { // the probes report milliseconds
			p.early++
		}
		if written.After(p.newest) {
			p.newest = written
		}
		if !written.Before(t.Recreated) {
			if _, again := p.written[e.Number]; again || t.From != nil && e.Number < *t.From {
				p.repeated++
				continue
			}
			p.written[e.Number] = written
		}
		if e.At.After(p.advanced) {
			p.pause, p.advanced = max(p.pause, e.At.Sub(p.advanced)), e.At
		}
	}
	return p
}

// lost counts the gaps up to the first record that was written after the condition. Later records may still be on their way.
func (p progress) lost(from *int64) (lost int) {
	offsets := slices.Sorted(maps.Keys(p.written))
	if from != nil {
		offsets = slices.Insert(offsets, 0, *from-1)
	}
	for i := 1; i < len(offsets) && !p.written[offsets[i-1]].After(p.healed); i++ {
		lost += int(offsets[i] - offsets[i-1] - 1)
	}
	return lost
}

// Package jobs has the list of a share group's unfinished jobs and the changes to them, as gregor group jobs and the console see them.
// Package leaders serves both.
package jobs

import (
	"cmp"
	"fmt"
	"math"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

// Path is the route. GET takes the parameters of a [Selection], and responds with a [List]. POST takes those of a [Change], and responds
// with a [Changed].
const Path = "/groups/jobs"

// Selection names the partitions of a group.
type Selection struct {
	Group string
	// Topic is empty for all topics, and Partition nil for all partitions.
	Topic     string
	Partition *int32
}

// Parameters are the selection in a URL or a form.
func (s Selection) Parameters() url.Values {
	values := url.Values{"group": {s.Group}, "topic": {s.Topic}}
	if s.Partition != nil {
		values.Set("partition", fmt.Sprint(*s.Partition))
	}
	return values
}

// FromParameters reads what Parameters of a Selection or a Change has written.
func FromParameters(values url.Values) (Change, error) {
	c := Change{Selection{Group: values.Get("group"), Topic: values.Get("topic")}, Action(values.Get("action")), values.Get("offsets")}
	if values.Has("partition") {
		n, err := strconv.ParseInt(values.Get("partition"), 10, 32)
		if err != nil {
			return c, fmt.Errorf("%w: the partition is no number", kerr.InvalidRequest)
		}
		c.Partition = new(int32(n))
	}
	return c, nil
}

// State is what unfinished jobs wait for.
type State string

// The states.
const (
	// Ready jobs go to the next worker that asks.
	Ready State = "ready"
	// Running jobs are locked for a member.
	Running State = "running"
	// Waiting jobs wait for the end of their backoff.
	Waiting State = "waiting"
	// Parked jobs have failed so often that they go only to a worker which has nothing else to do.
	Parked State = "parked"
	// DeadLetter jobs wait to be written to the dead-letter queue.
	DeadLetter State = "dead-letter"
)

// Range is some neighboring jobs that are alike.
type Range struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Offsets
	State      State  `json:"state"`
	Deliveries int16  `json:"deliveries"`
	Member     string `json:"member,omitempty"`
	// Next is when the lock or the backoff ends.
	Next time.Time `json:"next,omitzero"`
}

// Waits says whether Retry of All has an effect.
func (r Range) Waits() bool { return r.State == Waiting || r.State == Parked }

// CanRetry says whether Retry of the range's offsets has an effect.
func (r Range) CanRetry() bool { return r.Waits() || r.State == Running }

// CanCancel says whether Cancel has an effect.
func (r Range) CanCancel() bool { return r.State != DeadLetter }

// List has the unfinished jobs in the order of their topics, partitions and offsets.
type List struct {
	Ranges []Range `json:"jobs"`
	// Omitted counts the jobs for which the list had no room. The list of a single partition has all.
	Omitted int64 `json:"omitted,omitempty"`
	// Unknown has a sentence for each partition whose leader has not responded.
	Unknown []string `json:"unknown,omitempty"`
}

// Action is what an operator does with jobs.
type Action string

// The actions.
const (
	// Retry ends the wait of jobs. With offsets instead of All, it also takes running jobs from their members.
	Retry Action = "retry"
	// Cancel rejects jobs as a worker would, so they go to the dead-letter queue if there is one.
	Cancel Action = "cancel"
)

// All stands for the offsets of all jobs. Only Retry takes it.
const All = "all"

// Change is an action on some jobs.
type Change struct {
	Selection
	Action Action
	// Offsets is All, or a list such as "17,20-22" for a selection of one partition.
	Offsets string
}

// Parameters are the change in a URL or a form.
func (c Change) Parameters() url.Values {
	values := c.Selection.Parameters()
	values.Set("action", string(c.Action))
	values.Set("offsets", c.Offsets)
	return values
}

// Changed counts the jobs on which a change has had an effect.
type Changed struct {
	Jobs int64 `json:"jobs"`
}

// Offsets is a range that includes its last offset.
type Offsets struct {
	First int64 `json:"first"`
	Last  int64 `json:"last"`
}

// Text is the range as a Change takes it.
func (o Offsets) Text() string {
	if o.First == o.Last {
		return strconv.FormatInt(o.First, 10)
	}
	return fmt.Sprint(o.First, "-", o.Last)
}

// mostRanges bounds the work of a change.
const mostRanges = 1000

// Ranges checks the change, and returns its offsets in order, each once.
func (c Change) Ranges() (ranges []Offsets, _ error) {
	switch {
	case c.Action != Retry && c.Action != Cancel:
		return nil, fmt.Errorf("the action is %.20q, and not retry or cancel", c.Action)
	case c.Offsets == All && c.Action == Retry:
		return []Offsets{{0, math.MaxInt64}}, nil
	case strings.Count(c.Offsets, ",") >= mostRanges:
		return nil, fmt.Errorf("name at most %d offsets or ranges", mostRanges)
	}
	for item := range strings.SplitSeq(c.Offsets, ",") {
		from, to, isRange := strings.Cut(strings.TrimSpace(item), "-")
		if !isRange {
			to = from
		}
		first, firstErr := strconv.ParseUint(from, 10, 63)
		last, lastErr := strconv.ParseUint(to, 10, 63)
		if firstErr != nil || lastErr != nil || first > last {
			return nil, fmt.Errorf("%.40q is neither an offset nor a range such as 20-22", item)
		}
		ranges = append(ranges, Offsets{int64(first), int64(last)})
	}
	return withoutOverlaps(ranges), nil
}

// withoutOverlaps keeps the leader from visiting a job once for each range, during which the partition delivers nothing.
func withoutOverlaps(ranges []Offsets) (merged []Offsets) {
	slices.SortFunc(ranges, func(a, b Offsets) int { return cmp.Compare(a.First, b.First) })
	for _, r := range ranges {
		if i := len(merged) - 1; i >= 0 && r.First <= merged[i].Last {
			merged[i].Last = max(merged[i].Last, r.Last)
		} else {
			merged = append(merged, r)
		}
	}
	return merged
}

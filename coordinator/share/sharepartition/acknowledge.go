package sharepartition

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

// Verdict is what a member says about a record. The numbers are those of the protocol.
type Verdict int8

// The verdicts.
const (
	// Gap: there is no record at this offset.
	Gap     Verdict = 0
	Accept  Verdict = 1
	Release Verdict = 2
	Reject  Verdict = 3
	// Renew asks for a new lock.
	Renew Verdict = 4
)

// Acknowledgement is a verdict about each record of a range, or one about all.
type Acknowledgement struct {
	First, Last int64
	Verdicts    []int8
}

func (a *Acknowledgement) verdict(offset int64) Verdict {
	if len(a.Verdicts) == 1 {
		return Verdict(a.Verdicts[0])
	}
	return Verdict(a.Verdicts[offset-a.First])
}

// CheckAcknowledgements says whether a member's acknowledgements are well formed: ranges in
// order, with one verdict or as many as records.
func CheckAcknowledgements(acks []Acknowledgement, renew bool) error {
	previous := int64(-1)
	for _, a := range acks {
		n := int64(len(a.Verdicts))
		switch {
		case a.First > a.Last || a.First < 0:
			return fmt.Errorf("%w: the range from %d to %d is none", kerr.InvalidRequest, a.First, a.Last)
		case a.First <= previous:
			return fmt.Errorf("%w: the ranges are not in order", kerr.InvalidRequest)
		case n == 0 || n > 1 && n != a.Last-a.First+1:
			return fmt.Errorf("%w: %d types for %d records", kerr.InvalidRequest, n, a.Last-a.First+1)
		}
		for _, v := range a.Verdicts {
			if v < int8(Gap) || v > int8(Renew) || Verdict(v) == Renew && !renew {
				return fmt.Errorf("%w: acknowledge type %d", kerr.InvalidRequest, v)
			}
		}
		previous = a.Last
	}
	return nil
}

// Acknowledge takes over what a member says about records, all of it or, with an error, nothing.
// It returns the number of the change, which is to be saved before it counts; 0: there is
// nothing to save. The acknowledgements were checked.
func (w *Window) Acknowledge(now time.Time, member string, acks []Acknowledgement, l Limits) (change uint64, err error) {
	for i := range acks {
		if err := w.mayAcknowledge(member, &acks[i], l); err != nil {
			return 0, err
		}
	}
	change = w.changes + 1
	for i := range acks {
		a := &acks[i]
		for first := a.First; first <= a.Last; {
			v, last := a.verdict(first), first
			if len(a.Verdicts) == 1 {
				last = a.Last
			}
			for last < a.Last && a.verdict(last+1) == v {
				last++
			}
			w.each(first, last, func(r *run) {
				if v == Renew {
					r.until = now.Add(l.Lock)
					return
				}
				w.changes = change
				r.change, r.held = change, &lock{r.member, r.until}
				w.leave(r, v, l)
				if r.state == Available && l.Backoff != nil {
					r.until = now.Add(l.Backoff(r.deliveries))
				}
			})
			first = last + 1
		}
	}
	w.join()
	if w.changes != change {
		return 0, nil
	}
	return change, nil
}

// mayAcknowledge tells whether the member has all the records. What lies below the window is
// finished or deleted: that is no error.
func (w *Window) mayAcknowledge(member string, a *Acknowledgement, l Limits) error {
	if a.Last < w.start {
		return nil
	}
	switch {
	case len(w.runs) == 0:
		return fmt.Errorf("%w: no record is acquired", kerr.InvalidRecordState)
	case a.Last >= w.end:
		return fmt.Errorf("%w: records up to %d are known, not %d", kerr.InvalidRequest, w.end-1, a.Last)
	}
	i, _ := w.find(max(a.First, w.start))
	for ; i < len(w.runs) && w.runs[i].first <= a.Last; i++ {
		if r := &w.runs[i]; r.state != Acquired || r.held != nil || r.member != member {
			return fmt.Errorf("%w: the member has not acquired the record at %d", kerr.InvalidRecordState, max(r.first, a.First))
		}
	}
	if !l.Renew {
		for _, v := range a.Verdicts {
			if Verdict(v) == Renew {
				return fmt.Errorf("%w: renewing acquisition locks is not enabled for the group", kerr.InvalidRecordState)
			}
		}
	}
	return nil
}

// leave gives an acquired run the state that follows from a verdict.
func (w *Window) leave(r *run, v Verdict, l Limits) {
	r.member, r.until = "", time.Time{}
	switch v {
	case Accept:
		r.state = Acknowledged
		return
	case Gap:
		r.state = Archived
		return
	case Release:
		if r.deliveries < l.Deliveries {
			r.state = Available
			return
		}
		if !r.exhausted { // an acknowledgement that was undone has reported the run already
			r.exhausted, w.failures.Exhausted = true, append(w.failures.Exhausted, Batch{r.first, r.last})
		}
	case Reject:
		r.rejected = true
	case Renew:
	}
	if r.state = Archived; l.DeadLetters {
		r.state = Archiving
	}
}

// ReleaseMember frees what a member has acquired, as when its connection ends. It tells whether
// there was anything.
func (w *Window) ReleaseMember(member string, l Limits) bool {
	return w.release(l, func(r *run) bool { return r.member == member })
}

// Expire frees the records whose lock or backoff has ended.
func (w *Window) Expire(now time.Time, l Limits) {
	for i := range w.runs {
		if r := &w.runs[i]; r.waits() && !r.until.After(now) {
			r.until = time.Time{}
		}
	}
	w.release(l, func(r *run) bool {
		if r.until.After(now) {
			return false
		}
		r.expired = l.Backoff != nil
		w.failures.Expired = append(w.failures.Expired, Batch{r.first, r.last})
		return true
	})
}

// Failures are the records that members did not manage to process.
type Failures struct {
	// Expired are the records whose lock has expired, and Exhausted those that have used up their deliveries. These count before
	// they are saved, because a write with an unknown outcome may have archived them.
	Expired, Exhausted []Batch
}

// TakeFailures returns those since the last call.
func (w *Window) TakeFailures() (f Failures) {
	f, w.failures = w.failures, Failures{}
	return f
}

func (w *Window) release(l Limits, which func(*run) bool) bool {
	any := false
	for i := range w.runs {
		if r := &w.runs[i]; r.state == Acquired && which(r) {
			if !any {
				any = true
				w.changes++
			}
			r.change = w.changes
			w.leave(r, Release, l)
		}
	}
	w.join()
	return any
}

// Deadline is when the first lock or backoff ends, the zero time if there is none.
func (w *Window) Deadline() time.Time {
	var first time.Time
	for i := range w.runs {
		if r := &w.runs[i]; (r.state == Acquired || r.waits()) && (first.IsZero() || r.until.Before(first)) {
			first = r.until
		}
	}
	return first
}

// Unsaved returns what is to be written to the share coordinator, and the number of the last
// change in it, 0 if there is nothing.
func (w *Window) Unsaved() (ranges []Range, change uint64) {
	for i := range w.runs {
		r := &w.runs[i]
		if r.change == 0 {
			continue
		}
		change = w.changes
		if n := len(ranges); n > 0 && ranges[n-1].Last+1 == r.first && ranges[n-1].State == r.state && ranges[n-1].Deliveries == r.deliveries {
			ranges[n-1].Last = r.last
			continue
		}
		ranges = append(ranges, Range{r.first, r.last, r.state, r.deliveries})
	}
	return ranges, change
}

// Saved tells that all up to a change is written. Now it counts.
func (w *Window) Saved(change uint64) {
	for i := range w.runs {
		if r := &w.runs[i]; r.change != 0 && r.change <= change {
			r.change, r.held = 0, nil
		}
	}
	w.advance()
	w.join()
}

// Failed tells that nothing up to a change could be written. Acknowledgements are undone: the
// records are with their members again, but for locks that ran out meanwhile. What counts
// without being saved stays unsaved.
func (w *Window) Failed(now time.Time, change uint64, l Limits) {
	for i := range w.runs {
		r := &w.runs[i]
		if r.held == nil || r.change > change {
			continue
		}
		r.state, r.member, r.until = Acquired, r.held.member, r.held.until
		r.change, r.held, r.rejected = 0, nil, false
	}
	w.Expire(now, l)
}

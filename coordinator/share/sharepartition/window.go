package sharepartition

import (
	"math"
	"slices"
	"time"
)

// State is that of a record. The numbers are Kafka's, in the log of the share coordinator.
type State int8

// The states. Acquired is never persisted.
const (
	Available    State = 0
	Acquired     State = 1
	Acknowledged State = 2
	// Archiving records wait to be written to a dead-letter topic.
	Archiving State = 3
	Archived  State = 4
)

// final tells that the group has finished with a record.
func (s State) final() bool { return s == Acknowledged || s == Archived }

// Unknown is a start offset that has yet to be chosen.
const Unknown = -1

// Range is a range of records, the last included, that are in one state.
type Range struct {
	First, Last int64
	State       State
	Deliveries  int16
}

// Limits are the group's settings. They may differ from call to call.
type Limits struct {
	// Locks bounds the window: share.partition.max.record.locks.
	Locks int
	// Deliveries is share.delivery.count.limit.
	Deliveries int16
	// Lock is share.record.lock.duration.ms.
	Lock time.Duration
	// Renew tells that locks may be renewed.
	Renew bool
	// DeadLetters tells that the group has a dead-letter topic.
	DeadLetters bool
	// Backoff says how long a record waits that is released after so many deliveries. Without it, a Window behaves like Kafka's.
	Backoff func(deliveries int16) time.Duration
}

// run is a range of records that are alike.
type run struct {
	first, last int64
	state       State
	deliveries  int16
	// batch is the range with which the records were first handed out. What is delivered again
	// and again is handed out in ever smaller parts of it.
	batch span

	// member has acquired the records.
	member string
	// until is the end of the lock of acquired records, or of the backoff of available records.
	until time.Time
	// expired says that a lock of the records has expired. exhausted says that they were reported for using up their deliveries.
	expired, exhausted bool

	// change numbers the change that is not saved yet, 0 if all is.
	change uint64
	// held is set while the change waits to be saved before it counts: what the run goes back
	// to if it cannot be.
	held *lock
	// rejected tells why the run is Archiving: a member said so, or else it was delivered too
	// often. letter is set while it is being written.
	rejected, letter bool
}

type span struct{ first, last int64 }

type lock struct {
	member string
	until  time.Time
}

func (r *run) size() int64 { return r.last - r.first + 1 }

// free tells whether the run can be acquired.
func (r *run) free() bool { return r.state == Available && r.held == nil && r.until.IsZero() }

// waits tells whether the run was released, and its backoff has not ended.
func (r *run) waits() bool { return r.state == Available && !r.until.IsZero() }

// finished tells whether the window may begin behind the run.
func (r *run) finished() bool { return r.state.final() && r.held == nil }

// Window is the state of one share partition.
type Window struct {
	// start is the first offset that is not finished, end the one behind the last known. runs
	// cover all between without a gap.
	start, end int64
	runs       []run
	changes    uint64
	// loadedEnd is the end of the persisted ranges. A persisted range, or the gap before one, may join the batches of many members.
	loadedEnd int64
	failures  Failures
}

// New returns the window as it was persisted. Between the ranges lie records that were acquired
// or never handed out: they are available.
func New(start int64, ranges []Range) *Window {
	w := &Window{start: start, end: start}
	ranges = slices.Clone(ranges)
	slices.SortFunc(ranges, func(a, b Range) int { return int(min(max(a.First-b.First, -1), 1)) })
	for _, r := range ranges {
		if r.First = max(r.First, w.end); r.First > r.Last {
			continue
		}
		w.extend(r.First, Available)
		w.runs = append(w.runs, run{
			first: r.First, last: r.Last, state: r.State, deliveries: r.Deliveries, batch: span{r.First, r.Last},
		})
		w.end = r.Last + 1
	}
	w.loadedEnd = w.end
	w.advance()
	return w
}

// extend makes the window reach up to an offset.
func (w *Window) extend(upTo int64, state State) {
	if upTo > w.end {
		w.runs = append(w.runs, run{first: w.end, last: upTo - 1, state: state, batch: span{w.end, upTo - 1}})
		w.end = upTo
	}
}

// Start is the first offset that the group has not finished with.
func (w *Window) Start() int64 { return w.start }

// Len is the number of offsets in the window, the finished ones in its middle included.
func (w *Window) Len() int64 { return w.end - w.start }

// Runs is how many ranges of records the window keeps apart.
func (w *Window) Runs() int { return len(w.runs) }

// Complete counts the finished records in the window, with those whose end is not saved yet.
func (w *Window) Complete() int32 {
	var n int64
	for i := range w.runs {
		if w.runs[i].state.final() {
			n += w.runs[i].size()
		}
	}
	return int32(n)
}

// Waiting counts the records whose backoff has not ended.
func (w *Window) Waiting() (n int64) {
	for i := range w.runs {
		if w.runs[i].waits() {
			n += w.runs[i].size()
		}
	}
	return n
}

// maxLen keeps the number of finished records far from the limit of the int32 in which it is persisted.
const maxLen = math.MaxInt32 / 2

// capacity is how many more records the window takes. Kafka counts all offsets from the first unfinished record on, so a record that
// waits would stop its partition. With a backoff, finished records therefore count only by their runs, which bounds the memory and
// the persisted state.
func (w *Window) capacity(l Limits) int64 {
	left := int64(l.Locks) - w.Len()
	if l.Backoff == nil {
		return left
	}
	if len(w.runs) >= l.Locks || w.Len() >= maxLen {
		return 0
	}
	return left + int64(w.Complete())
}

// Next returns the offset from which to read records for the next member, and whether the window has capacity for any.
func (w *Window) Next(l Limits) (offset int64, hasCapacity bool) {
	for i := range w.runs {
		if w.runs[i].free() {
			return w.runs[i].first, true
		}
	}
	return w.end, w.capacity(l) > 0
}

// Reach is the last offset that has to be read, from an offset on, to find n free records or to
// fill the window. A response has all batches between its first and its last record, so a read
// passes over no more finished records than Limits.Locks.
func (w *Window) Reach(from int64, n int, l Limits) int64 {
	left, mayPass, lastFree := int64(n), int64(l.Locks), from
	for i, _ := w.find(from); i < len(w.runs); i++ {
		r := &w.runs[i]
		switch size := r.last - max(r.first, from) + 1; {
		case r.free():
			left, lastFree = left-size, r.last
		case r.finished():
			mayPass -= size
		}
		if left <= 0 || mayPass < 0 {
			return lastFree
		}
	}
	return max(w.end, from) + min(left, int64(l.Locks)) - 1
}

// advance moves the start over what is finished.
func (w *Window) advance() {
	n := 0
	for n < len(w.runs) && w.runs[n].finished() && w.runs[n].change == 0 {
		n++
	}
	w.runs = slices.Delete(w.runs, 0, n)
	if len(w.runs) > 0 {
		w.start = w.runs[0].first
	} else {
		w.start = w.end
	}
}

// Truncate tells that the log begins at an offset now. What lay below is gone: nothing that is
// said about it counts.
func (w *Window) Truncate(logStart int64) {
	if logStart <= w.start {
		return
	}
	w.splitAt(logStart)
	n := 0
	for n < len(w.runs) && w.runs[n].last < logStart {
		n++
	}
	w.runs = slices.Delete(w.runs, 0, n)
	w.start, w.end = logStart, max(w.end, logStart)
	w.advance()
}

// splitAt makes a run begin at an offset, if the offset is in the window.
func (w *Window) splitAt(at int64) {
	i, ok := w.find(at)
	if !ok || w.runs[i].first == at {
		return
	}
	left := w.runs[i]
	left.last = at - 1
	w.runs[i].first = at
	w.runs = slices.Insert(w.runs, i, left)
}

// find returns the run that has an offset.
func (w *Window) find(at int64) (int, bool) {
	i, _ := slices.BinarySearchFunc(w.runs, at, func(r run, at int64) int {
		switch {
		case r.last < at:
			return -1
		case r.first > at:
			return 1
		}
		return 0
	})
	return i, i < len(w.runs) && w.runs[i].first <= at && at <= w.runs[i].last
}

// each calls do for the runs of a range, after cutting them at its ends.
func (w *Window) each(first, last int64, do func(*run)) {
	first = max(first, w.start)
	if first > last || first >= w.end {
		return
	}
	w.splitAt(first)
	w.splitAt(last + 1)
	i, _ := w.find(first)
	for ; i < len(w.runs) && w.runs[i].first <= last; i++ {
		do(&w.runs[i])
	}
}

// join makes one run of neighbours that are alike.
func (w *Window) join() {
	out := w.runs[:0]
	for _, r := range w.runs {
		if n := len(out); n > 0 && alike(&out[n-1], &r) {
			out[n-1].last = r.last
			continue
		}
		out = append(out, r)
	}
	clear(w.runs[len(out):])
	w.runs = out
}

func alike(a, b *run) bool {
	if a.state != b.state || a.deliveries != b.deliveries || a.change != b.change {
		return false
	}
	if a.finished() && b.finished() {
		return true // so a finished run may reach beyond its batch
	}
	return a.batch == b.batch && a.member == b.member && a.until.Equal(b.until) &&
		a.expired == b.expired && a.exhausted == b.exhausted && a.rejected == b.rejected && a.letter == b.letter &&
		(a.held == b.held || a.held != nil && b.held != nil && a.held.member == b.held.member && a.held.until.Equal(b.held.until))
}

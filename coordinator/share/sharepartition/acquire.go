package sharepartition

import (
	"time"
)

// Read is what was read from the log for a member.
type Read struct {
	// From is the offset asked for, as [Window.Next] gave it.
	From int64
	// Batches are the record batches that came, as their headers tell, in order.
	Batches []Batch
}

// Batch is the range of one record batch.
type Batch struct{ First, Last int64 }

// Demand is what a member asks for.
type Demand struct {
	Member string
	// Most is how many records it wants. Unless Exact is set, whole batches are handed out, except of a persisted state.
	Most  int
	Exact bool
	// Size is about how many records it wants to acknowledge together.
	Size int
	// HasOthers says that the response has records of another partition already.
	HasOthers bool
}

// Delivery is a range of records that a member has acquired, with how often they have been
// delivered, this time included.
type Delivery struct {
	First, Last int64
	Deliveries  int16
}

// Acquire hands records that were read to a member. What was handed out before comes first.
//
// A record that is delivered again and again may be one that makes its consumers fail. From half
// of the limit on, the batch it came with is handed out in halves, quarters and so on, and the
// last delivery of a record is made alone, so that it takes no others with it.
//
// A lock covers all records of a response, so it expires if they take too long together. Such
// records are delivered singly from then on: single says that the response must have no others.
func (w *Window) Acquire(now time.Time, r Read, d Demand, l Limits) (_ []Delivery, single bool) {
	if len(r.Batches) == 0 || d.Most <= 0 {
		return nil, false
	}
	w.skip(r.From, r.Batches[0].First)
	last := r.Batches[len(r.Batches)-1].Last
	if at, found := w.firstExpired(max(r.From, w.start), last); found {
		if d.HasOthers {
			return nil, false // the partitions that were served come last in the next request
		}
		return []Delivery{w.lock(now, at, at, d.Member, l)}, true
	}
	out, enough := w.again(now, max(r.From, w.start), last, d, l)
	got := 0
	for _, a := range out {
		got += int(a.Last - a.First + 1)
	}
	if !enough && got < d.Most {
		d.Most -= got
		out = append(out, w.first(now, last, r.Batches, d, l)...)
	}
	w.join()
	return out, false
}

// firstExpired finds the first free record of a range that is to be delivered singly.
func (w *Window) firstExpired(first, last int64) (offset int64, found bool) {
	for i, _ := w.find(first); first <= last && i < len(w.runs) && w.runs[i].first <= last; i++ {
		if r := &w.runs[i]; r.free() && r.expired {
			return max(r.first, first), true
		}
	}
	return 0, false
}

// skip archives what compaction has removed from the log.
func (w *Window) skip(from, to int64) {
	w.each(from, to-1, func(r *run) {
		if r.free() {
			r.state = Archived
		}
	})
	if w.start == w.end && to > w.end {
		w.start, w.end = to, to
		return
	}
	if from >= w.end {
		w.extend(to, Archived)
	}
	w.advance()
}

// again hands out records that were handed out before. enough tells that nothing is to come
// with them.
func (w *Window) again(now time.Time, first, last int64, d Demand, l Limits) (out []Delivery, enough bool) {
	got := 0
	slow := slowFrom(l.Deliveries)
	for at := first; at <= last && at < w.end && got < d.Most; {
		i, ok := w.find(at)
		if !ok {
			break
		}
		if !w.runs[i].free() {
			at = w.runs[i].last + 1
			continue
		}
		batch := w.runs[i].batch
		end := min(last, batch.last, w.end-1)
		most, throttled := batch.last-at+1, false
		if n := w.mostOften(at, end); n >= slow {
			if got > 0 {
				return out, true
			}
			throttled = true
			most = max(1, (batch.last-batch.first+1)>>(n-slow+1))
		}
		if d.Exact || at < w.loadedEnd {
			most = min(most, int64(d.Most-got))
		}
		taken := w.take(now, at, end, most, d.Member, l)
		for _, t := range taken {
			got += int(t.Last - t.First + 1)
		}
		out = append(out, taken...)
		if throttled && len(taken) > 0 {
			return out, true
		}
		at = end + 1
	}
	return out, false
}

// slowFrom is the number of deliveries from which on a batch is handed out in parts.
func slowFrom(limit int16) int16 { return max(2, (limit+1)/2) }

// mostOften is the highest count of deliveries of free records in a range.
func (w *Window) mostOften(first, last int64) int16 {
	var n int16
	i, _ := w.find(first)
	for ; i < len(w.runs) && w.runs[i].first <= last; i++ {
		if w.runs[i].free() {
			n = max(n, w.runs[i].deliveries)
		}
	}
	return n
}

// take acquires up to most free records of a range.
func (w *Window) take(now time.Time, first, last, most int64, member string, l Limits) []Delivery {
	var out []Delivery
	for at := first; at <= last && most > 0; {
		i, ok := w.find(at)
		if !ok {
			break
		}
		r := w.runs[i]
		if !r.free() {
			at = r.last + 1
			continue
		}
		n := min(most, min(r.last, last)-at+1)
		alone := l.Deliveries > 2 && r.deliveries >= l.Deliveries-1
		if alone {
			if len(out) > 0 {
				break // it comes next time
			}
			n, most = 1, 1
		}
		out = append(out, w.lock(now, at, at+n-1, member, l))
		at, most = at+n, most-n
	}
	return out
}

// lock makes records acquired that are free and in one run.
func (w *Window) lock(now time.Time, first, last int64, member string, l Limits) Delivery {
	d := Delivery{First: first, Last: last}
	w.each(first, last, func(r *run) {
		r.state, r.member, r.until, r.change = Acquired, member, now.Add(l.Lock), 0
		r.deliveries++
		d.Deliveries = r.deliveries
	})
	return d
}

// first hands out records for the first time: those behind the window, as far as it may grow.
func (w *Window) first(now time.Time, last int64, batches []Batch, d Demand, l Limits) []Delivery {
	n := min(int64(d.Most), w.capacity(l))
	first := w.end
	if n <= 0 || first > last {
		return nil
	}
	known := last
	if n < last-first+1 {
		known = endOfBatch(batches, first+n-1)
	}
	if d.Exact {
		// The rest of the batch is known now, and waits for the next.
		upTo := min(first+n-1, known)
		w.runs = append(w.runs, run{first: first, last: known, batch: span{first, known}})
		w.end = known + 1
		return []Delivery{w.lock(now, first, upTo, d.Member, l)}
	}
	var out []Delivery
	add := func(a, b int64) {
		w.runs = append(w.runs, run{first: a, last: b, batch: span{a, b}})
		w.end = b + 1
		out = append(out, w.lock(now, a, b, d.Member, l))
	}
	for _, b := range batches {
		if b.First > known {
			break
		}
		if b.First-first >= int64(max(d.Size, 1)) {
			add(first, b.First-1)
			first = b.First
		}
	}
	add(first, known)
	return out
}

// endOfBatch is the last offset of the batch that has an offset, or the offset itself if it lies
// between batches.
func endOfBatch(batches []Batch, offset int64) int64 {
	for _, b := range batches {
		if b.First <= offset && offset <= b.Last {
			return b.Last
		}
	}
	return offset
}

// Withdraw takes records back that a member was just given, because they do not count: of
// aborted transactions. It returns what is left of what was given.
func (w *Window) Withdraw(given []Delivery, aborted []Batch) []Delivery {
	for _, a := range aborted {
		left := make([]Delivery, 0, len(given))
		for _, g := range given {
			if a.Last < g.First || a.First > g.Last {
				left = append(left, g)
				continue
			}
			w.each(max(a.First, g.First), min(a.Last, g.Last), func(r *run) {
				r.state, r.member, r.until = Archived, "", time.Time{}
			})
			if g.First < a.First {
				left = append(left, Delivery{g.First, a.First - 1, g.Deliveries})
			}
			if g.Last > a.Last {
				left = append(left, Delivery{a.Last + 1, g.Last, g.Deliveries})
			}
		}
		given = left
	}
	w.advance()
	w.join()
	return given
}

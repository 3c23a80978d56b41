package diskwatch

import "time"

// DelayMinutes is for how many minutes a Watch remembers that requests were delayed.
const DelayMinutes = 10

// Delays is how appends and reads have waited for a disk. Calls below LookEvery do not count, so both times are lower bounds.
type Delays struct {
	// Total is the time for which at least one call waited, and Longest is the longest call.
	Total, Longest time.Duration
}

// delayHistory has an entry for each of the recent minutes in which a call was delayed.
type delayHistory []minuteOfDelays

type minuteOfDelays struct {
	Delays
	began time.Time
}

// note records a look that has found a call of this age.
func (h *delayHistory) note(age time.Duration) {
	if age == 0 {
		return
	}
	if len(*h) == 0 || time.Since((*h)[len(*h)-1].began) >= time.Minute {
		*h = append(h.recent(), minuteOfDelays{began: time.Now()})
	}
	minute := &(*h)[len(*h)-1]
	minute.Total += LookEvery
	minute.Longest = max(minute.Longest, age)
}

func (h delayHistory) recent() delayHistory {
	for len(h) > 0 && time.Since(h[0].began) > DelayMinutes*time.Minute {
		h = h[1:]
	}
	return h
}

// Delays returns the delays of the last DelayMinutes.
func (w *Watch) Delays() (sum Delays) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, minute := range w.delays.recent() {
		sum.Total += minute.Total
		sum.Longest = max(sum.Longest, minute.Longest)
	}
	return sum
}

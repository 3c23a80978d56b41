package streams

// processHeap has the numbers of the processes, the least loaded first. Loads only grow:
// after that the process has to [processHeap.sink].
type processHeap []int

func (h processHeap) init(a *assigning) {
	for i := len(h)/2 - 1; i >= 0; i-- {
		h.sink(a, i)
	}
}

// sink moves the process at place i to where its load belongs.
func (h processHeap) sink(a *assigning, i int) {
	for {
		least := i
		for child := 2*i + 1; child <= 2*i+2 && child < len(h); child++ {
			if h.less(a, child, least) {
				least = child
			}
		}
		if least == i {
			return
		}
		h[i], h[least] = h[least], h[i]
		i = least
	}
}

// leastWithout returns the place of the least loaded process that does not hold
// the task. There must be one. It looks below those that do, which are few.
func (h processHeap) leastWithout(a *assigning, t *task) int {
	open := []int{0}
	for {
		at := 0
		for i := range open {
			if h.less(a, open[i], open[at]) {
				at = i
			}
		}
		i := open[at]
		if !a.has(h[i], t) {
			return i
		}
		open[at] = open[len(open)-1]
		open = open[:len(open)-1]
		for child := 2*i + 1; child <= 2*i+2 && child < len(h); child++ {
			open = append(open, child)
		}
	}
}

// less compares two places.
func (h processHeap) less(a *assigning, i, j int) bool {
	return a.compareMemberLoad(h[i], h[j]) < 0
}

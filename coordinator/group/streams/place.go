package streams

import "slices"

// place is where processes run that cannot be told apart by their tags. Without
// tags there is one.
type place struct {
	values    []string
	processes processHeap // filled for what is left over, see fillPlaces
	size      int
}

// placeOf returns the number of the place with these tags, for one more process.
// A tag that is not set is a value like any other.
func (a *assigning) placeOf(keys []string, tags map[string]string) int {
	values := make([]string, len(keys))
	for i, key := range keys {
		values[i] = tags[key]
	}
	n := slices.IndexFunc(a.places, func(p place) bool { return slices.Equal(p.values, values) })
	if n < 0 {
		n = len(a.places)
		a.places = append(a.places, place{values: values})
	}
	a.places[n].size++
	return n
}

// near counts the tags whose values a place shares with the holders of a task.
func (a *assigning) near(n int, t *task) int {
	shared := 0
	for _, m := range t.holders {
		other := a.places[a.processes[a.members[m].process].place].values
		for i, value := range a.places[n].values {
			if value == other[i] {
				shared++
			}
		}
	}
	return shared
}

// hasFreeProcess reports whether the place has a process that does not hold the task.
func (a *assigning) hasFreeProcess(n int, t *task) bool {
	taken := 0
	for _, m := range t.holders {
		if a.processes[a.members[m].process].place == n {
			taken++
		}
	}
	return taken < a.places[n].size
}

// leastNear is how near the farthest place is that has room, or -1.
func (a *assigning) leastNear(t *task) int {
	least := -1
	for n := range a.places {
		if !a.hasFreeProcess(n, t) {
			continue
		}
		if near := a.near(n, t); least < 0 || near < least {
			least = near
		}
	}
	return least
}

// suits says whether a member may hold the task: its process does not yet, and is
// as far from the others as can be.
func (a *assigning) suits(m int, t *task, near int) bool {
	p := a.members[m].process
	return !a.has(p, t) && a.near(a.processes[p].place, t) == near
}

// fillPlaces sorts the processes of each place by load.
func (a *assigning) fillPlaces() {
	for p := range a.processes {
		at := &a.places[a.processes[p].place]
		at.processes = append(at.processes, p)
	}
	for n := range a.places {
		a.places[n].processes.init(a)
	}
}

// giveFarthest gives a standby to the least loaded process of those that are
// farthest from the task's holders.
func (a *assigning) giveFarthest(t *task) {
	near := a.leastNear(t)
	var best processHeap
	at := -1
	for n := range a.places {
		if !a.hasFreeProcess(n, t) || a.near(n, t) != near {
			continue
		}
		processes := a.places[n].processes
		if i := processes.leastWithout(a, t); at < 0 || a.compareMemberLoad(processes[i], best[at]) < 0 {
			best, at = processes, i
		}
	}
	a.give(t, a.leastLoadedMember(best[at]))
	best.sink(a, at)
}

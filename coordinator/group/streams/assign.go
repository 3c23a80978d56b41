package streams

import (
	"cmp"
	"errors"
	"maps"
	"slices"
)

// Spec is what an assignment depends on.
type Spec struct {
	Members map[string]Member
	// Subtopologies are the group's, from [Configure].
	Subtopologies []ConfiguredSubtopology
	// Standbys is how many copies of its state a stateful task is to have beside
	// itself (streams.num.standby.replicas).
	Standbys int
	// RackTags are client tags (streams.rack.aware.assignment.tags). Standbys go where
	// the values of these differ most from those of the task's other holders.
	RackTags []string
}

// Member is one member to be assigned to.
type Member struct {
	// ProcessID tells which members share a process, and with it a state directory.
	ProcessID  string
	ClientTags map[string]string
	// Current is what the member has now, not what it was to have.
	Current Assignment
	// Offsets tell, for the tasks whose state is on the member's disk, how far that
	// is: the sum over the changelogs, as the member reported it.
	Offsets map[TaskID]int64
}

var errNoMembers = errors.New("no member is there to take the tasks")

// Assign shares the tasks out, as Kafka's assignor "sticky" does. Every task is
// active with one member. A task stays with who has it, unless that member has more
// than its share; then who has a copy of its state comes first. Standbys go to
// other processes than the task itself, each process once. If there are too few
// processes, there are fewer standbys.
//
// Kafka's assignor of that name knows no tags; it leaves them to others.
//
// The result has an entry for every member.
func Assign(spec Spec) (map[string]Assignment, error) {
	a := newAssigning(spec)
	if len(a.members) == 0 && len(a.tasks) > 0 {
		return nil, errNoMembers
	}
	a.assignActive()
	a.assignStandbys()
	return a.result(), nil
}

// assigning is an assignment in the making. Members, processes and tasks are
// numbered, because there may be thousands of each.
type assigning struct {
	standbys  int
	members   []member
	processes []process
	places    []place
	tasks     []task

	// active and all are shares of members: of the active tasks, and of these with
	// the standbys.
	active, all share
}

type member struct {
	id      string
	process int
	tasks   int
}

type process struct {
	members []int
	tasks   int
	place   int
}

type task struct {
	TaskID
	stateful bool
	// owner had the task active, -1 if nobody.
	owner int
	// copies are who may have its state, the most useful first.
	copies []int
	// holders are the members that get it. The first one gets it active.
	holders []int
}

// share is the number of tasks that a member may have so that all have equally
// many. Whoever has reached it is out, and the others share what is left.
type share struct{ tasks, members, each int }

func newShare(tasks, members int) share {
	s := share{tasks: tasks, members: members}
	if members > 0 {
		s.each = (tasks + members - 1) / members
	}
	return s
}

// took notes that a member has n tasks now.
func (s *share) took(n int) {
	if n == s.each {
		*s = newShare(s.tasks-n, s.members-1)
	}
}

func newAssigning(spec Spec) *assigning {
	a := &assigning{standbys: spec.Standbys}
	active, all := 0, 0
	first := make(map[string]int) // task 0 of each sub-topology
	for _, s := range spec.Subtopologies {
		first[s.ID] = len(a.tasks)
		for p := range s.Tasks {
			a.tasks = append(a.tasks, task{TaskID: TaskID{s.ID, p}, stateful: s.Stateful(), owner: -1})
		}
		active, all = active+int(s.Tasks), all+int(s.Tasks)
		if s.Stateful() {
			all += int(s.Tasks) * spec.Standbys
		}
	}
	find := func(id TaskID) *task {
		// Members may have tasks that are gone.
		if at, ok := first[id.Subtopology]; ok && id.Partition >= 0 && at+int(id.Partition) < len(a.tasks) {
			if t := &a.tasks[at+int(id.Partition)]; t.TaskID == id {
				return t
			}
		}
		return nil
	}
	processes := make(map[string]int)
	copies := make(map[TaskID][]stateCopy)
	for _, id := range slices.Sorted(maps.Keys(spec.Members)) {
		m, n := spec.Members[id], len(a.members)
		p, ok := processes[m.ProcessID]
		if !ok {
			p = len(a.processes)
			processes[m.ProcessID] = p
			a.processes = append(a.processes, process{place: a.placeOf(spec.RackTags, m.ClientTags)})
		}
		a.processes[p].members = append(a.processes[p].members, n)
		a.members = append(a.members, member{id: id, process: p})
		for id := range m.Current.Active.All {
			if t := find(id); t != nil {
				t.owner = n
			}
		}
		for id := range m.Current.Standby.All {
			copies[id] = append(copies[id], stateCopy{n, true, m.Offsets[id]})
		}
		for id, offset := range m.Offsets {
			if !m.Current.Standby.Has(id) {
				copies[id] = append(copies[id], stateCopy{n, false, offset})
			}
		}
	}
	for id, found := range copies {
		if t := find(id); t != nil {
			slices.SortFunc(found, stateCopy.compare)
			for _, c := range found {
				t.copies = append(t.copies, c.member)
			}
		}
	}
	a.active, a.all = newShare(active, len(a.members)), newShare(all, len(a.members))
	return a
}

// stateCopy is a task's state on the disk of a member that does not process it.
type stateCopy struct {
	member  int
	standby bool
	offset  int64
}

// compare puts standbys before what is left on a disk, and among each what is
// further.
func (c stateCopy) compare(o stateCopy) int {
	if c.standby != o.standby {
		if c.standby {
			return -1
		}
		return 1
	}
	return cmp.Or(cmp.Compare(o.offset, c.offset), cmp.Compare(c.member, o.member))
}

// give makes a member a holder of the task, as the first one or as a standby.
func (a *assigning) give(t *task, m int) {
	t.holders = append(t.holders, m)
	a.members[m].tasks++
	a.processes[a.members[m].process].tasks++
	a.all.took(a.members[m].tasks)
}

func (a *assigning) giveActive(t *task, m int) {
	a.give(t, m)
	a.active.took(a.members[m].tasks)
}

// has says whether one of the process's members holds the task.
func (a *assigning) has(process int, t *task) bool {
	return slices.ContainsFunc(t.holders, func(m int) bool { return a.members[m].process == process })
}

func (a *assigning) assignActive() {
	// The shares shrink while tasks are given. Going by partition lets all
	// sub-topologies lose tasks equally.
	order := a.sorted(false, byPartition)
	for _, t := range order {
		if t.owner >= 0 && a.members[t.owner].tasks < a.active.each {
			a.giveActive(t, t.owner)
		}
	}
	for _, t := range order {
		if len(t.holders) > 0 {
			continue
		}
		if m := a.leastLoadedCopy(t, 0); m >= 0 && a.members[m].tasks < a.active.each {
			a.giveActive(t, m)
		}
	}
	byLoad := make(processHeap, len(a.processes))
	for p := range byLoad {
		byLoad[p] = p
	}
	byLoad.init(a)
	for _, t := range a.sorted(false, bySubtopology) {
		if len(t.holders) == 0 {
			a.giveActive(t, a.leastLoadedMember(byLoad[0]))
			byLoad.sink(a, 0)
		}
	}
}

func (a *assigning) assignStandbys() {
	if a.standbys <= 0 {
		return
	}
	order := a.sorted(true, byPartition)
	slices.Reverse(order)
	for _, t := range order {
		for len(t.holders) <= a.standbys {
			near := a.leastNear(t)
			m := t.owner
			if m < 0 || !a.suits(m, t, near) || a.members[m].tasks >= a.all.each {
				m = a.leastLoadedCopy(t, near)
			}
			if m < 0 || a.members[m].tasks >= a.all.each {
				break
			}
			a.give(t, m)
		}
	}
	a.fillPlaces()
	order = a.sorted(true, bySubtopology)
	slices.Reverse(order)
	for _, t := range order {
		for len(t.holders) <= min(a.standbys, len(a.processes)-1) {
			a.giveFarthest(t)
		}
	}
}

func (a *assigning) sorted(statefulOnly bool, order func(a, b *task) int) []*task {
	out := make([]*task, 0, len(a.tasks))
	for i := range a.tasks {
		if t := &a.tasks[i]; t.stateful || !statefulOnly {
			out = append(out, t)
		}
	}
	slices.SortFunc(out, order)
	return out
}

func byPartition(a, b *task) int {
	return cmp.Or(cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.Subtopology, b.Subtopology))
}

func bySubtopology(a, b *task) int {
	return cmp.Or(cmp.Compare(a.Subtopology, b.Subtopology), cmp.Compare(a.Partition, b.Partition))
}

// leastLoadedCopy finds who has the task's state and suits it, or -1. The most
// useful copy stays first, unless another member has less to do and its process,
// too.
func (a *assigning) leastLoadedCopy(t *task, near int) int {
	best := -1
	for _, m := range t.copies {
		p := a.members[m].process
		if !a.suits(m, t, near) {
			continue
		}
		if best < 0 || a.compareLoad(p, a.members[best].process) < 0 && a.members[m].tasks < a.members[best].tasks {
			best = m
		}
	}
	return best
}

func (a *assigning) leastLoadedMember(p int) int {
	return slices.MinFunc(a.processes[p].members, func(x, y int) int {
		return cmp.Compare(a.members[x].tasks, a.members[y].tasks)
	})
}

// compareMemberLoad compares the load of the members to which two processes would give a task, and then the load of the
// processes.
func (a *assigning) compareMemberLoad(p, q int) int {
	return cmp.Or(
		cmp.Compare(a.members[a.leastLoadedMember(p)].tasks, a.members[a.leastLoadedMember(q)].tasks),
		a.compareLoad(p, q),
		cmp.Compare(p, q),
	)
}

// compareLoad compares how many tasks two processes have for each of their members.
func (a *assigning) compareLoad(p, q int) int {
	x, y := &a.processes[p], &a.processes[q]
	return cmp.Compare(x.tasks*len(y.members), y.tasks*len(x.members))
}

func (a *assigning) result() map[string]Assignment {
	out := make(map[string]Assignment, len(a.members))
	for i := range a.members {
		out[a.members[i].id] = Assignment{Active: Tasks{}, Standby: Tasks{}, Warmup: Tasks{}}
	}
	for i := range a.tasks {
		t := &a.tasks[i]
		for n, m := range t.holders {
			to := out[a.members[m].id].Active
			if n > 0 {
				to = out[a.members[m].id].Standby
			}
			to[t.Subtopology] = append(to[t.Subtopology], t.Partition)
		}
	}
	return out
}

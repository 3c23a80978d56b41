package background

import (
	"os"
	"runtime"
	"slices"
	"sort"
	"sync"
	"time"
)

const (
	// usualTurn is the longest that a job with many steps runs before it lets others pass.
	usualTurn = 10 * time.Millisecond
	// longestTurn is how long a job counts as running, because a job that hangs on a disk or a lock must not hold up the others.
	// It is far above the time for one large batch, or such batches would take all processors.
	longestTurn = 200 * time.Millisecond
	// mostCost is the most that a turn counts for, because costs are only estimates.
	mostCost = 8 * BulkBytes
	// If jobs still wait after spareAfter, Go gets one processor more than it has CPUs, until the jobs have not needed that
	// one for spareFor. The jobs can then use all CPUs, and the kernel lets requests interrupt them. On two CPUs they would
	// otherwise get only half of the machine. A permanent spare processor would cost small requests 1 to 5% more CPU time.
	spareAfter = 2 * time.Millisecond
	spareFor   = 10 * time.Second
)

// gate lets jobs run on all of Go's processors but one, by fair queuing. With a single processor, no job waits.
type gate struct {
	processors func() int
	// setSpare adds or removes the spare processor.
	setSpare func(on bool)

	mu        sync.Mutex
	turns     uint64
	lastBegan time.Time
	running   []turn
	waiting   []waiter
	// served is the cost that each waiting job would have got if all jobs ran side by side.
	served int64
	// spareNeeded is when jobs last used all of their processors. It is zero while there is no spare processor.
	spareNeeded time.Time
	// checkDue says that a timer will call check.
	checkDue bool
}

type waiter struct {
	// due is the value of gate.served at which the job would end if all jobs ran side by side.
	due, cost int64
	admitted  chan uint64
}

type turn struct {
	id uint64
	// ends is when the turn no longer counts.
	ends time.Time
}

func newGate(setSpare func(on bool)) *gate {
	return &gate{processors: func() int { return runtime.GOMAXPROCS(0) }, setSpare: setSpare}
}

func setSpare(on bool) {
	switch {
	case os.Getenv("GOMAXPROCS") != "": // the operator's choice
	case on:
		runtime.GOMAXPROCS(runtime.GOMAXPROCS(0) + 1)
	default:
		runtime.SetDefaultGOMAXPROCS()
	}
}

// enter returns the id of the caller's turn, when that has come.
func (g *gate) enter(cost int) uint64 {
	now := time.Now()
	g.mu.Lock()
	if len(g.waiting) == 0 {
		if id, ok := g.take(now); ok {
			g.mu.Unlock()
			return id
		}
	}
	w := waiter{cost: int64(min(max(cost, BulkBytes), mostCost)), admitted: make(chan uint64, 1)}
	w.due = g.served + w.cost
	at := sort.Search(len(g.waiting), func(i int) bool { return g.waiting[i].due > w.due })
	g.waiting = slices.Insert(g.waiting, at, w)
	g.checkLater()
	g.mu.Unlock()
	return <-w.admitted
}

func (g *gate) leave(id uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.running = slices.DeleteFunc(g.running, func(t turn) bool { return t.id == id })
	g.admit()
}

// keep lets a turn count for d from now on. It returns false if the turn has gone to another job.
func (g *gate) keep(id uint64, d time.Duration) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	i := slices.IndexFunc(g.running, func(t turn) bool { return t.id == id })
	if i >= 0 {
		g.running[i].ends = time.Now().Add(d)
	}
	return i >= 0
}

// inUse reports whether a job has begun a turn recently.
func (g *gate) inUse() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return time.Since(g.lastBegan) < 2*usualTurn
}

// take begins a turn if there is room. The caller holds mu.
func (g *gate) take(now time.Time) (id uint64, ok bool) {
	g.running = slices.DeleteFunc(g.running, func(t turn) bool { return !now.Before(t.ends) })
	freeSlots := g.processors() - 1 - len(g.running)
	if freeSlots <= 1 && !g.spareNeeded.IsZero() {
		g.spareNeeded = now
	}
	if freeSlots <= 0 && g.processors() > 1 { // a single processor cannot be kept free
		return 0, false
	}
	g.turns, g.lastBegan = g.turns+1, now
	g.running = append(g.running, turn{g.turns, now.Add(longestTurn)})
	return g.turns, true
}

// admit lets waiting jobs run while there is room. The caller holds mu.
func (g *gate) admit() {
	for len(g.waiting) > 0 {
		id, ok := g.take(time.Now())
		if !ok {
			return
		}
		g.waiting[0].admitted <- id
		g.served += g.waiting[0].cost / int64(len(g.waiting))
		g.waiting = g.waiting[1:]
	}
}

func (g *gate) checkLater() {
	if !g.checkDue && len(g.waiting) > 0 {
		g.checkDue = true
		time.AfterFunc(spareAfter, g.check)
	}
}

// check makes room for the jobs that still wait.
func (g *gate) check() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(g.waiting) > 0 && g.spareNeeded.IsZero() {
		g.setSpare(true)
		g.spareNeeded = time.Now()
		time.AfterFunc(spareFor, g.dropSpare)
	}
	g.admit()
	g.checkDue = false
	g.checkLater()
}

func (g *gate) dropSpare() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if left := spareFor - time.Since(g.spareNeeded); left > 0 {
		time.AfterFunc(left, g.dropSpare)
		return
	}
	g.setSpare(false)
	g.spareNeeded = time.Time{}
}

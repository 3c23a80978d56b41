package background

import (
	"runtime"
	"time"
)

// BulkBytes take about 0.2 ms to receive, to check and to write.
const BulkBytes = 256 << 10

// passingTime is for how long later jobs may pass a job, for each BulkBytes by which they are smaller.
const passingTime = 5 * time.Millisecond

// Handover has another thread watch the sockets, if a processor is idle. Call it before a system call that may take long.
func Handover() {
	if s := enabled.Load(); s != nil && s.gate.processors() > 1 {
		runtime.Gosched() // wakes an idle processor, which finds no goroutine and waits for the sockets
	}
}

// Run calls f, which is the broker's own work and may compute for more than about 0.2 ms. Run first hands the sockets to another thread,
// and waits if such work would take the last processor. Call it without holding a lock.
func Run(f func()) {
	if s := enabled.Load(); s != nil {
		defer s.own.leave(s.own.enter(time.Now()))
		Handover()
	}
	f()
}

// Job is Run for the work of a request, which one goroutine does in steps. The zero value is ready for use.
type Job struct {
	// Cost is the size of the whole job, in the unit of BulkBytes. Smaller jobs may pass a job that waits.
	Cost int

	// due is the job's place in the queue.
	due  time.Time
	turn uint64
	// changed is when the job last got or ended its turn.
	changed time.Time
	work    Work
}

// Step returns when the next step may run. The job keeps its turn from step to step, and lets other jobs pass every few milliseconds.
func (j *Job) Step() {
	s := enabled.Load()
	if s == nil {
		return
	}
	if !j.changed.IsZero() && s.gate.processors() == 1 && j.work.due() {
		j.work.yield(s) // no other thread can watch the sockets
	}
	if j.turn != 0 && time.Since(j.changed) < usualTurn {
		j.work.YieldThread()
		return
	}
	j.End()
	if j.due.IsZero() {
		j.due = time.Now().Add(min(time.Duration(j.Cost/BulkBytes)*passingTime, longestTurn))
	}
	handedOver := time.Since(j.changed) < pollEvery
	if j.turn, j.changed = s.gate.enter(j.due), time.Now(); !handedOver {
		Handover()
	}
}

// End lets other jobs run. Call it after the last step, and before the job waits for anything.
func (j *Job) End() {
	if j.turn != 0 {
		enabled.Load().gate.leave(j.turn)
		j.turn, j.changed = 0, time.Now()
	}
}

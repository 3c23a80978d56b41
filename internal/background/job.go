package background

import (
	"runtime"
	"time"
)

// BulkBytes take about 0.2 ms to receive, to check and to write.
const BulkBytes = 256 << 10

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
		defer s.own.leave(s.own.enter(BulkBytes))
		Handover()
	}
	f()
}

// Job is Run for work in short steps, such as the batches of a request or of a compaction. The zero value is ready for use.
type Job struct {
	// Cost is the size of the whole job, in the unit of BulkBytes. Smaller jobs may pass a job that waits.
	Cost int

	turn uint64
	// until is when the job lets others pass.
	until time.Time
	work  Work
}

// Step returns when the next step may run. The job keeps its turn from step to step for as long as it has waited for that turn.
// So a job with small steps neither starves beside large jobs nor holds up small ones.
func (j *Job) Step() {
	s := enabled.Load()
	if s == nil {
		return
	}
	if !j.until.IsZero() && s.gate.processors() == 1 && j.work.due() {
		j.work.yield(s) // no other thread can watch the sockets
	}
	continues := j.turn != 0
	if continues {
		s.jobs.offer(s.yieldThread)
	}
	began := time.Now()
	if began.Before(j.until) && s.gate.keep(j.turn, longestTurn) {
		return
	}
	j.End()
	j.turn = s.gate.enter(j.Cost)
	waited := time.Since(began)
	if j.until = began.Add(waited + min(waited, usualTurn)); !continues {
		Handover()
	}
}

// Pause comes before a call that is usually quick but may wait, such as a read of a file. If the call waits, the job loses its turn.
func (j *Job) Pause() {
	if j.turn != 0 {
		enabled.Load().gate.keep(j.turn, spareAfter)
	}
	Handover()
}

// End lets other jobs run. Call it after the last step.
func (j *Job) End() {
	if j.turn != 0 {
		enabled.Load().gate.leave(j.turn)
		j.turn = 0
	}
}

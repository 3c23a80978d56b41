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

// Run calls f, which may compute for more than about 0.2 ms. Run first hands the sockets to another thread, and waits if f would take the
// last processor. Call it without holding a lock.
func Run(f func()) {
	var j Job
	j.Run(f)
}

// Job is bulk work that one goroutine does in several steps. The zero value is ready for use.
type Job struct {
	turn  uint64
	ended time.Time
	work  Work
}

// Run is the function Run. A step that follows another at once needs no handover.
func (j *Job) Run(f func()) {
	j.begin()
	defer j.end()
	f()
}

// Outside lets other jobs run while a step calls f, which may wait. A step that takes long should call it every few milliseconds.
func (j *Job) Outside(f func()) {
	j.end()
	defer j.begin()
	f()
}

func (j *Job) begin() {
	s := enabled.Load()
	if s == nil {
		return
	}
	follows := time.Since(j.ended) < pollEvery
	if follows && s.gate.processors() == 1 {
		j.work.Yield() // no other thread can watch the sockets
	}
	if j.turn = s.gate.enter(); !follows {
		Handover()
	}
}

func (j *Job) end() {
	if j.turn != 0 {
		enabled.Load().gate.leave(j.turn)
		j.turn, j.ended = 0, time.Now()
	}
}

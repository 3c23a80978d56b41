// Package background keeps bulk work from delaying the requests of clients.
//
// The thread that receives a request also runs it, and Go sends no other thread to watch the sockets for 10 ms, even if processors are
// idle. While all processors are busy, Go also looks at the sockets only every 10 ms. So work that can exceed about 0.2 ms
// goes through Run or a Job, which hands the sockets to another thread and leaves that thread a processor.
//
// A transfer waits for its socket again and again, and must not hold a processor meanwhile. It calls Work.Yield between
// small pieces, which waits for a pipe and so makes Go look at all sockets. A single system call that may wait for the disk
// needs only Handover.
//
// The package does nothing until the program calls Enable, because neither the simulator nor testing/synctest can wait for a pipe.
package background

import (
	"context"
	"io"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// pollEvery is how long a request may wait for background work.
	pollEvery = 150 * time.Microsecond
	// Requests use up all processors if busyTurns turns in a row have waited longer than pollEvery. Background work then runs busyShare
	// times as long as it has waited, but at most longestSlice. Otherwise copies would fall behind just when the most records arrive.
	busyTurns    = 32
	busyShare    = 4
	longestSlice = 50 * time.Millisecond
	// pieceBytes takes less than pollEvery to read and to encrypt.
	pieceBytes = 64 << 10
)

// scheduler lets one goroutine continue after each poll of the network. If all continued at once, a request would wait for all.
type scheduler struct {
	// gate is for the short steps of a Job, and own for Run. So a producer never waits for a scrape or a restore point.
	gate, own *gate
	// jobs is shared by all jobs. A request ends before its pause does, so with a pause of its own each request would give a time slice away.
	jobs        threadYield
	yieldThread func()

	mu   sync.Mutex
	poll func()
	// delayed counts the last turns that have waited longer than pollEvery.
	delayed int
}

var enabled atomic.Pointer[scheduler]

// Enable turns the package on for the whole process, and keeps a pipe open for that. On Windows it does nothing.
var Enable = sync.OnceValue(func() error {
	poll, err := newPoll()
	if poll != nil {
		enabled.Store(&scheduler{gate: newGate(setSpare), own: newGate(func(bool) {}), yieldThread: yieldThread, poll: poll})
	}
	return err
})

// next waits for the caller's turn, and returns how long the caller may run.
func (s *scheduler) next(processors int) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	began := time.Now()
	s.poll()
	wait := time.Since(began)
	if s.delayed++; wait <= pollEvery {
		s.delayed = 0
	}
	// Each processor polls, so with more processors each has to poll less often.
	slice := pollEvery * time.Duration(processors)
	if s.delayed >= busyTurns {
		return max(slice, min(busyShare*wait, longestSlice))
	}
	return slice
}

// Work is one goroutine's computation. The zero value is ready for use.
type Work struct {
	until  time.Time
	thread threadYield
}

// Yield lets waiting requests go first if the work has used up its time. Call it often, and without holding a lock.
func (w *Work) Yield() {
	// On a single processor, each turn would otherwise go to a whole step of a job, and the transfer would starve.
	if s := enabled.Load(); s != nil && w.due() && (s.gate.processors() > 1 || !s.gate.inUse()) {
		w.yield(s)
	}
}

// YieldBriefly is Yield for replication, for which producers wait. It does not queue with the other transfers.
func (w *Work) YieldBriefly() {
	Handover()
	w.YieldThread()
}

// YieldThread lets only other threads go first. Unlike Yield it costs about a fifth of the time at worst, so it suits work with a deadline.
func (w *Work) YieldThread() {
	if enabled.Load() != nil {
		w.thread.offer(yieldThread)
	}
}

func (w *Work) due() bool { return time.Until(w.until) <= 0 }

func (w *Work) yield(s *scheduler) {
	slice := s.next(s.gate.processors())
	w.YieldBriefly()
	w.until = time.Now().Add(slice)
}

// Reader returns a reader that reads r in small pieces, and yields before each piece.
func Reader(r io.Reader) io.Reader { return &reader{from: r} }

type awaitedKey struct{}

// Awaited marks the context of a transfer for which producers wait.
func Awaited(ctx context.Context) context.Context { return context.WithValue(ctx, awaitedKey{}, true) }

// ReaderFor is Reader, except that it uses Work.YieldBriefly if ctx is from Awaited.
func ReaderFor(ctx context.Context, r io.Reader) io.Reader {
	return &reader{from: r, awaited: ctx.Value(awaitedKey{}) != nil}
}

type reader struct {
	from    io.Reader
	awaited bool
	work    Work
}

func (r *reader) Read(p []byte) (int, error) {
	if !r.awaited {
		r.work.Yield()
	} else if r.work.due() {
		r.work.YieldBriefly()
		r.work.until = time.Now().Add(pollEvery)
	}
	return r.from.Read(p[:min(len(p), pieceBytes)])
}

// Writer returns a writer that yields before each write to w.
func Writer(w io.Writer) io.Writer { return &writer{to: w} }

type writer struct {
	to   io.Writer
	work Work
}

func (w *writer) Write(p []byte) (int, error) {
	w.work.Yield()
	return w.to.Write(p)
}

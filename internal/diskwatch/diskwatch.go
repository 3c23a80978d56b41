// Package diskwatch notices that a log directory hangs. Each directory has one Watch, which knows the age of the oldest call of each Kind.
//
//   - A kind is slow while one of its calls is older than the kind's patience. Nobody then waits for work of that kind.
//   - The directory is stalled while a call that the cluster depends on is older than the stall timeout. Other brokers then take over.
//
// The calls of the file system are not counted, because a background fsync is slow on sound disks too, and must not move leaders.
// The Watch of an idle directory has neither a goroutine nor a timer.
package diskwatch

import (
	"cmp"
	"sync"
	"sync/atomic"
	"time"
)

// Kind is a kind of work in a log directory. Only the first four kinds can stall the directory.
type Kind int

const (
	Request    Kind = iota // an append or a read
	Metadata               // a step of applying metadata
	Long                   // a wait for work such as a truncation, which is a stall only while Watch.Progress stands still
	Bulk                   // a write that may sync tens of megabytes, and gets bulkFactor times the stall timeout
	Inspection             // a read of a replica's state in memory, which waits only for locks
	LogStarts              // moving the log starts of mirror topics
	Usage                  // asking for the free space
	Cleaning               // a step of the cleaner
	Closing                // a wait for the background work on a log that is being removed
	RenameSync             // the fsync after logs were removed
	kinds
)

const (
	// LookEvery is the resolution of all ages: a limit is noticed up to that much later.
	LookEvery = 250 * time.Millisecond
	// Patience is the age at which a call is slow, unless its kind is in slowAfter.
	Patience   = time.Second
	bulkFactor = 6
)

// slowAfter overrides Patience. No client waits for the cleaner. A step of Metadata waits for the other two kinds, and must
// not become slow because of them.
var slowAfter = [kinds]time.Duration{Cleaning: 30 * Patience, Closing: Patience / 4, RenameSync: Patience / 2}

// Watch watches one log directory. For Begin, Slow, Try and WhenStalled, nil is a directory that never hangs.
type Watch struct {
	// Progress counts the steps of the work that holds the locks of logs for long: deleting, copying and scanning segments.
	Progress atomic.Int64

	calls [kinds]calls
	// watching says that the timer is set, or that look runs.
	watching atomic.Bool
	timer    *time.Timer
	stalled  atomic.Bool

	mu           sync.Mutex
	stallTimeout func() time.Duration
	stallChanged func(stalled bool)
	told         chan struct{} // closed when the latest call of stallChanged has returned
	// Progress has been at lastProgress for the time quiet.
	lastProgress          int64
	quiet                 time.Duration
	nextLook, stallBegins chan struct{}
	delays                delayHistory
}

// New returns a Watch that finds no stalls until OnStall is called.
func New() *Watch {
	w := &Watch{nextLook: make(chan struct{}), stallBegins: make(chan struct{}), stallTimeout: func() time.Duration { return 0 }}
	w.timer = time.AfterFunc(time.Hour, w.look)
	w.timer.Stop()
	return w
}

// OnStall has changed called when a stall begins, and when its calls have returned. A timeout of 0 finds no stalls. Only changed may block.
func (w *Watch) OnStall(timeout func() time.Duration, changed func(stalled bool)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.stallTimeout, w.stallChanged = timeout, changed
}

// Call is one call in flight. It must not include a wait for the network.
type Call struct {
	watch *Watch
	kind  Kind
	group *atomic.Int32
}

// Begin counts a call until its End.
func (w *Watch) Begin(kind Kind) Call {
	if w == nil {
		return Call{}
	}
	group := &w.calls[kind].groups[w.calls[kind].current.Load()]
	group.Add(1)
	w.setTimer()
	return Call{w, kind, group}
}

// End must be called once.
func (c Call) End() {
	if c.group != nil {
		c.group.Add(-1)
	}
}

// Step notes that the call has made progress, so that its age begins again.
func (c *Call) Step() { c.Pause(func() {}) }

// Pause is Step around a wait for something other than the disk.
func (c *Call) Pause(wait func()) {
	c.End()
	wait()
	*c = c.watch.Begin(c.kind)
}

func (w *Watch) setTimer() {
	if !w.watching.Load() && w.watching.CompareAndSwap(false, true) {
		w.timer.Reset(LookEvery)
	}
}

// look ages the calls. One look runs at a time.
func (w *Watch) look() {
	w.mu.Lock()
	for kind := range kinds {
		w.calls[kind].look()
	}
	w.delays.note(w.calls[Request].age())
	w.quiet += LookEvery
	if now := w.Progress.Load(); now != w.lastProgress {
		w.lastProgress, w.quiet = now, 0
	}
	age := max(w.calls[Request].age(), w.calls[Metadata].age(), min(w.calls[Long].age(), w.quiet), w.calls[Bulk].age()/bulkFactor)
	timeout := w.stallTimeout()
	stalled := timeout > 0 && age >= timeout
	changed := w.stalled.Swap(stalled) != stalled
	if changed && stalled {
		close(w.stallBegins)
	} else if changed {
		w.stallBegins = make(chan struct{})
	}
	close(w.nextLook)
	w.nextLook = make(chan struct{})
	if changed {
		w.tell(stalled)
	}
	w.mu.Unlock()
	w.watching.Store(false) // first, so that a call which the loop misses sets the timer itself
	for kind := range kinds {
		if stalled || !w.calls[kind].idle() {
			w.setTimer()
			return
		}
	}
}

// tell reports a change after the earlier ones. The looks must go on meanwhile, because the broker's log file may be on the disk that hangs.
func (w *Watch) tell(stalled bool) {
	changed, earlier, told := w.stallChanged, w.told, make(chan struct{})
	w.told = told
	go func() {
		if earlier != nil {
			<-earlier
		}
		changed(stalled)
		close(told)
	}()
}

// Stalled says that a call has exceeded the stall timeout, and was still in flight at the last look.
func (w *Watch) Stalled() bool { return w.stalled.Load() }

// WhenStalled returns a channel that is closed if the directory is stalled, or as soon as it is.
func (w *Watch) WhenStalled() <-chan struct{} {
	if w == nil {
		return nil
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.stallBegins
}

// Slow says that a call of this kind has exceeded its patience, and is still in flight.
func (w *Watch) Slow(kind Kind) bool {
	if w == nil {
		return false
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.calls[kind].age() >= cmp.Or(slowAfter[kind], Patience)
}

// NextLook returns a channel that is closed when the calls in flight have become older.
func (w *Watch) NextLook() <-chan struct{} {
	if w == nil {
		return nil
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.nextLook
}

// Await returns true when done is closed, or false when the kind is slow.
func (w *Watch) Await(kind Kind, done <-chan struct{}) bool {
	for !w.Slow(kind) {
		select {
		case <-done:
			return true
		case <-w.NextLook():
		}
	}
	return false
}

// Try runs work on another goroutine, and returns true when the work has ended. Try returns false when the kind is slow. The work may then
// go on, so the caller must not touch what the work writes. No work begins while its kind is slow, so goroutines do not pile up.
func (w *Watch) Try(kind Kind, work func(*Call)) bool {
	return w.TryIn(new(sync.WaitGroup), kind, work)
}

// TryIn is Try with a goroutine of a group.
func (w *Watch) TryIn(group *sync.WaitGroup, kind Kind, work func(*Call)) bool {
	if w.Slow(kind) {
		return false
	}
	done := make(chan struct{})
	group.Go(func() {
		call := w.Begin(kind)
		work(&call)
		call.End()
		close(done)
	})
	return w.Await(kind, done)
}

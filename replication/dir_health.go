package replication

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/gregor-broker/gregor/metadata"
)

const (
	// A directory counts as stalled until it has responded to a probe, which is a small write and an fsync. It is then on
	// probation until it has responded to probes for firstProbation. That time doubles with each stall within relapseWithin
	// of the last recovery, so that a disk that keeps stalling rarely changes leaders.
	probeEvery       = time.Second
	firstProbation   = 30 * time.Second
	longestProbation = 30 * time.Minute
	relapseWithin    = time.Hour
	// bulkPatience multiplies the timeout for a bulk call, which may sync tens of megabytes beside other such calls.
	bulkPatience = 6
)

// dirHealth watches one log directory for stalls. It counts the calls that somebody waits for: appends, reads, the steps of the
// lane, and all that a fetcher does to a log. Background fsyncs are slow on sound disks too, and count only if such
// a call waits for one. The watch has no goroutine, and no timer while the directory is idle.
type dirHealth struct {
	backgroundSyncs atomic.Int32

	calls calls
	// longCalls are those of beginLongCall. The observer has seen lastProgress in quietLooks further looks.
	longCalls                calls
	lastProgress, quietLooks int64
	// bulkCalls are those of Manager.BulkInDir.
	bulkCalls calls
	// watching says that the timer is set, or that look runs.
	watching atomic.Bool
	// rejects says that requests for the replicas are rejected, because they would hang.
	rejects atomic.Bool
	// overdue counts the goroutines of Inspect that still run after their timeout.
	overdue atomic.Int32
	// movesStarts says that a goroutine of followSourceStarts runs.
	movesStarts atomic.Bool

	dirEvents
	timer *time.Timer

	mu     sync.Mutex
	closed bool
	// stalled says that a call has exceeded the timeout and is still in flight.
	stalled bool
	// stallBegins is closed while stalled is set.
	stallBegins chan struct{}
	// probesLeft is above 0 from the beginning of a stall to the recovery.
	probesLeft int
	probing    bool
	probation  time.Duration
	recovered  time.Time
}

// dirEvents connects a dirHealth with its manager. The functions are called without a lock.
type dirEvents struct {
	// timeout is log.dir.stall.timeout.ms; 0 switches the watch off.
	timeout func() time.Duration
	probe   func()
	// progress is storage.Manager.Progress.
	progress func() int64
	// full says whether the directory is full. It does no I/O.
	full func() bool
	// stallChanged is called when a stall begins, and when its calls have returned.
	stallChanged func(stalled bool)
	// onRecovery is called when the probation begins, and when it is over.
	onRecovery func(over bool)
}

func newDirHealth(events dirEvents) *dirHealth {
	h := &dirHealth{dirEvents: events, stallBegins: make(chan struct{})}
	h.timer = time.AfterFunc(time.Hour, h.look)
	h.timer.Stop()
	return h
}

// begin counts a call until its end. A nil dirHealth counts nothing.
func (h *dirHealth) begin() call {
	if h == nil {
		return call{}
	}
	return h.beginIn(&h.calls)
}

// beginLongCall counts a call that may wait for the replica's locks or for its log's housekeeping. Deleting or truncating many segments
// takes long on a sound disk too, so the call is a stall only if the directory makes no progress with such work. It must not include
// a wait for the network.
func (p *Partition) beginLongCall() call {
	h := p.dirHealth.Load()
	if h == nil {
		return call{}
	}
	return h.beginIn(&h.longCalls)
}

func (h *dirHealth) idle() bool { return h.calls.idle() && h.longCalls.idle() && h.bulkCalls.idle() }

func (h *dirHealth) beginIn(counted *calls) call {
	c := counted.begin()
	if !h.watching.Load() {
		h.watch()
	}
	return c
}

func (h *dirHealth) watch() {
	if h.watching.CompareAndSwap(false, true) {
		h.timer.Reset(lookEvery)
	}
}

// look is the observer. One runs at a time.
func (h *dirHealth) look() {
	h.quietLooks++
	if now := h.progress(); now != h.lastProgress {
		h.lastProgress, h.quietLooks = now, 0
	}
	looks := max(h.calls.look(), min(h.longCalls.look(), h.quietLooks), h.bulkCalls.look()/bulkPatience)
	age, timeout := time.Duration(looks)*lookEvery, h.timeout()
	stalled := timeout > 0 && age >= timeout
	h.mu.Lock()
	if h.closed {
		h.mu.Unlock()
		return // watching stays set
	}
	changed := stalled != h.stalled
	if h.stalled = stalled; changed && stalled {
		close(h.stallBegins)
	} else if changed {
		h.stallBegins = make(chan struct{})
	}
	if stalled {
		h.beginProbation()
	} else if h.probesLeft > 0 && !h.probing {
		h.probing = true
		time.AfterFunc(probeEvery, h.probeOnce)
	}
	h.mu.Unlock()
	if changed {
		h.stallChanged(stalled)
	}
	if stalled || !h.idle() {
		h.timer.Reset(lookEvery)
		return
	}
	h.watching.Store(false)
	if !h.idle() { // a call that began just now has found watching set
		h.watch()
	}
}

// beginProbation starts the probes anew. The caller holds mu.
func (h *dirHealth) beginProbation() {
	switch {
	case h.probesLeft > 0: // the directory has not recovered from the last stall
	case h.probation > 0 && time.Since(h.recovered) < relapseWithin:
		h.probation = min(2*h.probation, longestProbation)
	default:
		h.probation = firstProbation
	}
	h.probesLeft = h.probes()
}

// probes is the number of probes of a whole probation. The caller holds mu.
func (h *dirHealth) probes() int { return int(h.probation / probeEvery) }

// probeOnce makes one probe. Its fsync may be slow on a sound disk, so a probe that hangs is no stall: it only delays the recovery.
func (h *dirHealth) probeOnce() {
	h.mu.Lock()
	closed := h.closed
	h.mu.Unlock()
	if closed {
		return
	}
	h.probe()

	h.mu.Lock()
	first := !h.stalled && h.probesLeft == h.probes() && !h.closed
	if !h.stalled {
		h.probesLeft--
	}
	recovered := h.probesLeft == 0 && !h.closed
	if h.probing = h.probesLeft > 0 && !h.stalled; h.probing {
		time.AfterFunc(probeEvery, h.probeOnce)
	}
	if recovered {
		h.recovered = time.Now()
	}
	h.mu.Unlock()
	if first || recovered {
		h.onRecovery(recovered)
	}
}

// isStalled says that a call has exceeded the timeout and is still in flight.
func (h *dirHealth) isStalled() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.stalled
}

// whenStalled returns a channel that is closed if the directory is stalled, or as soon as it is. A nil dirHealth never stalls.
func (h *dirHealth) whenStalled() <-chan struct{} {
	if h == nil {
		return nil
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.stallBegins
}

// degradation says why the replicas in the directory are degraded.
func (h *dirHealth) degradation() metadata.Degradation {
	h.mu.Lock()
	left, all := h.probesLeft, h.probes()
	h.mu.Unlock()
	switch {
	case left > 0 && left == all:
		return metadata.Stalled
	case h.full():
		return metadata.DiskFull
	case left > 0:
		return metadata.OnProbation
	}
	return metadata.Healthy
}

// close ends the looks and the probes. It does not wait for a probe that hangs.
func (h *dirHealth) close() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.closed = true
}

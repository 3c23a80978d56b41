package replication

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/gregor-broker/gregor/internal/diskwatch"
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
)

// dirHealth is what follows from the stalls of one log directory: the rejection of requests, and the probation.
type dirHealth struct {
	*diskwatch.Watch
	dirEvents
	// rejects says that requests for the replicas are rejected, because they would hang.
	rejects atomic.Bool

	mu     sync.Mutex
	closed bool
	// probesLeft is above 0 from the beginning of a stall to the recovery.
	probesLeft int
	probing    bool
	probation  time.Duration
	recovered  time.Time
}

// dirEvents connects a dirHealth with its manager. timeout and full must not block.
type dirEvents struct {
	// timeout is log.dir.stall.timeout.ms; 0 means that nothing is a stall.
	timeout func() time.Duration
	probe   func()
	// full says whether the directory is full. It does no I/O.
	full func() bool
	// stallChanged is called when a stall begins, and when its calls have returned.
	stallChanged func(stalled bool)
	// onRecovery is called when the probation begins, and when it is over.
	onRecovery func(over bool)
}

func newDirHealth(watch *diskwatch.Watch, events dirEvents) *dirHealth {
	h := &dirHealth{Watch: watch, dirEvents: events}
	watch.OnStall(events.timeout, h.onStall)
	return h
}

// disk is the watch of the replica's log directory, or nil.
func (p *Partition) disk() *diskwatch.Watch {
	if h := p.dirHealth.Load(); h != nil {
		return h.Watch
	}
	return nil
}

// beginRequest counts an append or a read.
func (p *Partition) beginRequest() diskwatch.Call { return p.disk().Begin(diskwatch.Request) }

// beginLongCall counts a call that may wait for the replica's locks or for its log's housekeeping.
func (p *Partition) beginLongCall() diskwatch.Call { return p.disk().Begin(diskwatch.Long) }

func (h *dirHealth) onStall(stalled bool) {
	h.mu.Lock()
	closed := h.closed
	if stalled {
		h.beginProbation()
	} else if h.probesLeft > 0 && !h.probing {
		h.probing = true
		time.AfterFunc(probeEvery, h.probeOnce)
	}
	h.mu.Unlock()
	if !closed {
		h.stallChanged(stalled)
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
	stalled := h.Stalled()
	first := !stalled && h.probesLeft == h.probes() && !h.closed
	if !stalled {
		h.probesLeft--
	}
	recovered := h.probesLeft == 0 && !h.closed
	if h.probing = h.probesLeft > 0 && !stalled; h.probing {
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

// close ends the events and the probes. It does not wait for a probe that hangs.
func (h *dirHealth) close() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.closed = true
}

package storage

import (
	"math"
	"slices"
	"time"

	agreed "github.com/gregor-broker/gregor/internal/compaction"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/cleaner"
	"github.com/gregor-broker/gregor/storage/logfile"
)

// cleanJob is what a clean of a log would do.
type cleanJob struct {
	log        *Log
	from, upTo int64 // the dirty part that may be cleaned; both ends are where segments begin, save from
	cleanBytes int64 // below from
	dirtyBytes int64 // in [from, upTo)
	overdue    bool  // there are dirty records older than max.compaction.lag.ms, foreign gaps, or copied records
	prepares   bool  // see compaction.prepare
	searches   bool  // the job prepares by a search for foreign gaps, and not by a roll
	removes    bool  // see planRemovals
	removable  int64 // bytes of tombstones and markers that may go
	// These describe the log when the job was made. state is nil if the log does not follow the rules of internal/compaction.
	truncations, end int64
	state            *agreed.State
}

// ratio is the dirty share of what can be cleaned.
func (j *cleanJob) ratio() float64 {
	if j.cleanBytes+j.dirtyBytes == 0 {
		return 0
	}
	return float64(j.dirtyBytes) / float64(j.cleanBytes+j.dirtyBytes)
}

// due says whether the log is to be cleaned now.
func (j *cleanJob) due() bool {
	return j.prepares || j.removes || j.dirtyBytes > 0 && (j.overdue || j.ratio() > j.log.cfg.Load().MinCleanableRatio)
}

// done notes that everything below end is clean.
func (j *cleanJob) done(end int64) {
	l := j.log
	l.dir.ckptMu.Lock()
	defer l.dir.ckptMu.Unlock()
	if l.truncations == j.truncations { // else it was truncated since, perhaps to below end
		if cleaned := l.cleaned.Load(); cleaned < end || cleaned > j.end { // a job can begin below the checkpoint
			l.cleaned.Store(end)
		}
	}
}

// cleanable works out what there is to clean in a log at now.
func (l *Log) cleanable(now time.Time) (cleanJob, error) {
	j := cleanJob{log: l}
	l.dir.ckptMu.Lock()
	j.from, j.truncations, j.end, j.state = l.cleaned.Load(), l.truncations, l.LogEndOffset(), l.Compaction()
	l.dir.ckptMu.Unlock()
	if j.state != nil && j.from <= j.end {
		j.from = min(j.from, j.state.Clean) // the checkpoint may be that of a clean without the rules
	}
	if start := l.start.Load(); j.from < start || j.from > j.end {
		j.from = start // never cleaned, or the log is another by now: all of it is dirty
	}
	segs := *l.segs.Load()
	sealed := segs[:len(segs)-1]
	j.planForeignGaps(segs[len(sealed)].base)
	if l.cfg.Load().MinCompactionLagMs == math.MaxInt64 { // as with log.deletion.paused: nothing may be removed, not even in the clean part
		j.upTo = j.from
		return j, nil
	}
	n := len(sealed) // as many segments may be cleaned
	if below := l.cleanableForCopy(now, min(l.decidedBelow(), segs[n].base)); below < segs[n].base {
		n = max(floorSegment(sealed, below), 0)
	}
	first := max(floorSegment(sealed, j.from), 0)
	n, err := l.oldEnough(sealed[:n], first, now)
	if err != nil {
		return j, err
	}
	j.upTo = segs[n].base
	j.planCopiedRecords(segs[len(sealed)].base)
	for _, s := range sealed[:n] {
		if s.base < j.from && s != sealed[first] {
			j.cleanBytes += s.size.Load()
		} else {
			j.dirtyBytes += s.size.Load()
		}
	}
	if j.upTo <= j.from {
		j.upTo, j.dirtyBytes = j.from, 0
	} else if !j.overdue {
		j.overdue, err = l.overdue(sealed[first:n], now)
	}
	if clean := min(floorSegment(segs, j.from), n); clean > 0 && j.state != nil {
		j.planRemovals(segs[:clean], segs[clean].base, now.UnixMilli())
	}
	if !j.due() {
		j.prepares = l.activeIsOverdue(now)
	}
	return j, err
}

// decidedBelow is the offset below which committed markers decide all transactions. That is the last stable offset, unless the producers
// come from a snapshot above the high watermark: then any transaction may have ended with a marker that an election can still replace.
func (l *Log) decidedBelow() int64 {
	if l.hw.Load() < l.txnsKnownFrom.Load() {
		return l.start.Load()
	}
	return l.LastStableOffset()
}

// oldEnough cuts segs at the first dirty one with a record younger than min.compaction.lag.ms.
func (l *Log) oldEnough(segs []*segment, first int, now time.Time) (int, error) {
	lag := l.cfg.Load().MinCompactionLagMs
	if lag <= 0 {
		return len(segs), nil
	}
	for i := first; i < len(segs); i++ {
		// A doubtful one can wait until all of it was in the log for so long.
		if age, err := segs[i].olderThan(now.UnixMilli()-lag+1, l.cfg.Load()); err != nil || age != old {
			return i, err
		}
	}
	return len(segs), nil
}

// overdue says whether a dirty segment begins with a batch older than max.compaction.lag.ms.
func (l *Log) overdue(dirty []*segment, now time.Time) (bool, error) {
	lag := l.cfg.Load().MaxCompactionLagMs
	if lag == math.MaxInt64 {
		return false, nil
	}
	for _, s := range dirty {
		ts, err := s.firstTimestamp()
		if err != nil {
			return false, err
		}
		if ts > 0 && ts < now.UnixMilli()-lag {
			return true, nil
		}
	}
	return false, nil
}

// activeIsOverdue says that the active segment must be rolled for max.compaction.lag.ms. Otherwise only an append would roll it.
func (l *Log) activeIsOverdue(now time.Time) bool {
	lag := l.cfg.Load().MaxCompactionLagMs
	if lag == math.MaxInt64 {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	// Records with old timestamps must not cause a roll in each round of the cleaner.
	return l.tail.size > 0 && now.Sub(l.active.created).Milliseconds() > lag
}

// firstTimestamp is the greatest timestamp of a sealed segment's first batch, -1 if it has none.
func (s *segment) firstTimestamp() (int64, error) {
	h, err := s.acquire()
	if err != nil {
		return 0, err
	}
	defer h.Release()
	size := s.size.Load() // a truncation may shorten the file until the handle is held
	if size == 0 {
		return -1, nil
	}
	r := logfile.NewHeaderReader(h.File, size)
	defer r.Free()
	var b protocol.Batch
	if b, _, err = r.Header(0); err != nil {
		return 0, err
	}
	return b.MaxTimestamp(), nil
}

// planRemovals turns a job that is not due into a rewrite of the clean segments below end, if min.cleanable.dirty.ratio of their bytes
// can go, or if a tombstone or a marker could have gone max.compaction.lag.ms ago. Such a job has no dirty part, so the clean offsets of
// all replicas keep the pace that new records set.
func (j *cleanJob) planRemovals(segs []*segment, end, nowMs int64) {
	l := j.log
	cfg, notes := l.cfg.Load(), l.notes.Load()
	if len(notes.Waiting) == 0 {
		return
	}
	start, below := l.start.Load(), min(end, l.removalLimits(cfg, true, nowMs).RemoveBelow)
	for _, run := range notes.Waiting {
		if start < run.End && run.End <= below {
			j.removable += run.Bytes
		}
	}
	var size int64
	for _, s := range segs {
		size += s.size.Load()
	}
	if !j.due() && (j.removable > int64(cfg.MinCleanableRatio*float64(size)) || l.hasOverdueRemoval(end, nowMs)) {
		j.from, j.upTo, j.removes = end, end, true
	}
}

// hasOverdueRemoval says whether a tombstone or a marker below end has been removable for max.compaction.lag.ms. That wait spares a busy
// log any additional clean. Only the runs count that a clean up to end replaces, or the log would stay due.
func (l *Log) hasOverdueRemoval(end, nowMs int64) bool {
	cfg := l.cfg.Load()
	if cfg.MaxCompactionLagMs >= nowMs {
		return false
	}
	start, below := l.start.Load(), l.removalLimits(cfg, true, nowMs-cfg.MaxCompactionLagMs).RemoveBelow
	return slices.ContainsFunc(l.notes.Load().Waiting, func(run cleaner.WaitingRun) bool {
		return start < run.End && run.End <= end && run.FirstEnd <= below
	})
}

// planCopiedRecords makes a log due that has copied records which its leader had already compacted. They are smaller than what
// the leader cleaned, so they may neither fill a segment nor reach the dirty ratio, and the log would hold back the tombstones of
// all replicas for good. Each clean rewrites the whole log, so the log is not due before one clean can reach the end of these records,
// which min.compaction.lag.ms may delay. activeBase is the base of the active segment.
//
// A full follower stops copying before the basis, and only a clean gives it the room to continue. So it cleans what it has.
func (j *cleanJob) planCopiedRecords(activeBase int64) {
	l := j.log
	basis := l.notes.Load().CopiedBasis
	if l.Full() != nil {
		basis = min(basis, l.decidedBelow())
	}
	if j.state != nil && basis > max(j.state.Clean, l.start.Load()) && basis <= l.decidedBelow() {
		j.overdue = j.overdue || basis <= j.upTo
		j.prepares = j.prepares || basis > activeBase
	}
}

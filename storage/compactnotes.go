package storage

import (
	"slices"

	agreed "github.com/gregor-broker/gregor/internal/compaction"
)

// cleanerNotes are what the cleaner has to know about the clean part of a log under the rules of internal/compaction. They are stored
// with the log's state, so that neither a restart nor a move changes when the log is due or when a tombstone may go. Other replicas do
// not learn of them. The slices are never changed in place.
type cleanerNotes struct {
	// Releases take the place of Kafka's delete horizons. Writing a horizon into the batches needs room for a copy of each segment,
	// which a disk that is full of held tombstones does not have.
	Releases []release `json:"releases,omitempty"`
	// Waiting are the tombstones and markers that a later clean can remove. They count as clean bytes, so without this note they would
	// delay each clean more than the last.
	Waiting []waitingRun `json:"waiting,omitempty"`
	// CopiedBasis is the last basis that a follower with records has taken from its leader; see planCopiedRecords.
	CopiedBasis int64 `json:"copiedBasis,omitempty"`
	// EarlierCleans are the clean offsets before the last two cleans, the oldest first.
	EarlierCleans [2]int64 `json:"earlierCleans,omitzero"`
}

// release is a removal offset with the time at which the log had it. No replica has had a record since then that a tombstone or a marker
// below the offset cancels, so their delete.retention.ms counts from that time. Releases ascend by offset.
type release struct {
	Offset int64 `json:"offset"`
	TimeMs int64 `json:"timeMs"`
}

// waitingRun sums up the tombstones and markers between the previous run and End.
type waitingRun struct {
	// FirstEnd is the offset after the first of them. It is 0 in the notes of release 0.8, which costs at most one clean. STORED(0.8)
	FirstEnd int64 `json:"firstEnd"`
	End      int64 `json:"end"`
	Bytes    int64 `json:"bytes"`
}

// within drops what the notes say beyond a state, because those offsets may get other records.
func (n cleanerNotes) within(s agreed.State) cleanerNotes {
	if i := slices.IndexFunc(n.Releases, func(r release) bool { return r.Offset > s.Removal }); i >= 0 {
		n.Releases = append(n.Releases[:i:i], release{s.Removal, n.Releases[i].TimeMs})
	}
	if i := slices.IndexFunc(n.Waiting, func(r waitingRun) bool { return r.End > s.Clean }); i >= 0 {
		n.Waiting = n.Waiting[:i]
	}
	n.CopiedBasis = min(n.CopiedBasis, s.Basis.Offset)
	n.EarlierCleans = [2]int64{min(n.EarlierCleans[0], s.Clean), min(n.EarlierCleans[1], s.Clean)}
	return n
}

// CleanBeforeLastTwo is the clean offset that the log had before its cleaner raised it the last two times.
func (l *Log) CleanBeforeLastTwo() int64 { return l.notes.Load().EarlierCleans[0] }

func (n cleanerNotes) releasedBelow() int64 {
	if len(n.Releases) == 0 {
		return 0
	}
	return n.Releases[len(n.Releases)-1].Offset
}

// expiredBelow is the offset below which tombstones and markers have had their retention.
func (n cleanerNotes) expiredBelow(nowMs, retentionMs int64) (offset int64) {
	for _, r := range n.Releases {
		if nowMs-r.TimeMs >= retentionMs {
			offset = r.Offset
		}
	}
	return offset
}

// maxReleases bounds the notes. The offsets of a release that is dropped wait for the next release, which delays them by about a
// fifteenth of delete.retention.ms at most.
const maxReleases = 32

// withRelease adds a release, and drops those that say least.
func (n cleanerNotes) withRelease(next release, retentionMs int64) cleanerNotes {
	expired := n.expiredBelow(next.TimeMs, retentionMs)
	all := slices.DeleteFunc(append(slices.Clone(n.Releases), next), func(r release) bool { return r.Offset < expired })
	if len(all) > maxReleases {
		span := func(i int) int64 { return all[i+1].TimeMs - all[i-1].TimeMs }
		closest := 1
		for i := 2; i < len(all)-1; i++ {
			if span(i) < span(closest) {
				closest = i
			}
		}
		all = slices.Delete(all, closest, closest+1)
	}
	n.Releases = all
	return n
}

// waitingRuns collects the runs of a clean.
type waitingRuns struct {
	runs  []waitingRun
	bytes int64
}

// A run ends when it has runShare of the bytes so far, and at least minRunBytes. So a log has few runs, and a limit in the middle
// of a run hides few bytes.
const (
	runShare    = 1.0 / 8
	minRunBytes = 512
)

func (w *waitingRuns) add(end, bytes int64) {
	if n := len(w.runs); n == 0 || w.runs[n-1].Bytes >= max(int64(runShare*float64(w.bytes)), minRunBytes) {
		w.runs = append(w.runs, waitingRun{FirstEnd: end})
	}
	run := &w.runs[len(w.runs)-1]
	run.End, run.Bytes = end, run.Bytes+bytes
	w.bytes += bytes
}

// withWaiting replaces the runs below the end of a clean.
func (n cleanerNotes) withWaiting(runs []waitingRun, end int64) cleanerNotes {
	above := slices.DeleteFunc(slices.Clone(n.Waiting), func(r waitingRun) bool { return r.End <= end })
	n.Waiting = slices.Concat(runs, above)
	return n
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
	start, below := l.start.Load(), min(end, l.removalLimits(cfg, true, nowMs).removeBelow)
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
	start, below := l.start.Load(), l.removalLimits(cfg, true, nowMs-cfg.MaxCompactionLagMs).removeBelow
	return slices.ContainsFunc(l.notes.Load().Waiting, func(run waitingRun) bool {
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

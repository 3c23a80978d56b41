package cleaner

import (
	"slices"

	agreed "github.com/gregor-broker/gregor/internal/compaction"
)

// Notes are what the cleaner has to know about the clean part of a log under the rules of internal/compaction. They are stored
// with the log's state, so that neither a restart nor a move changes when the log is due or when a tombstone may go. Other replicas do
// not learn of them. The slices are never changed in place.
type Notes struct {
	// Releases take the place of Kafka's delete horizons. Writing a horizon into the batches needs room for a copy of each segment,
	// which a disk that is full of held tombstones does not have.
	Releases []Release `json:"releases,omitempty"`
	// Waiting are the tombstones and markers that a later clean can remove. They count as clean bytes, so without this note they would
	// delay each clean more than the last.
	Waiting []WaitingRun `json:"waiting,omitempty"`
	// CopiedBasis is the last basis that a follower with records has taken from its leader.
	CopiedBasis int64 `json:"copiedBasis,omitempty"`
	// EarlierCleans are the clean offsets before the last two cleans, the oldest first.
	EarlierCleans [2]int64 `json:"earlierCleans,omitzero"`
}

// Release is a removal offset with the time at which the log had it. No replica has had a record since then that a tombstone or a marker
// below the offset cancels, so their delete.retention.ms counts from that time. Releases ascend by offset.
type Release struct {
	Offset int64 `json:"offset"`
	TimeMs int64 `json:"timeMs"`
}

// WaitingRun sums up the tombstones and markers between the previous run and End.
type WaitingRun struct {
	// FirstEnd is the offset after the first of them. It is 0 in the notes of release 0.8, which costs at most one clean. STORED(0.8)
	FirstEnd int64 `json:"firstEnd"`
	End      int64 `json:"end"`
	Bytes    int64 `json:"bytes"`
}

// Within drops what the notes say beyond a state, because those offsets may get other records.
func (n Notes) Within(s agreed.State) Notes {
	if i := slices.IndexFunc(n.Releases, func(r Release) bool { return r.Offset > s.Removal }); i >= 0 {
		n.Releases = append(n.Releases[:i:i], Release{s.Removal, n.Releases[i].TimeMs})
	}
	if i := slices.IndexFunc(n.Waiting, func(r WaitingRun) bool { return r.End > s.Clean }); i >= 0 {
		n.Waiting = n.Waiting[:i]
	}
	n.CopiedBasis = min(n.CopiedBasis, s.Basis.Offset)
	n.EarlierCleans = [2]int64{min(n.EarlierCleans[0], s.Clean), min(n.EarlierCleans[1], s.Clean)}
	return n
}

func (n Notes) ReleasedBelow() int64 {
	if len(n.Releases) == 0 {
		return 0
	}
	return n.Releases[len(n.Releases)-1].Offset
}

// ExpiredBelow is the offset below which tombstones and markers have had their retention.
func (n Notes) ExpiredBelow(nowMs, retentionMs int64) (offset int64) {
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

// WithRelease adds a release, and drops those that say least.
func (n Notes) WithRelease(next Release, retentionMs int64) Notes {
	expired := n.ExpiredBelow(next.TimeMs, retentionMs)
	all := slices.DeleteFunc(append(slices.Clone(n.Releases), next), func(r Release) bool { return r.Offset < expired })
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
	Runs  []WaitingRun
	bytes int64
}

// A run ends when it has runShare of the bytes so far, and at least minRunBytes. So a log has few runs, and a limit in the middle
// of a run hides few bytes.
const (
	runShare    = 1.0 / 8
	minRunBytes = 512
)

func (w *waitingRuns) add(end, bytes int64) {
	if n := len(w.Runs); n == 0 || w.Runs[n-1].Bytes >= max(int64(runShare*float64(w.bytes)), minRunBytes) {
		w.Runs = append(w.Runs, WaitingRun{FirstEnd: end})
	}
	run := &w.Runs[len(w.Runs)-1]
	run.End, run.Bytes = end, run.Bytes+bytes
	w.bytes += bytes
}

// WithWaiting replaces the runs below the end of a clean.
func (n Notes) WithWaiting(runs []WaitingRun, end int64) Notes {
	above := slices.DeleteFunc(slices.Clone(n.Waiting), func(r WaitingRun) bool { return r.End <= end })
	n.Waiting = slices.Concat(runs, above)
	return n
}

package share

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/coordinator/runtime"
)

// LogEnds is what a leader knows about the log that a stored state refers to.
type LogEnds struct {
	// LeaderEpoch is the state's leader epoch, as the leader read it from the [Summary].
	LeaderEpoch int32
	// EpochEnd is the offset at which that epoch ends in the leader's log. From there on the log has
	// records that the state knows nothing about.
	EpochEnd int64
	// LogEnd is the leader's log end offset.
	LogEnd int64
}

// Load is [Shard.Read] for a leader whose log may have lost its end. If the state is of an earlier
// leader, Load first lowers the state to the end of that leader's epoch. It responds with
// FENCED_STATE_EPOCH if ends is about another leader epoch than the state's; the leader then reads
// the summary again.
func (s *Shard) Load(now time.Time, t runtime.Ticket, k Key, leaderEpoch int32, ends LogEnds) runtime.Result {
	st := s.states[k]
	if st == nil || st.leaderEpoch >= leaderEpoch || s.exists(k) != nil {
		return s.Read(now, t, k, leaderEpoch)
	}
	if st.leaderEpoch != ends.LeaderEpoch {
		return errorResult(t, kerr.FencedStateEpoch)
	}
	end := ends.LogEnd
	if st.anchored {
		end = ends.EpochEnd
	}
	next := st.lowered(now, end)
	if next == nil {
		return s.Read(now, t, k, leaderEpoch)
	}
	next.leaderEpoch, next.anchored = leaderEpoch, true
	return responseResult(t, &State{StateEpoch: next.stateEpoch, Start: next.start, Batches: next.batches}, snapshotRecords(k, next)...)
}

// Lower lowers states as [Shard.Load] does, but to ends that the caller knows. A cluster link needs
// this at its switch, because the states that it copied have no leader epoch that could be trusted.
// Lower responds with the number of changed states, as an int.
func (s *Shard) Lower(now time.Time, t runtime.Ticket, endOf func(Key) (end int64, ok bool)) runtime.Result {
	var records []runtime.Record
	changed := 0
	for _, k := range s.sortedKeys() {
		end, ok := endOf(k)
		if !ok {
			continue
		}
		if next := s.states[k].lowered(now, end); next != nil {
			records = append(records, snapshotRecords(k, next)...)
			changed++
		}
	}
	r := responseResult(t, changed, records...)
	r.Divisible = true
	return r
}

// lowered returns the state without the offsets from end on, because other records get those
// offsets. It returns nil if the state has none of them.
func (s *state) lowered(now time.Time, end int64) *state {
	if n := len(s.batches); s.start <= end && (n == 0 || s.batches[n-1].Last < end) {
		return nil
	}
	next := *s
	next.start, next.batches, next.complete = min(s.start, end), nil, 0
	for _, b := range s.batches {
		if b.First < end {
			b.Last = min(b.Last, end-1)
			next.batches, next.complete = append(next.batches, b), unknown
		}
	}
	next.snapshotEpoch++
	next.written = now.UnixMilli()
	return &next
}

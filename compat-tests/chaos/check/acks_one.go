package check

import (
	"slices"
	"time"

	"github.com/gregor-broker/gregor/compat-tests/chaos/history"
)

const (
	// lateAfter is how long a leader waits for a follower before it acknowledges acks=1 without it (rule 23).
	lateAfter = int64(time.Second)
	// catchUp is how long a follower may still lack records after its failure has ended.
	catchUp = int64(5 * time.Second)
)

// excuseAcksOne takes an acknowledgement with acks=1 for unknown if nobody read the record at its offset, and two failures explain that.
// All other acknowledgements with acks=1 are judged like those with acks=all.
func (a *analysis) excuseAcksOne() {
	var failures []*history.Op
	for i := range a.ops {
		if a.ops[i].F == history.Failing {
			failures = append(failures, &a.ops[i])
		}
	}
	excused := 0
	for i := range a.ops {
		op := &a.ops[i]
		isMissing := func(s *history.Sent) bool { return s.AcksOne && !slices.Contains(a.log[s.Key][s.Offset], s.Value) }
		if op.Type == history.OK && slices.ContainsFunc(op.Sends(), isMissing) && metTwoFailures(op, failures) {
			op.Type = history.Info
			excused++
		}
	}
	if excused > 0 {
		a.note("P3 %d records with acks=1 were not read: a follower was late, and the leader failed before it had caught up", excused)
	}
}

// metTwoFailures tells whether another broker was late when the leader acknowledged a send, and the leader failed before that broker had caught up.
func metTwoFailures(send *history.Op, failures []*history.Op) bool {
	return slices.ContainsFunc(failures, func(follower *history.Op) bool {
		isBehindAt := func(t int64) bool { return t-catchUp <= follower.Returned }
		wasLate := follower.Broker != send.Broker && follower.Invoked+lateAfter <= send.Returned && isBehindAt(send.Invoked)
		return wasLate && slices.ContainsFunc(failures, func(leader *history.Op) bool {
			return leader.Broker == send.Broker && leader.Returned >= send.Invoked && isBehindAt(leader.Invoked)
		})
	})
}

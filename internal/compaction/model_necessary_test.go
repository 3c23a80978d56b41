package compaction

import (
	"testing"

	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// afterCopying changes the result of rule C3.
func afterCopying(change func(before State, after *State, log Extent, leader State)) func(*rules) {
	return func(r *rules) {
		r.copying = func(s State, log Extent, leader State) State {
			after := s.Copying(log, leader)
			change(s, &after, log, leader)
			return after
		}
	}
}

// withoutReason makes rule C4 overlook one reason, by hiding its evidence.
func withoutReason(hide func(leader, follower *State)) func(*rules) {
	return func(r *rules) {
		r.judge = func(leader State, leaderStart int64, leaderHas func(Position) bool, follower State, log Extent) Reason {
			hide(&leader, &follower)
			return Judge(leader, leaderStart, leaderHas, follower, log)
		}
	}
}

// withOneSource fixes that argument of rule C6.
func withOneSource(oneSource bool) func(*rules) {
	return func(r *rules) {
		r.copyingGaps = func(s State, log Extent, leader State, _ bool, hasGap func(from, to int64) bool) (State, Reason) {
			return s.CopyingGaps(log, leader, oneSource, hasGap)
		}
	}
}

// TestModelNeedsEachRule takes one part of the rules away at a time, and expects a finding. That also shows that the model can see
// these faults. Run it with -v for the shortest way to each finding.
func TestModelNeedsEachRule(t *testing.T) {
	t.Parallel()
	var (
		calm        = scenario{replicas: 2, writes: oneKey, offsets: 2, epochs: 1, may: mayElect}
		endedHold   = scenario{replicas: 3, writes: oneKey, offsets: 2, epochs: 1, may: mayElect | mayEndHold}
		unclean     = scenario{replicas: 3, writes: onlyPuts, offsets: 2, epochs: 1, uncleanElections: 1, may: mayElect}
		threeEpochs = scenario{replicas: 3, writes: onlyPuts, offsets: 2, epochs: 3, may: mayElect}
		upgrade     = scenario{replicas: 2, writes: oneKey, offsets: 2, epochs: 1, may: mayBeginLegacy}
		upgrade3    = scenario{replicas: 3, writes: oneKey, offsets: 2, epochs: 1, may: mayElect | mayBeginLegacy}
	)
	for _, test := range []struct {
		name   string
		remove func(*rules)
		in     scenario
		want   finding
	}{
		{"C1 the hold", func(r *rules) { r.held = func(s State, _ int64) State { return s.Held(s.Clean) } }, calm, needlessStartOver},
		{"C1 the cleaner's limit", func(r *rules) { r.keepFrom = func(State) uint8 { return maxOffsets } }, calm, extraKey},
		{
			"C1 the clean offset after the response",
			func(r *rules) { r.notedClean = func(report State, _ Extent, _ State) int64 { return report.Clean } },
			scenario{replicas: 3, writes: onlyPuts, offsets: 3, epochs: 1, may: mayElect},
			needlessStartOver,
		},
		{
			"C2 clearing the transactional flag", func(r *rules) { r.clearsFlag = false },
			scenario{replicas: 2, writes: []batch{putA, txnPutA, commitMarker}, offsets: 3, epochs: 1},
			openTransaction,
		},
		{"C2 the first batch of each epoch", func(r *rules) { r.keepsFirstBatches = false }, threeEpochs, undetectedDivergence},
		{"C2 a batch of epoch 0", func(r *rules) { r.epochBeforeFirstBatch = func(*log) epoch { return epochZero } }, threeEpochs.with(mayUseEpochZero), undetectedDivergence},
		{
			"C2 the high watermark as the basis",
			func(r *rules) {
				r.beforeClean = func(s State, _, cleanerEnd Position) State { return s.BeforeClean(cleanerEnd) }
			},
			scenario{replicas: 2, writes: transactions, offsets: 2, epochs: 1, uncleanElections: 1, may: mayElect},
			openTransaction,
		},
		{"C3 the clean offset of an empty log", afterCopying(func(_ State, after *State, log Extent, _ State) {
			if log.IsEmpty() {
				after.Clean, after.Removal = 0, 0
			}
		}), calm, needlessStartOver},
		{"C3 the leader's removal offset", afterCopying(func(before State, after *State, _ Extent, _ State) {
			after.Removal = min(before.Removal, after.Clean)
		}), endedHold, extraKey},
		{"C3 the limit of the removal offset", afterCopying(func(_ State, after *State, _ Extent, leader State) {
			after.Removal = max(after.Removal, leader.Removal)
		}), endedHold, invalidState},
		{"C3 the leader's basis", afterCopying(func(before State, after *State, _ Extent, _ State) { after.Basis = before.Basis }), unclean, missingKey},
		{"C4 the removal offset", withoutReason(func(leader, _ *State) { leader.Removal = 0 }), endedHold, extraKey},
		{"C4 the basis", withoutReason(func(_, follower *State) { follower.Basis = Position{} }), unclean, missingKey},
		{"C4 the origin", withoutReason(func(leader, follower *State) { follower.Origin = leader.Origin }), unclean, extraKey},
		{"C5", func(r *rules) { r.elected = func(s State, _ Position, _ int32) State { return s } }, unclean, memberStartsOver},
		{"C6 starting over", withOneSource(true), upgrade, extraKey},
		{"C6 the exception for one source", withOneSource(false), upgrade, endlessCopy},
		{"C6 one source under the rules", func(r *rules) { r.keepsOneSource = true }, upgrade, extraKey},
		{"C6 the leader's foreign offset", func(r *rules) {
			r.copyingGaps = func(s State, log Extent, leader State, oneSource bool, hasGap func(from, to int64) bool) (State, Reason) {
				_, reason := s.CopyingGaps(log, leader, oneSource, hasGap)
				return s, reason
			}
		}, upgrade3, extraKey},
		{
			"C6 the search for foreign gaps", func(r *rules) { r.endOfForeignGaps = func(_ *log, s State) int64 { return s.Foreign } },
			scenario{replicas: 2, writes: onlyPuts, offsets: 3, epochs: 1, may: mayRestart},
			needlessStartOver,
		},
	} {
		t.Run(test.name, func(t *testing.T) {
			changed := product
			test.remove(&changed)
			expect(t, changed, test.in, test.want)
		})
	}
}

// A replica copies a record from a leader that is not clean yet, and must then not claim the clean offset of its first leader.
func TestModelNeedsALowerCleanOffset(t *testing.T) {
	testutil.OnlyInFull(t, "searches 200,000 states")
	t.Parallel()
	changed := product
	afterCopying(func(before State, after *State, log Extent, _ State) {
		if !log.IsEmpty() {
			after.Clean = before.Clean
		}
	})(&changed)
	expect(t, changed, scenario{replicas: 3, writes: oneKey, offsets: 3, epochs: 1, may: mayElect | mayEndHold}, extraKey)
}

package compaction

// This file has the two inputs of a search: the rules, and what may happen.

// rules are the functions through which the model uses the rules. A test replaces one of them to show that it is necessary.
type rules struct {
	held        func(s State, lowestClean int64) State
	beforeClean func(s State, highWatermark, cleanerEnd Position) State
	afterClean  func(s State, end int64) State
	copying     func(s State, log Extent, leader State) State
	copyingGaps func(s State, log Extent, leader State, oneSource bool, hasGap func(from, to int64) bool) (State, Reason)
	judge       func(leader State, leaderStart int64, leaderHas func(Position) bool, follower State, log Extent) Reason
	elected     func(s State, end Position, epoch int32) State

	// The rest is the model's version of what storage and replication do with files, batches and locks.
	notedClean            func(report State, log Extent, leader State) int64
	keepFrom              func(State) uint8
	endOfForeignGaps      func(*log, State) int64
	epochBeforeFirstBatch func(*log) epoch
	clearsFlag            bool
	keepsFirstBatches     bool
	// keepsOneSource lets a copy count as coming from one source although the follower began it without the rules.
	keepsOneSource bool
}

var product = rules{
	held:        State.Held,
	beforeClean: func(s State, highWatermark, _ Position) State { return s.BeforeClean(highWatermark) },
	afterClean:  State.AfterClean,
	copying:     State.Copying,
	copyingGaps: State.CopyingGaps,
	judge:       Judge,
	elected:     State.Elected,

	notedClean:            func(report State, log Extent, leader State) int64 { return report.Copying(log, leader).Clean },
	keepFrom:              func(s State) uint8 { return uint8(s.Removal) },
	endOfForeignGaps:      endOfForeignGaps,
	epochBeforeFirstBatch: epochBeforeFirstBatch,
	clearsFlag:            true,
	keepsFirstBatches:     true,
}

// freedom is a set of events beyond appends, fetches and cleans.
type freedom uint16

const (
	// mayElect allows any number of clean elections.
	mayElect freedom = 1 << iota
	// mayDelay lets anything happen between a request, its response, and the follower's applying the response.
	mayDelay
	// mayLeadStale allows one election after which the old leader and its followers go on until each hears of the election.
	mayLeadStale
	// mayRestart lets a replica restart before it has a state file.
	mayRestart
	// mayEndHold lets any replica raise its removal offset up to its own clean offset. That stands for a replica that is removed
	// and assigned again, and for a disk that is restored from a snapshot.
	mayEndHold
	// mayLose allows one emptied disk, lost tail or crash during a clean, and any number of lost cleaner checkpoints.
	mayLose
	// mayLoseState allows one lost or damaged state file.
	mayLoseState
	// mayBeginLegacy has all replicas begin without the rules. Each replica enables the rules at its own moment.
	mayBeginLegacy
	// mayLowerFeature lets each replica disable and enable the rules any number of times.
	mayLowerFeature
	// mayUseEpochZero begins in leader epoch 0, whose first batch the cleaner may remove. Other searches begin in epoch 1: there the
	// first batch stays, and so a copy can be unfinished with fewer offsets.
	mayUseEpochZero
)

type scenario struct {
	name     string
	replicas int
	writes   []batch
	offsets  uint8
	// epochs is the number of leader epochs in which records are written.
	epochs           uint8
	uncleanElections uint8
	may              freedom
}

func (s *scenario) allows(f freedom) bool { return s.may&f != 0 }

func (s *scenario) initialEpoch() epoch {
	if s.allows(mayUseEpochZero) {
		return epochZero
	}
	return epochZero + 1
}

// mayLackState says that a log can have gaps that its state does not account for.
func (s *scenario) mayLackState() bool {
	return s.allows(mayLoseState | mayBeginLegacy | mayLowerFeature)
}

// isCalm says that nothing is ever lost, so that no replica may start over.
func (s *scenario) isCalm() bool {
	return s.uncleanElections == 0 && !s.allows(mayEndHold|mayLose) && !s.mayLackState()
}

package compaction

// State is what a replica knows about the compaction of its log. The zero value is right for a log without gaps.
type State struct {
	// Clean is the clean offset: no record of the log is replaced, deleted or decided by a record below it. A replica that is
	// copying can have a clean offset above its log end.
	Clean int64
	// Removal is the removal offset: tombstones and markers may be missing below it. It never exceeds Clean.
	Removal int64
	// Basis is the end of the records in favor of which a cleaner has made the log's gaps.
	Basis Position
	// Origin changes when a leader's log stops being a continuation of the other replicas' logs.
	Origin int64
	// Foreign is the offset below which the log may have gaps that were made without these rules: by an older release, by
	// Apache Kafka, or before a restore.
	Foreign int64
}

// Position is an offset with the leader epoch of the record before it. The epoch is negative if it is not known.
type Position struct {
	Offset int64
	Epoch  int32
}

// Extent is the start offset and the end offset of a log.
type Extent struct{ Start, End int64 }

// IsEmpty reports whether the log has no records.
func (e Extent) IsEmpty() bool { return e.End <= e.Start }

// Report is the part of the state that a follower sends to its leader.
func (s State) Report() State { return State{Clean: s.Clean, Basis: s.Basis, Origin: s.Origin} }

// Held is rule C1: the leader's state when the followers' lowest clean offset is lowestClean. A follower that has not
// fetched in this leader epoch counts as 0.
func (s State) Held(lowestClean int64) State {
	s.Removal = max(s.Removal, min(s.Clean, lowestClean))
	return s
}

// BeforeClean is the first half of rule C2. The log must be durable up to the high watermark. The cleaner's own position is not
// enough as the basis, because the markers that decide the cleaned records may lie above that position.
func (s State) BeforeClean(highWatermark Position) State {
	if highWatermark.Offset > s.Basis.Offset {
		s.Basis = highWatermark
	}
	return s
}

// AfterClean is the second half of rule C2: the cleaner has compacted the log below end.
func (s State) AfterClean(end int64) State {
	s.Clean = max(s.Clean, end)
	return s
}

// Copying is rule C3: the state that a follower stores before it appends the records of a response with the leader's state.
// The leader's state must not have changed while the records were read.
func (s State) Copying(log Extent, leader State) State {
	if log.IsEmpty() {
		s = State{Clean: leader.Clean, Origin: leader.Origin, Foreign: s.Foreign}
	}
	s.Clean = min(s.Clean, max(log.End, leader.Clean))
	s.Removal = min(max(s.Removal, leader.Removal), s.Clean)
	if leader.Basis.Offset > max(log.End, s.Basis.Offset) {
		s.Basis = leader.Basis
	}
	return s
}

// CopyingGaps is rule C6, which a follower applies after Copying. hasGap reports whether the response lacks an offset in
// [from, to). oneSource says that all of the follower's records came from this leader in this leader epoch, and under these rules:
// the leader's log has no record whose tombstone is missing, so neither has the follower's.
func (s State) CopyingGaps(log Extent, leader State, oneSource bool, hasGap func(from, to int64) bool) (State, Reason) {
	if leader.Foreign <= log.End || !hasGap(log.End, leader.Foreign) {
		return s, None
	}
	if !oneSource && hasGap(max(log.End, s.Clean), leader.Foreign) {
		return s, ForeignGap
	}
	s.Foreign = max(s.Foreign, leader.Foreign)
	return s, None
}

// Judge is rule C4: why a follower must start over, or None. The leader asks before it looks for a diverging epoch, with the
// state that it has stored. leaderHas reports whether the leader's log contains a position.
func Judge(leader State, leaderStart int64, leaderHas func(Position) bool, follower State, log Extent) Reason {
	switch {
	case log.IsEmpty(), log.End < leaderStart: // the follower keeps none of its records
		return None
	case follower.Origin != leader.Origin:
		return OtherOrigin
	case leader.Removal > max(log.End, follower.Clean):
		return MissedRemoval
	case follower.Basis.Offset > leaderStart && !leaderHas(follower.Basis):
		return LostBasis
	}
	return None
}

// Elected is rule C5: the state of a replica that becomes the leader in an epoch, with a log that ends at end.
func (s State) Elected(end Position, epoch int32) State {
	if s.Basis.Offset <= end.Offset {
		return s
	}
	s.Basis = end
	return s.Truncated(end.Offset).NewOrigin(epoch)
}

// NewOrigin makes all followers with records start over. The origin is unique, because an epoch has one leader.
func (s State) NewOrigin(leaderEpoch int32) State {
	s.Origin = max(s.Origin, int64(leaderEpoch)<<32) + 1
	return s
}

// Truncated is the state of a log whose records from end on are removed. The basis stays as evidence for rules C4 and C5.
func (s State) Truncated(end int64) State {
	s.Clean, s.Removal = min(s.Clean, end), min(s.Removal, end)
	return s
}

// Emptied is the state of a log whose records have all been removed.
func (s State) Emptied() State { return State{Origin: s.Origin} }

// Valid reports whether the rules can have produced the state.
func (s State) Valid() bool {
	return 0 <= s.Removal && s.Removal <= s.Clean && s.Basis.Offset >= 0 && s.Origin >= 0 && s.Foreign >= 0
}

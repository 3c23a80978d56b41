package metadata

import "slices"

// PartitionID names a partition of one life of a topic.
type PartitionID struct {
	Topic     ID
	Partition int32
}

// LogEnd is how far a replica's log goes: the leader epoch of its last record, and the offset after
// that record. A log keeps the epoch when the record expires. The epoch is -1 if it is not known.
type LogEnd struct {
	Epoch  int32
	Offset int64
}

var (
	// NoLog is reported for a log that cannot be read now, for example in a failed log directory.
	NoLog = LogEnd{Epoch: -1, Offset: -1}
	// LostLog is reported for a log that was on a disk which the broker no longer has.
	LostLog = LogEnd{Epoch: -1, Offset: -2}
)

// aheadOf is the one comparison of two logs: by the epoch of the last record, then by the end
// offset. A log that an earlier version left without an epoch counts by its offset alone. STORED(0.3)
func (e LogEnd) aheadOf(other LogEnd) bool {
	if e.Epoch == other.Epoch || min(e.Epoch, other.Epoch) < 0 && e.Offset != other.Offset {
		return e.Offset > other.Offset
	}
	return e.Epoch > other.Epoch
}

// LogEnds is what brokers have reported of their logs, by partition and broker.
type LogEnds map[PartitionID]map[int32]LogEnd

// Add records what a broker reported.
func (e LogEnds) Add(p PartitionID, broker int32, end LogEnd) {
	if e[p] == nil {
		e[p] = map[int32]LogEnd{}
	}
	e[p][broker] = end
}

// of returns what was reported about a partition; nil only if nobody asks.
func (e LogEnds) of(topic ID, n int32) map[int32]LogEnd {
	if said := e[PartitionID{topic, n}]; said != nil || e == nil {
		return said
	}
	return nothingSaid
}

var nothingSaid = map[int32]LogEnd{}

// EpochStart is the first offset that a log has of a leader epoch.
type EpochStart struct {
	Epoch  int32
	Offset int64
}

// LogEpochs has the leader epochs of the logs in LogEnds, the oldest first.
type LogEpochs map[PartitionID]map[int32][]EpochStart

// Add records what a broker reported.
func (e LogEpochs) Add(p PartitionID, broker int32, epochs []EpochStart) {
	if e[p] == nil {
		e[p] = map[int32][]EpochStart{}
	}
	e[p][broker] = epochs
}

// bestLog returns the candidate with the highest log that continues the highest log of the ranked
// candidates. Taking the highest log of all would be wrong: an uncommitted record of a later epoch
// would displace committed records. Among equals the first in order of preference wins.
func (r *rules) bestLog(candidates, ranked []int32) int32 {
	if whole := r.continuingTier(candidates, ranked); len(whole) > 0 {
		candidates, ranked = whole, intersect(ranked, whole)
	}
	if len(ranked) == 0 {
		return r.highestLog(candidates)
	}
	base := r.highestLog(ranked)
	return r.highestLog(append([]int32{base}, keep(candidates, func(id int32) bool { return r.continues(id, r.ends[base]) })...))
}

func (r *rules) highestLog(ids []int32) int32 {
	best := ids[0]
	for _, id := range ids[1:] {
		if r.ends[id].aheadOf(r.ends[best]) {
			best = id
		}
	}
	return best
}

// continues says whether a replica's log has the last offset of another log in the same epoch, or
// has expired that offset.
func (r *rules) continues(id int32, other LogEnd) bool {
	epoch := int32(-1)
	for _, e := range r.epochs[id] {
		if e.Offset < other.Offset {
			epoch = e.Epoch
		}
	}
	return r.ends[id].Offset >= other.Offset && (epoch < 0 || other.Epoch < 0 || epoch == other.Epoch)
}

// silent returns the candidates that have yet to report their logs. A single candidate need not,
// because there is nothing to compare.
func (p *Partition) silent(r rules) []int32 {
	candidates := keep(p.Replicas, r.electable)
	if r.ends == nil || len(candidates) < 2 {
		return nil
	}
	return keep(candidates, func(id int32) bool {
		_, reported := r.ends[id]
		return !reported
	})
}

// UncleanElections returns, by broker, the partitions whose logs the broker has to report for an
// election by log comparison: in the next Sweep, or with forced in an ElectLeaders of the kind
// UncleanElection.
func UncleanElections(img *Image, env *Env, forced bool) map[int32][]PartitionID {
	return UncleanElectionsOn(img, env, forced)
}

// UncleanElectionsOn is UncleanElections for the partitions that Sweep looks at.
func UncleanElectionsOn(img *Image, env *Env, forced bool, brokers ...int32) map[int32][]PartitionID {
	asked := map[int32][]PartitionID{}
	running := func(id int32) bool { return img.alive(id) && img.registered(id) && img.Broker(id).Active() }
	var topic *Topic
	var r rules
	permitted := false
	for t, n := range img.partitionsOn(brokers) {
		p := t.Partitions[n]
		active := img.activeAt(t.ID, n)
		if slices.ContainsFunc(p.ISR, active) {
			continue
		}
		if t != topic {
			topic, r = t, img.rulesOf(env, t)
			permitted, r.unclean, r.ends = r.unclean || forced, false, nothingSaid
			r.recoveryWait = waitWithoutLimit
		}
		r.active = active
		// A running broker whose replica is offline is asked too: its disk may be gone for good.
		up, next := keep(p.Replicas, running), p.reassess(r)
		if len(up) < 2 || next.Leader != NoLeader || len(next.ELR) > 0 && !permitted {
			continue
		}
		for _, id := range up {
			asked[id] = append(asked[id], PartitionID{t.ID, n})
		}
	}
	return asked
}

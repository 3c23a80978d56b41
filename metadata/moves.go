package metadata

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
)

// The balancer's moves are ordinary reassignments with a mark (Partition.MoveReason). The plan itself is not stored,
// so a new controller plans again and goes on. The balancer changes no reassignment that lacks the mark.

// Move is a request of the balancer for one partition.
type Move struct {
	PartitionID
	// PartitionEpoch is that of the state on which the balancer decided.
	PartitionEpoch int32
	// Replicas is the target. nil cancels the balancer's move.
	Replicas []int32
	// Reason becomes the mark, and must not be empty.
	Reason string
	// Temporary notes the new replicas as StandIns.
	Temporary bool
	// KeepsSpares limits a cancellation to the unfinished copies, if a finished copy replaces a replica that is out of sync.
	KeepsSpares bool
	// ChangesFactor allows a target with another number of replicas, if the partition is not being reassigned.
	ChangesFactor bool
}

// StandIn is a replica on Broker that belongs on the broker For.
type StandIn struct {
	Broker int32 `json:"broker"`
	For    int32 `json:"for"`
}

// standInsAfter returns the StandIns of a move. A replica that replaces a stand-in stands in for the same broker. The former entry
// stays, because the move may be cancelled.
func (p *Partition) standInsAfter(m Move) []StandIn {
	if m.ChangesFactor {
		return p.StandIns
	}
	from := without(p.Replicas, p.Removing)
	standIns, leaving := slices.Clone(p.StandIns), without(from, m.Replicas)
	for i, id := range without(m.Replicas, from) {
		standIn := id
		if at := slices.IndexFunc(p.StandIns, func(s StandIn) bool { return s.For == id || s.Broker == id }); at >= 0 {
			// If a broker returns in the place of another replica, its stand-in stays, and stands in for that replica.
			if standIn = p.StandIns[at].Broker; standIn == id || slices.Contains(leaving, standIn) {
				continue
			}
		}
		replaced := leaving[i]
		if at := slices.Index(m.Replicas, id); slices.Contains(leaving, from[at]) {
			replaced = from[at]
		}
		if at := slices.IndexFunc(p.StandIns, func(s StandIn) bool { return s.Broker == replaced }); at >= 0 {
			standIns = append(standIns, StandIn{standIn, p.StandIns[at].For})
		} else if m.Temporary {
			standIns = append(standIns, StandIn{standIn, replaced})
		}
	}
	return standIns
}

// presentStandIns leaves out the entries that the end or the cancellation of a move has made void.
func (p *Partition) presentStandIns() (present []StandIn) {
	for _, s := range p.StandIns {
		if slices.Contains(p.Replicas, s.Broker) && (p.Reassigning() || !slices.Contains(p.Replicas, s.For)) {
			present = append(present, s)
		}
	}
	return present
}

// Pinned says that somebody chose the replicas of the partition. The balancer then moves a replica only off a broker
// that is drained or lost, and back after healing.
func (p *Partition) Pinned() bool { return p.Reassigned }

// MoveWaits says that a move of the balancer, or its cancellation, has nothing left to copy, and that some replica is out of
// sync. It may be unable to end until that replica is replaced, so it takes a new target.
func (p *Partition) MoveWaits() bool {
	return p.MoveReason != "" && p.Reassigning() && len(p.ISR) < len(p.Replicas) && len(without(p.Joining(), p.ISR)) == 0
}

// DrainShrinks says that a drain is dropping replicas without adding any. It ends only while all remaining replicas are in sync.
func (p *Partition) DrainShrinks() bool {
	return p.MoveReason == "drain" && len(p.Adding) == 0 && len(p.Removing) > 0
}

// keepsSpareCopy says that a move which only evens out the cluster has to keep its old replica: that replica is in sync, and one that
// stays is not. The reasons are those of package balance.
func (p *Partition) keepsSpareCopy() bool {
	switch p.MoveReason {
	case "return", "racks", "replicas", "bytes":
		return len(intersect(without(p.Removing, p.Adding), p.ISR)) > 0 && len(without(p.ISR, p.Removing)) < p.replicationFactor()
	}
	return false
}

// MoveReplicas decides on the balancer's requests. It never elects uncleanly, and changes the number of replicas only if asked to.
func MoveReplicas(img *Image, env *Env, moves []Move) ([]PartitionResult, []Plan) {
	edits := newPartitionEdits(img)
	results := make([]PartitionResult, len(moves))
	for i, m := range moves {
		r, t := &results[i], img.TopicByID(m.Topic)
		p := edits.get(t, m.Partition)
		if r.Partition = m.Partition; p == nil {
			r.fail(kerr.UnknownTopicOrPartition, "The partition does not exist.")
			continue
		}
		r.Topic = t.Name
		rules := img.rulesFor(env, t, m.Partition)
		rules.unclean = false
		var next *Partition
		switch {
		case p.PartitionEpoch != m.PartitionEpoch:
			r.fail(kerr.InvalidUpdateVersion, "The partition has changed.")
		case p.Reassigning() && (p.MoveReason == "" || m.Replicas != nil && (!p.MoveWaits() || m.ChangesFactor)):
			r.fail(kerr.ReassignmentInProgress, "The partition is being reassigned.")
		case m.Replicas == nil && m.KeepsSpares && p.hasSpareBesidePartialCopy():
			next = p.cancelPartialCopies(rules)
		case m.Replicas == nil:
			next = p.cancelReassignment(rules, r)
		case p.Leader == NoLeader:
			r.fail(kerr.LeaderNotAvailable, "The partition has no leader.")
		case m.Reason == "" || !img.mayMove(p, m.Replicas, m.ChangesFactor):
			r.fail(kerr.InvalidReplicaAssignment, "A new replica would be on a broker that is down or cordoned, or the number of replicas would change.")
		default:
			if next = p.reassign(m.Replicas, rules); next != p {
				next.MoveReason, next.StandIns = m.Reason, p.standInsAfter(m)
				if !p.Reassigning() {
					next.MovedFrom = p.Replicas
				}
			}
		}
		if next != nil && next != p {
			edits.set(t, m.Partition, next)
		}
	}
	return results, edits.plans()
}

// mayMove says whether a target has the right number of different brokers, and the new ones take replicas. A broker
// that stays may be unregistered, so that two lost replicas can be replaced one after the other.
func (i *Image) mayMove(p *Partition, target []int32, changesFactor bool) bool {
	return (len(target) == p.replicationFactor() || changesFactor && len(target) > 0) &&
		len(slices.Compact(slices.Sorted(slices.Values(target)))) == len(target) &&
		!slices.ContainsFunc(without(target, p.Replicas), func(id int32) bool { return !i.active(id) || i.Broker(id).Cordoned })
}

// chosen returns the partition after an operator's reassignment, given the state that the reassignment leads to. The
// partition is pinned also if it has these replicas already, and a move of the balancer becomes the operator's.
func (p *Partition) chosen(next *Partition) *Partition {
	if next == p {
		if p.Reassigned && p.MoveReason == "" && len(p.StandIns) == 0 {
			return p
		}
		next = new(*p)
		next.PartitionEpoch++
	}
	next.Reassigned, next.MoveReason, next.StandIns = true, "", nil
	next.Vacated = p.Vacated // what the operator drops has not been rebuilt
	return next
}

// noteBypassed is called when a leader is elected without proof that it has all committed records. A broker that is up and
// could not report its log is bypassed like one that is away.
func (next *Partition) noteBypassed(r rules) {
	candidates, missing := next.classifyReplicas(r)
	away := without(next.Replicas, without(candidates, missing))
	next.Bypassed = keep(append(without(next.Bypassed, away), away...), r.registered)
}

// noteVacated is called when a reassignment is about to drop its replicas. A broker that is down or degraded may not get to
// delete its log before it restarts.
func (next *Partition) noteVacated(dropped []int32, r rules) {
	if next.MoveReason != "" {
		away := keep(without(dropped, next.Bypassed), func(id int32) bool { return !r.active(id) || r.health.of(id) != Healthy })
		next.Vacated = keep(append(without(next.Vacated, away), away...), r.registered)
	}
}

// Unpin lets the balancer move the partitions of a topic again, except those that are being reassigned.
func Unpin(img *Image, topic string) (Outcome, []Plan) {
	t := img.Topic(topic)
	if t == nil {
		return Outcome{kerr.UnknownTopicOrPartition, "The topic does not exist."}, nil
	}
	edits := newPartitionEdits(img)
	for n, p := range t.Partitions {
		if p.Reassigned && (!p.Reassigning() || p.MoveReason != "") {
			next := *p
			next.Reassigned = false
			next.PartitionEpoch++
			edits.set(t, int32(n), &next)
		}
	}
	return Outcome{}, edits.plans()
}

// ReplicaCount returns how many replicas a broker has, including those that reassignments add and remove.
func (i *Image) ReplicaCount(broker int32) int {
	on, _ := i.replicas.get(broker)
	return on.n
}

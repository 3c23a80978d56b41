package metadata

import "slices"

// Only the leader syncs a record before it is committed. So a replica that has ceased to lead may have the only durable copy of committed
// records, until a later leader reports that it has synced the log with which it began (ISRChange.Synced). Until then, an election by log
// comparison waits for that replica without limit, and a reassignment does not drop it.

// noteFormerLeader brings FormerLeaders up to date after an election, or after the replacement of a disk.
func (next *Partition) noteFormerLeader(old *Partition, r rules) {
	if len(next.FormerLeaders) == 0 && next.Leader == old.Leader {
		return
	}
	former := next.FormerLeaders
	next.FormerLeaders = nil
	for i, id := range next.Replicas {
		switch {
		case id == next.Leader || id != old.Leader && !slices.Contains(former, id) || r.foreign(id, r.partition):
		case next.FormerLeaders == nil:
			next.FormerLeaders = next.Replicas[i : i+1 : i+1] // saves an allocation for each partition of a failover
		default:
			next.FormerLeaders = append(next.FormerLeaders, id)
		}
	}
}

// leaderAfterMove returns the leader that a reassignment needs before it can end. A leader in the ISR is replaced only at its own request,
// because it alone knows whether the others have all records that it has acknowledged with acks=1 (rule 20 of design/invariants.md).
func (next *Partition) leaderAfterMove(old *Partition, r rules) int32 {
	if !r.drained || !slices.Contains(next.Removing, next.Leader) || !next.canFinishReassignment(old, r.minISR) {
		return next.Leader
	}
	if staying := keep(without(intersect(next.Replicas, next.ISR), next.Removing), r.active); len(staying) > 0 {
		return r.health.best(staying)
	}
	return next.Leader
}

// AwaitedReplicas are the replicas outside the ELR for which a partition without a leader waits without limit. For a partition with a leader,
// they are its last known ELR.
func (p *Partition) AwaitedReplicas() []int32 {
	if p.Leader != NoLeader {
		return p.LastKnownELR
	}
	return slices.Concat(p.LastKnownELR, without(without(p.FormerLeaders, p.ELR), p.LastKnownELR))
}

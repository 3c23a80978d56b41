package metadata

import (
	"fmt"
	"slices"
)

// This file has the election rules of version 0.3.0. They apply until ElectionFeature is raised,
// because a controller of that version may take over at any time and would misread LastKnownELR.
// Under these rules LastKnownELR has three meanings: former members of the ELR while there is a
// leader, the last leader while there is none, and all replicas if that leader has reported a loss.
// The last leader is trusted unless it reports a loss, so a replaced or restored disk can cost
// records. Nothing else depends on this file. COMPAT(0.3)

// LegacyElections says that the cluster has not raised ElectionFeature.
func (i *Image) LegacyElections() bool { return i.Features()[ElectionFeature] == 0 }

// legacyProblem says why the cluster cannot safely return to these rules now, "" if it can. They
// would misread a partition that waits for a log comparison: they elect a single member of
// LastKnownELR whatever its log has, and nobody if no replica has a rank.
func (i *Image) legacyProblem() string {
	var names []string
	for t, n := range i.partitionsOn(nil) {
		if p := t.Partitions[n]; p.Leader == NoLeader && len(p.ELR) == 0 && !p.LogsLost {
			names = append(names, fmt.Sprint(t.Name, "-", n))
		}
	}
	if len(names) == 0 {
		return ""
	}
	slices.Sort(names)
	return fmt.Sprintf("Feature %s cannot be downgraded safely during the leader election of %s. "+
		"Start the brokers of these partitions first, or run an unclean leader election.", ElectionFeature, listPartitions(names))
}

// reportsLoss says whether a broker that waits for its registration to be granted has found less
// in its logs than it is known to have had.
func (i *Image) reportsLoss(id int32) bool {
	s := i.brokerState(id)
	return s != nil && s.reg.Pending && s.reg.LostRecords
}

func (next *Partition) transitionLegacy(old *Partition, r rules) {
	next.demoteLegacy(old, r)
	next.electLegacy(r)
	switch {
	case len(next.ISR) >= min(r.minISR, len(next.Replicas)), len(next.ISR) > 0 && !r.common:
		next.ELR, next.LastKnownELR = nil, nil
	case len(next.ISR) > 0:
		known := intersect(next.Replicas, slices.Concat(old.ISR, old.ELR, old.LastKnownELR))
		next.LastKnownELR = without(known, slices.Concat(next.ISR, next.ELR))
	}
}

func (next *Partition) demoteLegacy(old *Partition, r rules) {
	eligible := old.ELR
	if !r.common && len(old.ISR) > 0 {
		eligible = nil // the leader may have committed without them
	}
	next.ELR = keep(next.Replicas, func(id int32) bool {
		return (slices.Contains(eligible, id) || slices.Contains(old.ISR, id)) &&
			!slices.Contains(next.ISR, id) && !r.lossy(id)
	})
	if len(next.ISR) == 0 && slices.Contains(next.Replicas, old.Leader) {
		next.LastKnownELR = []int32{old.Leader}
	}
	if len(next.ISR) == 0 && len(next.LastKnownELR) == 1 && r.reportsLoss(next.LastKnownELR[0]) {
		next.LastKnownELR = next.Replicas // any of them may have more than the last leader now
	}
}

func (next *Partition) electLegacy(r rules) {
	if next.electComplete(r) {
		return
	}
	candidates, missing := next.classifyReplicas(r)
	allUp := len(without(next.LastKnownELR, candidates)) == 0
	switch {
	case len(next.ELR) == 0 && len(next.LastKnownELR) == 1 && allUp:
		next.Leader = next.LastKnownELR[0]
	case len(candidates) == 0 || len(next.silent(r)) > 0:
		return
	case next.AwaitsAllReplicas() && allUp && len(intersect(candidates, missing)) == 0,
		next.permitsUncleanElection(r):
		if !next.electBestLog(candidates, missing, nil, r) {
			return
		}
	default:
		return
	}
	next.skipLostSchemaIDs(slices.Equal(next.LastKnownELR, []int32{next.Leader}), missing, r)
	next.ISR, next.ELR, next.LastKnownELR = []int32{next.Leader}, nil, nil
	next.Recovering, next.LogsLost = true, false
	next.noteBypassed(r)
}

// AwaitsAllReplicas says, in a cluster with LegacyElections, that the last leader of a partition
// has lost records and that no replica is known to be complete.
func (p *Partition) AwaitsAllReplicas() bool {
	return len(p.ISR) == 0 && len(p.ELR) == 0 && len(p.LastKnownELR) > 1
}

// chooseLegacy makes the choice after a restore that these rules leave to no election: the highest
// log becomes the last known leader. A forked log stops being a replica, so that its broker sets it aside.
func (next *Partition) chooseLegacy(logs map[int32]ReportedLog) (forked []int32) {
	best := ReportedLog{LogEnd: NoLog}
	for _, id := range next.Replicas {
		if l, holds := logs[id]; holds && l.aheadOf(best.LogEnd) {
			best, next.LastKnownELR = l, []int32{id}
		}
	}
	forked = keep(next.Replicas, func(id int32) bool {
		l, holds := logs[id]
		return holds && l.forksFrom(best)
	})
	next.Replicas = without(next.Replicas, forked)
	return forked
}

// forksFrom says that the log may have committed records which the leader lacks. That happens if
// an earlier restore left one of them out, and the other went on.
func (l ReportedLog) forksFrom(leader ReportedLog) bool {
	if leader.Epoch < 0 {
		return len(l.Resumed) > 0
	}
	return l.Epoch >= 0 && slices.ContainsFunc(leader.Resumed, func(at LogEnd) bool { return l.Epoch < at.Epoch && l.Offset > at.Offset })
}

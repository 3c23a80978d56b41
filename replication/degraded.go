package replication

import (
	"slices"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/storage"
)

// This file is the leader's side of the rule for degraded replicas in metadata/degraded.go. While no
// replica of the cluster is degraded, each function costs one atomic load. The callers hold role.

// degradedImage is the newest image if any replica in it is degraded, and otherwise nil.
func (e *environment) degradedImage() *metadata.Image {
	if e.degraded == nil {
		return nil
	}
	return e.degraded.Load()
}

// degradation is the metadata.Health of the partition.
func (p *Partition) degradation(id int32) metadata.Degradation {
	img := p.env.degradedImage()
	if img == nil {
		return metadata.Healthy
	}
	return img.Degradation(id, metadata.ID(p.id), p.index)
}

// observed is the metadata.Health of the partition as its leader sees it. The mark Unreachable is for a whole broker, and outlasts its cause.
// A follower that keeps up with this leader has its broken links elsewhere, so it only should not lead. The caller holds mu.
func (l *leadership) observed(id int32) metadata.Degradation {
	keepsUp := func(r Replica) bool { return r.ID == id && r.CaughtUp(l.logEnd, l.env.clockMs(), joinWaitMs) }
	marked := l.degradation(id)
	if marked == metadata.Unreachable && slices.ContainsFunc(l.followers, keepsUp) {
		return metadata.OnProbation
	}
	return marked
}

// dispensable says that a follower is degraded, and that an ISR is large enough without it. The caller holds mu.
func (l *leadership) dispensable(id int32, isr []int32) bool {
	return l.env.degradedImage() != nil && metadata.Health(l.observed).Dispensable(id, isr, int(l.state.requiredISR()))
}

// holdsUpWrites says that the high watermark or a shadow waits for a dispensable member of an ISR. The caller holds mu.
func (l *leadership) holdsUpWrites(r *Replica, isr []int32) bool {
	waits := max(r.LogEnd, l.watermark.Load()) < l.logEnd || r.LogEnd != l.logEnd && l.needsFollowersAtEnd()
	return waits && slices.Contains(isr, r.ID) && l.dispensable(r.ID, isr)
}

// needsFollowersAtEnd says that a shadow waits until its ISR has fetched from the log end, although all records may be committed:
// for a switch (Shadow.Replicated), or before its first records (followersAreEmpty).
func (l *leadership) needsFollowersAtEnd() bool {
	log := l.log.Load()
	return l.state.link.Switching() || l.state.link != nil && log != nil && log.LatestEpoch() == NoEpoch
}

// dismissDegraded has the ISR looked at if a follower holds up writes. The caller holds mu.
func (l *leadership) dismissDegraded() {
	if l.env.degradedImage() == nil || l.env.mayGrow == nil || l.pending != nil {
		return
	}
	for i := range l.followers {
		r := &l.followers[i]
		if l.holdsUpWrites(r, l.state.isr) {
			l.env.mayGrow(l.Partition)
			return
		}
		if r.LogEnd < l.logEnd && l.observed(r.ID) != l.degradation(r.ID) {
			l.advanceAfter(r.CaughtUpMs + joinWaitMs - l.env.clockMs()) // by then the follower may no longer keep up
		}
	}
}

// hasSuccessor says that this leader should hand the partition over to another member of the ISR.
func (l *leadership) hasSuccessor() bool {
	s := &l.state
	if !s.givingBack && l.degradation(l.env.nodeID) == metadata.Healthy {
		return false
	}
	part := s.forHandover()
	return part.Successor(l.degradation) != metadata.NoLeader
}

// checkFullFollowers returns a *storage.FullError if the ISR would be too small without a follower whose disk is full. That
// follower must keep the rest of its space for markers. Internal topics may use the reserve.
func (l *leadership) checkFullFollowers(origin storage.Origin) error {
	if l.env.degradedImage() == nil || origin != storage.Client || l.internal {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	isr := l.state.isr
	for _, id := range isr {
		if id != l.env.nodeID && l.degradation(id) == metadata.DiskFull && !l.dispensable(id, isr) {
			return &storage.FullError{Broker: id}
		}
	}
	return nil
}

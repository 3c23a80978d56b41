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

// dispensable says that a follower is degraded, and that an ISR is large enough without it.
func (p *Partition) dispensable(id int32, isr []int32) bool {
	return p.env.degradedImage() != nil && metadata.Health(p.degradation).Dispensable(id, isr, int(p.state.requiredISR()))
}

// holdsUpWrites says that the high watermark waits for a dispensable member of an ISR. The caller holds mu.
func (p *Partition) holdsUpWrites(r *Replica, isr []int32) bool {
	return max(r.LogEnd, p.watermark.Load()) < p.logEnd && slices.Contains(isr, r.ID) && p.dispensable(r.ID, isr)
}

// dismissDegraded has the ISR looked at if a follower holds up writes. The caller holds mu, and leads.
func (p *Partition) dismissDegraded() {
	if p.env.degradedImage() == nil || p.env.mayGrow == nil || p.pending != nil {
		return
	}
	for i := range p.followers {
		if p.holdsUpWrites(&p.followers[i], p.state.isr.Committed) {
			p.env.mayGrow(p)
			return
		}
	}
}

// hasSuccessor says that this leader should hand the partition over to another member of the ISR.
func (p *Partition) hasSuccessor() bool {
	s := &p.state
	if !s.givingBack && p.degradation(p.env.nodeID) == metadata.Healthy {
		return false
	}
	part := metadata.Partition{Leader: s.leader, Replicas: s.replicas, ISR: s.isr.Committed, Removing: s.removing(), GivingBack: s.givingBack}
	return part.Successor(p.degradation) != metadata.NoLeader
}

// refusedForFullFollower is a *storage.FullError if the ISR would be too small without a follower whose disk is full.
// That follower must keep the rest of its space for markers. Internal topics may use the reserve.
func (p *Partition) refusedForFullFollower(origin storage.Origin) error {
	if p.env.degradedImage() == nil || origin != storage.Client || p.internal {
		return nil
	}
	isr := p.state.isr.Committed
	for _, id := range isr {
		if id != p.env.nodeID && p.degradation(id) == metadata.DiskFull && !p.dispensable(id, isr) {
			return &storage.FullError{Broker: id}
		}
	}
	return nil
}

package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/sim/internal/excuse"
	"github.com/gregor-broker/gregor/sim/internal/world"
)

// metadataWatch follows the store without a delay, and judges each change by the rules of design/invariants.md.
type metadataWatch struct {
	current   *metadata.Image
	histories map[metadata.PartitionID]*history
	// controller is the process that was elected last.
	controller *world.Process
	deleted    []metadata.ID
}

// image is the metadata as the store has it now.
func (c *cluster) image() *metadata.Image { return c.current }

func (c *cluster) watchMetadata() {
	c.current, c.histories = metadata.Empty(), map[metadata.PartitionID]*history{}
	watcher := c.store.Data.Watch(context.Background(), "", 1)
	c.store.Changed = func(by *world.Process) {
		events, err := watcher.Take()
		c.sim.check("metadata", err)
		if len(events) == 0 {
			return
		}
		old := c.current
		c.current, err = old.Apply(events)
		c.sim.check("metadata", err)
		delta := metadata.Diff(old, c.current)
		c.judgeChange(old, delta, by)
		var at *machine
		if by != nil {
			at = c.sim.machineAt[by.Host]
		}
		c.observeChange(at, events, delta)
	}
}

func (c *cluster) judgeChange(old *metadata.Image, delta *metadata.Delta, by *world.Process) {
	s, img := c.sim, c.image()
	if img.ControllerFence() != old.ControllerFence() {
		c.controller = by
	}
	for _, d := range delta.Topics {
		if d.New != nil && strings.Contains(d.New.Configs["cleanup.policy"], "compact") {
			s.everCompacted[d.New.ID] = true
		}
	}
	for _, id := range delta.Tiers {
		c.judgeTierKey(id, old.Tier(id.Topic, id.Partition))
	}
	if s.bucket != nil && img.ClusterID != "" && img.Backup().Newest != old.Backup().Newest {
		c.keepPoint(img.Backup().Newest)
	}
	if img.Backup().Deputy != old.Backup().Deputy {
		s.count("backup coordinators that a deputy replaced")
	}
	if state := img.Backup(); state.Newest != old.Backup().Newest && old.ClusterID != "" && !c.restoring {
		c.judgePoint(state)
	}
	nextID, _ := metadata.AllocateProducerIDs(img)
	if oldID, _ := metadata.AllocateProducerIDs(old); nextID < oldID || img.ControllerEpoch() < old.ControllerEpoch() {
		s.failf("P27 metadata monotone: the next producer id or the controller epoch went back at revision %d", img.Revision)
	}
	for _, m := range c.brokers() {
		c.judgeBroker(m, old.Broker(m.id), by)
	}
	for _, d := range delta.Topics {
		if d.New == nil {
			c.deleted = append(c.deleted, d.Old.ID)
		} else if slices.Contains(c.deleted, d.New.ID) && d.New.Link == "" {
			s.failf("P27 metadata monotone: the deleted topic %s is back", d.New.Name)
		} else if !c.restoring {
			c.judgeTopic(d, old, by)
		}
	}
}

// judgeBroker wants a broker's epoch to rise, and only when the former process has left all ISRs (rule 4).
func (c *cluster) judgeBroker(m *machine, old *metadata.Broker, by *world.Process) {
	img := c.image()
	b := img.Broker(m.id)
	if b == nil {
		return
	}
	if old == nil || old.Incarnation != b.Incarnation {
		m.registered = by
	}
	if b.Active() {
		m.servedEpoch = b.Epoch
	}
	if b.Active() && m.life != nil && m.life.process == m.registered {
		m.forgetTorn() // the broker may replicate before its start has returned
	}
	if b.Epoch <= m.grantedEpoch || img.Standing(m.id, b.Incarnation) == metadata.Pending {
		if old != nil && b.Epoch < old.Epoch {
			c.sim.failf("P27 metadata monotone: the epoch of %v went from %d to %d", m, old.Epoch, b.Epoch)
		}
		return
	}
	restarted, crashed := m.grantedEpoch > 0, m.granted != m.registered && !slices.Contains(m.shutDown, m.granted)
	m.granted = m.registered
	m.grantedEpoch, m.accounted = b.Epoch, m.damagesAtStart[m.registered]
	for h, state := range c.eachPartition {
		if restarted && slices.Contains(state.ISR, m.id) {
			c.sim.failf("rule 4: %v got a new epoch while it was in the ISR of %v", m, h)
		}
		if !slices.Contains(state.ELR, m.id) {
			continue
		}
		if restarted && crashed {
			c.sim.failf("rule 17: %v is in the ELR of %v after an unclean shutdown", m, h)
		}
		c.judgeRanks(h, img.TopicByID(h.id.Topic))
	}
}

func (c *cluster) judgeTopic(d metadata.TopicDelta, before *metadata.Image, by *world.Process) {
	for _, n := range d.Partitions {
		next := d.New.Partitions[n]
		h, _ := c.historyOf(metadata.PartitionID{Topic: d.New.ID, Partition: n})
		if d.Old == nil || int(n) >= len(d.Old.Partitions) || d.Old.Partitions[n].Revision == next.Revision {
			continue
		}
		old := d.Old.Partitions[n]
		broken := brokenRule(before, old, next)
		if by != c.controller {
			broken = "rule 1: a node that is not the controller has changed a partition"
		}
		if excuse.Check("partitions change by the rules").Fails(broken != "") {
			c.sim.failf("%s: %s-%d went from %+v to %+v", broken, d.New.Name, n, *old, *next)
		}
		c.judgeMove(fmt.Sprint(d.New.Name, "-", n), d.New.Internal, before, old, next)
		if h != nil {
			c.judgePartition(h, d.New, old, next)
		}
	}
}

func except(ids, others []int32) []int32 {
	return slices.DeleteFunc(slices.Clone(ids), func(id int32) bool { return slices.Contains(others, id) })
}

// brokenRule judges a change of a partition by the metadata alone. It returns "" if all is well.
func brokenRule(before *metadata.Image, old, next *metadata.Partition) string {
	ranked := slices.Concat(next.ISR, next.ELR)
	dropped := except(old.Replicas, next.Replicas)
	complete := slices.Concat(old.ISR, old.ELR)
	// A follower counts for the high watermark from the moment that its leader proposes it (rule 5). So the change that adds a
	// follower to the ISR may also elect that follower, if the leader is degraded or is being removed.
	if slices.Contains(next.ISR, old.Leader) || slices.Contains(dropped, old.Leader) {
		complete = append(complete, next.ISR...)
	}
	switch {
	case next.PartitionEpoch <= old.PartitionEpoch || next.LeaderEpoch < old.LeaderEpoch:
		return "rule 2: an epoch did not rise"
	case next.Leader != old.Leader && next.LeaderEpoch == old.LeaderEpoch:
		return "P27 metadata monotone: a leader epoch has two leaders"
	case len(except(ranked, next.Replicas)) > 0 || len(except(next.ISR, next.ELR)) < len(next.ISR):
		return "rule 9: the ISR and the ELR are not separate sets of replicas"
	case next.Leader != metadata.NoLeader && !slices.Contains(next.ISR, next.Leader):
		return "rule 9: the leader is not in the ISR"
	case next.Leader != metadata.NoLeader && !slices.Contains(complete, next.Leader) && !next.Recovering:
		return "rule 9: a leader from outside the ISR and the ELR is not marked as recovering"
	case len(dropped) > 0 && next.Leader == metadata.NoLeader && old.Leader != metadata.NoLeader && len(except(dropped, old.Adding)) > 0:
		return "rule 20: a reassignment has removed the last replicas in sync"
	}
	for _, joined := range except(next.ISR, old.ISR) {
		b := before.Broker(joined)
		// A broker that restarts while it is being elected is fenced next, as if it had restarted a moment later.
		restarts := b != nil && joined == next.Leader && before.Standing(joined, b.Incarnation) == metadata.Pending
		if b == nil || b.Fenced && !restarts {
			return "rule 7: a fenced broker has joined the ISR"
		}
	}
	return ""
}

// judgePartition judges a change of a partition by what the disks hold.
func (c *cluster) judgePartition(h *history, t *metadata.Topic, old, next *metadata.Partition) {
	c.sim.tracef("    %v: leader %d in epoch %d, replicas %v, ISR %v, ELR %v, last known %v; committed to %d",
		h, next.Leader, next.LeaderEpoch, next.Replicas, next.ISR, next.ELR, next.LastKnownELR, h.End)
	if slices.Contains(next.ISR, old.Leader) {
		for _, id := range except(next.ISR, old.ISR) {
			c.judgeJoin(h, c.machine(id))
			c.machine(id).judgeCatchingUp(h, false)
		}
	} else if next.Leader != metadata.NoLeader && next.Recovering {
		c.judgeComparison(h, t, old, next)
	}
	c.judgeRemoval(h, t, old, next)
	if delete(h.replacedAt, next.Leader); next.Leader != old.Leader {
		h.replacedAt[old.Leader] = time.Now()
	}
	if next.LeaderEpoch != old.LeaderEpoch {
		h.ends = nil
	}
	h.changedAt, h.dropped = time.Now(), h.dropped+len(except(old.Replicas, next.Replicas))
	h.removed = except(append(h.removed, except(old.Replicas, next.Replicas)...), next.ISR)
	c.judgeRanks(h, t)
	c.noteHandover(h, old, next)
	if next.Leader != old.Leader && next.Leader != metadata.NoLeader {
		c.greetLeader(h, next)
	}
}

// judgeRemoval wants a reassignment to remove a complete replica only when the new replicas are in the ISR, and enough of all
// that stay (rule 20).
func (c *cluster) judgeRemoval(h *history, t *metadata.Topic, old, next *metadata.Partition) {
	removed := except(slices.Concat(old.ISR, old.ELR), slices.Concat(next.Replicas, old.Adding))
	if len(removed) == 0 || !c.sim.upgraded() {
		return
	}
	stillCopying := except(except(old.Adding, except(old.Adding, next.Replicas)), next.ISR)
	if len(stillCopying) > 0 || len(next.ISR) < min(c.minISR(t), len(next.Replicas)) {
		c.sim.failf("rule 20: a reassignment has removed %v from %v too early: it went from %+v to %+v", removed, h, *old, *next)
	}
}

// judgeJoin wants a follower that joins the ISR to keep up (rule 7). The leader cannot have proposed it before the partition's
// last change, so the follower must have what the leader had replica.lag.time.max.ms before that.
func (c *cluster) judgeJoin(h *history, m *machine) {
	for _, end := range slices.Backward(h.ends) {
		if h.changedAt.Sub(end.at) <= replicaLag+time.Second {
			continue
		}
		if has := h.filesAt(m).end(); excuse.Check("rule 7 joins keep up").Unless("unknown damage", !m.accountedFor()).Fails(has < end.offset) {
			c.sim.failf("rule 7: %v joined the ISR of %v at offset %d, and the leader has had %d for %v", m, h, has, end.offset, time.Since(end.at))
		}
		return
	}
}

package balancer

import (
	"slices"
	"time"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/balance"
)

// restAfterMove is how long a partition that has moved is not swapped for bytes.
const restAfterMove = 6 * time.Hour

// view is the cluster as the planner sees it: as it will be when the running reassignments have ended.
func (b *Balancer) view(p permits, now time.Time) balance.Cluster {
	h, s := b.history, b.reports
	c := balance.Cluster{Agreed: h.agreed}
	index := map[int32]int{}
	for _, from := range h.img.Brokers() {
		_, reported := s.reports[from.ID]
		broker := h.withTraits(from, s.space(h.img, from.ID, p.HighPercent))
		broker.Rack, broker.Cordoned, broker.Draining = from.Rack, from.Cordoned, p.isLeaving(h.img, from.ID)
		broker.Down = !takesReplicas(from) && !from.Cordoned || !isUp(from) || !reported || slices.Contains(s.silent, from.ID) || h.inCrashLoop(from.ID, now)
		broker.Full, broker.Outgoing = isFull(from), p.unfreed[from.ID]
		broker.Lost, broker.High = slices.Contains(p.lost, from.ID), slices.Contains(p.high, from.ID)
		if broker.Lagging = h.broker(from.ID).isLagging(now); slices.Contains(p.highDirs, from.ID) {
			broker.DirExcess = s.reports[from.ID].DirExcess
		}
		index[from.ID], c.Brokers = len(c.Brokers), append(c.Brokers, broker)
	}
	// An unregistered broker will not come back. Without healing its replicas stay, also if its broker.mode is gone.
	brokerOf := func(id int32) *balance.Broker {
		if _, known := index[id]; !known {
			gone := balance.Broker{ID: id, Down: true, Cordoned: true, Lost: p.settings.mode != balance.ModeOff}
			index[id], c.Brokers = len(c.Brokers), append(c.Brokers, gone)
		}
		return &c.Brokers[index[id]]
	}
	for _, t := range h.img.Topics() {
		for n, from := range t.Partitions {
			id := metadata.PartitionID{Topic: t.ID, Partition: int32(n)}
			part := b.partitionView(p, t, id, now)
			for _, broker := range from.OfflineReplicas {
				brokerOf(broker)
			}
			if c.Partitions = append(c.Partitions, part); rests(from) {
				continue
			}
			for _, broker := range from.Adding {
				brokerOf(broker).Used += max(0, part.Size-s.joining[replicaID{id, broker}].size)
			}
			for _, broker := range from.Removing {
				brokerOf(broker).Outgoing += part.Size
			}
		}
	}
	return c
}

// rests says that a move of the balancer has no leader to copy from; see history.moves.
func rests(p *metadata.Partition) bool { return p.MoveReason != "" && p.Leader == metadata.NoLeader }

func isUp(b *metadata.Broker) bool { return b.Condition() != metadata.BrokerDown }

func isFull(b *metadata.Broker) bool { return isUp(b) && b.Degradation() == metadata.DiskFull }

// isLostCondition says whether replicas are healed if they stay in a condition. A full disk is relieved instead.
func isLostCondition(d metadata.Degradation) bool { return !d.KeepsUp() && d != metadata.DiskFull }

func (b *Balancer) partitionView(allowed permits, t *metadata.Topic, id metadata.PartitionID, now time.Time) balance.Partition {
	h, from := b.history, t.Partitions[id.Partition]
	p := balance.Partition{
		Topic: t.Name, Number: id.Partition, Size: b.reports.sizes[id], Replicas: from.Replicas, Pinned: from.Pinned(), Moving: from.MoveReason != "",
		UnderReplicated: len(from.ISR) < len(from.Replicas), Resting: now.Before(h.moved[id].Add(restAfterMove)), Avoid: h.avoids(id, now),
		TopicConfigs: t.Configs, Internal: isInternal(t), Shrinking: allowed.shrinkingOf(h.img, t, id.Partition),
	}
	for _, broker := range from.Replicas {
		if allowed.isLostReplica(h.img, id, from, broker) {
			p.Lost = append(p.Lost, broker)
		}
		if b.reports.inHighDir[replicaID{id, broker}] {
			p.InHighDir = append(p.InHighDir, broker)
		}
	}
	for _, s := range from.StandIns {
		if slices.Contains(allowed.back, s.For) {
			p.Returns = append(p.Returns, balance.Return{From: s.Broker, To: s.For})
		}
	}
	if from.Reassigning() {
		p.Replicas = without(from.Replicas, from.Removing)
	} else {
		p.Factor = allowed.factorOf(h.img, t, from)
	}
	if from.MoveWaits() {
		p.Moving = !slices.ContainsFunc(p.Replicas, func(broker int32) bool { return allowed.shouldLeave(h.img, id, from, broker) })
	}
	p.UnderMinISR = allowed.settings.rejectsProducers(t, from)
	switch {
	case rests(from):
		p.Replicas, p.Moving, p.Blocked = without(from.Replicas, from.Adding), false, balance.NoLeader
	case p.Moving:
	case from.Reassigning() && from.MoveReason == "":
		p.Blocked = balance.Reassigning
	case from.Leader == metadata.NoLeader:
		p.Blocked = balance.NoLeader
	}
	return p
}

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
	h, s := b.history, b.survey
	var c balance.Cluster
	index := map[int32]int{}
	for _, from := range h.img.Brokers() {
		_, reported := s.reports[from.ID]
		broker := s.space(h.img, from.ID, p.HighPercent)
		broker.ID, broker.Rack, broker.Cordoned, broker.Draining = from.ID, from.Rack, from.Cordoned, from.Mode == metadata.ModeDrain
		broker.Down = !takesReplicas(from) && !from.Cordoned || !from.Active() || !reported || slices.Contains(s.silent, from.ID)
		broker.Full = isFull(from)
		broker.Lost, broker.High = slices.Contains(p.lost, from.ID), slices.Contains(p.high, from.ID)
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
				if brokerOf(broker); slices.Contains(p.lostDirs, broker) {
					part.Lost = append(part.Lost, broker)
				}
			}
			for _, broker := range from.Adding {
				brokerOf(broker).Used += max(0, part.Size-s.joining[replicaID{id, broker}].size)
			}
			for _, broker := range from.Removing {
				brokerOf(broker).Outgoing += part.Size
			}
			c.Partitions = append(c.Partitions, part)
		}
	}
	return c
}

// takesReplicas says whether a move may begin to fill a replica on a broker, which may be nil.
func takesReplicas(b *metadata.Broker) bool {
	return b != nil && b.Active() && !b.Cordoned && b.Degradation() == metadata.Healthy
}

func isFull(b *metadata.Broker) bool { return b.Active() && b.Degradation() == metadata.DiskFull }

func (b *Balancer) partitionView(allowed permits, t *metadata.Topic, id metadata.PartitionID, now time.Time) balance.Partition {
	h, from := b.history, t.Partitions[id.Partition]
	p := balance.Partition{
		Topic: t.Name, Number: id.Partition, Size: b.survey.sizes[id], Replicas: from.Replicas, Pinned: from.Pinned(), Moving: from.MoveReason != "",
		UnderReplicated: len(from.ISR) < len(from.Replicas), Resting: now.Before(h.moved[id].Add(restAfterMove)),
	}
	if from.Reassigning() {
		p.Replicas = without(from.Replicas, from.Removing)
	}
	if from.MoveWaits() {
		p.Moving = !slices.ContainsFunc(p.Replicas, func(id int32) bool { return isDraining(h.img, id) || isLost(h.img, allowed, from, id) })
	}
	if p.UnderReplicated {
		p.UnderMinISR = len(from.ISR) < from.RequiredISR(int(b.Config.Topic(t.Configs).MinInsyncReplicas))
	}
	switch {
	case p.Moving:
	case from.Reassigning() && from.MoveReason == "":
		p.Blocked = balance.Reassigning
	case from.Leader == metadata.NoLeader:
		p.Blocked = balance.NoLeader
	case now.Before(h.stuck[id].Add(stuckAfter)):
		p.Blocked = balance.Stuck
	}
	return p
}

package balancer

import (
	"slices"
	"time"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/balance"
)

const (
	// A broker fills fewMoves replicas at a time, or up to manyMoves that are below smallMoves bytes together.
	fewMoves, manyMoves = 4, 100
	smallMoves          = 1 << 30
	// maxStarts bounds one write of the metadata.
	maxStarts = 1000
)

// decision begins or cancels a move.
type decision struct {
	metadata.Move
	planned balance.Move
	cancellation
}

// urgency orders moves, the most urgent first.
type urgency int

const (
	// vital moves heal or drain a partition that rejects producers.
	vital urgency = iota
	healing
	required
	optional
)

// urgencyOf returns the urgency of a move. part is nil if the partition is gone.
func (p *permits) urgencyOf(reason balance.Reason, t *metadata.Topic, part *metadata.Partition) urgency {
	switch {
	case reason.Optional():
		return optional
	case reason != balance.ForSpace && part != nil && p.settings.rejectsProducers(t, part):
		return vital
	case reason == balance.ForHealing:
		return healing
	}
	return required
}

// load is what moves are copying to one broker.
type load struct {
	// moves and bytes count, for each urgency, the moves that are at least as urgent.
	moves [optional + 1]int
	bytes [optional + 1]int64
	left  int64
}

func (l load) with(u urgency, size, left int64) load {
	for ; u <= optional; u++ {
		l.moves[u], l.bytes[u] = l.moves[u]+1, l.bytes[u]+size
	}
	l.left += left
	return l
}

// admits says whether there is a place for one more move. A strained broker has only one place, except for vital moves.
func (l load) admits(u urgency, size int64, strained bool) bool {
	if strained && u != vital {
		return l.moves[u] == 0
	}
	return l.moves[u] < fewMoves || l.moves[u] < manyMoves && l.bytes[u]+size < smallMoves
}

func runningLoads(h *history, p *permits) map[int32]load {
	loads := map[int32]load{}
	for moving, move := range h.moves {
		t, part := partitionOf(h.img, moving)
		if part != nil && part.MoveWaits() {
			continue // it must not keep out the moves that it waits for
		}
		for _, id := range move.joining {
			loads[id] = loads[id].with(p.urgencyOf(move.reason, t, part), move.size, move.bytesLeftAt(id))
		}
	}
	return loads
}

// movesToStart takes the moves from a plan that can begin now. It drops the moves that no longer fit the cluster, and then says that
// the plan is outdated. The rest reuses the queue's memory.
func movesToStart(h *history, s *brokerReports, p permits, queue []balance.Move, now time.Time) (starts []decision, rest []balance.Move, outdated bool) {
	loads := runningLoads(h, &p)
	rest = queue[:0]
	for _, m := range queue {
		t := h.img.Topic(m.Topic)
		if t == nil || int(m.Partition) >= len(t.Partitions) {
			outdated = true
			continue
		}
		part := t.Partitions[m.Partition]
		u := p.urgencyOf(m.Reason, t, part)
		// Most of a long queue waits for its brokers, which is quick to see.
		crowded := slices.ContainsFunc(m.To, func(id int32) bool {
			return !slices.Contains(m.From, id) && !loads[id].admits(u, m.Bytes, h.broker(id).isStrained(now))
		})
		if crowded || len(starts) == maxStarts {
			rest = append(rest, m)
			continue
		}
		if !fits(h.img, p, t, m) {
			outdated = true
			continue
		}
		joining, limit := without(m.To, m.From), limitReason(h.img, t, m.Reason, without(m.From, m.To))
		size := m.Bytes / int64(max(len(joining), 1))
		if !isCalm(h, part, u, joining, now) || slices.ContainsFunc(joining, func(id int32) bool {
			return !s.hasSpaceToStart(h.img, id, loads[id].left+size, limit, p.HighPercent)
		}) {
			rest = append(rest, m)
			continue
		}
		for _, id := range joining {
			loads[id] = loads[id].with(u, size, size)
		}
		starts = append(starts, decision{planned: m, Move: metadata.Move{
			PartitionID: metadata.PartitionID{Topic: t.ID, Partition: m.Partition}, PartitionEpoch: part.PartitionEpoch, Replicas: m.To, Reason: string(m.Reason),
			Temporary:     m.Reason == balance.ForHealing && (part.Pinned() || p.settings.mode != balance.ModeFull), // evening out refills the broker otherwise
			ChangesFactor: len(m.To) != len(m.From),
		}})
	}
	return starts, rest, outdated
}

// fits says whether a planned move is still wanted and possible.
func fits(img *metadata.Image, p permits, t *metadata.Topic, m balance.Move) bool {
	part, leaving := t.Partitions[m.Partition], without(m.From, m.To)
	if part.Reassigning() && !part.MoveWaits() || part.Leader == metadata.NoLeader || !slices.Equal(without(part.Replicas, part.Removing), m.From) ||
		slices.ContainsFunc(without(m.To, m.From), func(id int32) bool { return !takesReplicas(img.Broker(id)) || !p.suits(id, t, m.From, m.Reason) }) {
		return false
	}
	at := metadata.PartitionID{Topic: t.ID, Partition: m.Partition}
	mustLeave := func(id int32) bool { return isDraining(img, id) || p.isLost(img, at, part, id) }
	returns := func(id int32) bool {
		return p.Return && slices.ContainsFunc(part.StandIns, func(s metadata.StandIn) bool { return s.Broker == id && slices.Contains(m.To, s.For) })
	}
	switch m.Reason {
	case balance.ForDrain, balance.ForHealing:
		if len(m.To) < len(m.From) {
			return p.mayShrink(img, t, m)
		}
		return slices.ContainsFunc(leaving, mustLeave) && (!part.Pinned() || len(slices.DeleteFunc(slices.DeleteFunc(leaving, mustLeave), returns)) == 0)
	case balance.ForSpace:
		return p.Space && !part.Pinned()
	case balance.ForFactor:
		return len(m.To) == p.factorOf(img, t, part)
	case balance.ForReturn:
		return slices.ContainsFunc(leaving, returns)
	}
	return p.Even && !part.Pinned() && !p.settingsComparison.Mixed(m.From)
}

// suits says whether a broker is like those that have a partition, or need not be.
func (p *permits) suits(broker int32, t *metadata.Topic, replicas []int32, reason balance.Reason) bool {
	if reason == balance.ForFactor && isInternal(t) && p.settingsComparison.SuitsInternalTopic(broker, replicas) {
		return true
	}
	return p.settingsComparison.Suits(broker, replicas) || (reason == balance.ForDrain || reason == balance.ForHealing || reason == balance.ForFactor) &&
		(p.IgnoreDifferences || slices.ContainsFunc(replicas, func(id int32) bool { return p.settingsComparison.MayReplaceInTopic(broker, id, replicas, t.Configs) }))
}

func isDraining(img *metadata.Image, broker int32) bool {
	b := img.Broker(broker)
	return b != nil && b.Mode == metadata.ModeDrain
}

// shouldLeave says whether a replica is drained, is due to be healed, or is on a broker that needs space.
func (p *permits) shouldLeave(img *metadata.Image, id metadata.PartitionID, part *metadata.Partition, broker int32) bool {
	return isDraining(img, broker) || p.isLost(img, id, part, broker) || slices.Contains(p.high, broker)
}

// isLost says whether a replica is due to be healed.
func (p *permits) isLost(img *metadata.Image, id metadata.PartitionID, part *metadata.Partition, broker int32) bool {
	return p.settings.mode != balance.ModeOff && img.Broker(broker) == nil || slices.Contains(p.lost, broker) || p.isLostReplica(img, id, part, broker)
}

// isLostReplica is isLost for the replicas of brokers that are up.
func (p *permits) isLostReplica(img *metadata.Image, id metadata.PartitionID, part *metadata.Partition, broker int32) bool {
	offline, stalled := slices.Contains(p.lostDirs, broker), slices.Contains(p.stalled, broker)
	if !offline && !stalled {
		return false
	}
	condition := img.Condition(broker, id.Topic, id.Partition)
	if condition == metadata.DirFailed {
		return offline
	}
	// Only a write takes a stalled follower out of the ISR, so there its membership proves nothing.
	hangs := condition == metadata.Stalled && img.Condition(part.Leader, id.Topic, id.Partition) != metadata.Stalled
	return stalled && (hangs || isLostCondition(condition) && !slices.Contains(part.ISR, broker))
}

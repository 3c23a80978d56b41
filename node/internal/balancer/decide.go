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
	// afterShrink is how long no move starts at a broker after an ISR has shrunk there.
	afterShrink = time.Minute
	// stuckAfter is how long a move may make no progress, and how long its partition is left alone afterwards.
	stuckAfter = 10 * time.Minute

	noProgress = "it has made no progress for ten minutes"
)

// decision begins or cancels a move.
type decision struct {
	metadata.Move
	planned balance.Move
	// why is the cause of a cancellation.
	why string
}

// load is what moves are copying to one broker.
type load struct {
	moves       int
	bytes, left int64
}

func (l load) admits(size int64) bool {
	return l.moves < fewMoves || l.moves < manyMoves && l.bytes+size < smallMoves
}

// movesToStart takes the moves from a plan that can begin now. It drops the moves that no longer fit the cluster, and then says that
// the plan is outdated. The rest reuses the queue's memory.
func movesToStart(h *history, s *survey, p permits, queue []balance.Move, now time.Time) (starts []decision, rest []balance.Move, outdated bool) {
	loads := map[int32]load{}
	for moving, move := range h.moves {
		if _, part := partitionOf(h.img, moving); part != nil && part.MoveWaits() {
			continue // it must not keep out the moves that it waits for
		}
		for _, id := range move.joining {
			loads[id] = load{loads[id].moves + 1, loads[id].bytes + move.size, loads[id].left + move.bytesLeftAt(id)}
		}
	}
	rest = queue[:0]
	for _, m := range queue {
		// Most of a long queue waits for its brokers, which is quick to see.
		crowded := slices.ContainsFunc(m.To, func(id int32) bool { return !slices.Contains(m.From, id) && !loads[id].admits(m.Bytes) })
		if crowded || len(starts) == maxStarts {
			rest = append(rest, m)
			continue
		}
		t := h.img.Topic(m.Topic)
		if !fits(h.img, p, t, m) {
			outdated = true
			continue
		}
		part, joining := t.Partitions[m.Partition], without(m.To, m.From)
		size := m.Bytes / int64(max(len(joining), 1))
		if !isCalm(h, part, m.Reason, joining, now) || slices.ContainsFunc(joining, func(id int32) bool {
			b := s.space(h.img, id, p.HighPercent)
			return b.Capacity > 0 && float64(b.Used+loads[id].left+size) > float64(b.Capacity)*float64(b.LimitPercent(m.Reason))/100
		}) {
			rest = append(rest, m)
			continue
		}
		for _, id := range joining {
			loads[id] = load{loads[id].moves + 1, loads[id].bytes + size, loads[id].left + size}
		}
		starts = append(starts, decision{planned: m, Move: metadata.Move{
			PartitionID: metadata.PartitionID{Topic: t.ID, Partition: m.Partition}, PartitionEpoch: part.PartitionEpoch, Replicas: m.To, Reason: string(m.Reason),
		}})
	}
	return starts, rest, outdated
}

// fits says whether a planned move is still wanted and possible. t is nil if its topic is gone.
func fits(img *metadata.Image, p permits, t *metadata.Topic, m balance.Move) bool {
	if t == nil || int(m.Partition) >= len(t.Partitions) {
		return false
	}
	part, leaving := t.Partitions[m.Partition], without(m.From, m.To)
	if part.Reassigning() && !part.MoveWaits() || part.Leader == metadata.NoLeader || !slices.Equal(without(part.Replicas, part.Removing), m.From) ||
		slices.ContainsFunc(without(m.To, m.From), func(id int32) bool { return !takesReplicas(img.Broker(id)) }) {
		return false
	}
	mustLeave := func(id int32) bool { return isDraining(img, id) || isLost(img, p, part, id) }
	switch m.Reason {
	case balance.ForDrain, balance.ForHealing:
		return slices.ContainsFunc(leaving, mustLeave) && (!part.Pinned() || len(slices.DeleteFunc(leaving, mustLeave)) == 0)
	case balance.ForSpace:
		return p.Space && !part.Pinned()
	}
	return p.Even && !part.Pinned()
}

func isDraining(img *metadata.Image, broker int32) bool {
	b := img.Broker(broker)
	return b != nil && b.Mode == metadata.ModeDrain
}

// isLost says whether a replica is due to be healed.
func isLost(img *metadata.Image, p permits, part *metadata.Partition, broker int32) bool {
	return p.settings.mode != balance.ModeOff && img.Broker(broker) == nil || slices.Contains(p.lost, broker) ||
		slices.Contains(p.lostDirs, broker) && slices.Contains(part.OfflineReplicas, broker)
}

// isCalm says whether the brokers of a move keep up with their present load. Healing cannot wait for that, and a drain does not
// wait for the leader, which may be the reason for the drain.
func isCalm(h *history, part *metadata.Partition, reason balance.Reason, joining []int32, now time.Time) bool {
	lately := func(at time.Time) bool { return now.Before(at.Add(afterShrink)) }
	if reason.Optional() && (len(part.ISR) < len(part.Replicas) || lately(h.broker(part.Leader).lostFollower)) {
		return false
	}
	return reason == balance.ForHealing || !slices.ContainsFunc(joining, func(id int32) bool { return lately(h.broker(id).lagged) })
}

// movesToCancel returns the running moves that are no longer wanted, or cannot end.
func movesToCancel(h *history, p permits, now time.Time) (cancels []decision) {
	for _, id := range h.moveIDs() {
		t, part := partitionOf(h.img, id)
		if part == nil || len(h.moves[id].joining) == 0 || len(cancels) == maxStarts {
			continue
		}
		if why := whyCancel(h.img, p, part, h.moves[id], now); why != "" {
			cancels = append(cancels, decision{
				Move: metadata.Move{PartitionID: id, PartitionEpoch: part.PartitionEpoch}, planned: balance.Move{Topic: t.Name}, why: why,
			})
		}
	}
	return cancels
}

func whyCancel(img *metadata.Image, p permits, part *metadata.Partition, move *running, now time.Time) string {
	mode := p.settings.mode
	draining := slices.ContainsFunc(move.leaving, func(id int32) bool { return isDraining(img, id) })
	away := slices.ContainsFunc(move.leaving, func(id int32) bool { return slices.Contains(part.OfflineReplicas, id) })
	switch {
	case p.stop != "":
		return p.stop
	case slices.ContainsFunc(move.joining, func(id int32) bool { return isDraining(img, id) || img.Broker(id) == nil || isLost(img, p, part, id) }):
		return "a new replica is on a broker that is being emptied"
	case now.Sub(move.advanced) >= stuckAfter:
		return noProgress
	case draining:
		return ""
	case move.reason == balance.ForDrain:
		return "the broker is no longer being drained"
	case mode == balance.ModeOff || mode != balance.ModeFull && move.reason.Optional():
		return "balancer.mode is " + mode
	case move.reason == balance.ForHealing && !away && move.bytesLeft()*2 > move.bytes():
		return "the lost broker is back"
	}
	return ""
}

package balancer

import (
	"slices"
	"time"

	"github.com/gregor-broker/gregor/metadata"
)

// A move shares disks, links and fetchers with the followers of other partitions. If an ISR shrinks, moves therefore wait, and running
// moves yield.

const (
	// afterShrink is how long no move starts at a broker after an ISR has shrunk there.
	afterShrink = time.Minute
	// afterYield is how long a broker fills one replica at a time after moves to it have yielded, so that the same overload does not
	// come back at once.
	afterYield = time.Hour
)

// shrink says when a follower fell out of an ISR, and who led the partition.
type shrink struct {
	leader int32
	at     time.Time
}

func (h *history) noteShrinks(id metadata.PartitionID, old, p *metadata.Partition, now time.Time) {
	for _, member := range old.Replicas {
		switch b := h.broker(member); {
		case slices.Contains(p.ISR, member) || !slices.Contains(p.Replicas, member):
			delete(h.behind, replicaID{id, member})
		case b.up && slices.Contains(old.ISR, member):
			if now.Sub(b.lagged) >= 2*afterShrink {
				b.firstLagged = now
			}
			b.lagged, h.broker(p.Leader).lostFollower, h.behind[replicaID{id, member}] = now, now, shrink{old.Leader, now}
			h.changed = h.changed || !b.stalledSince.IsZero() // an unreachable replica is healed only outside the ISR
		}
	}
}

func lately(at, now time.Time) bool { return now.Before(at.Add(afterShrink)) }

func (b *brokerHistory) isLagging(now time.Time) bool {
	return lately(b.lagged, now) || lately(b.yielded, now)
}

func (b *brokerHistory) isStrained(now time.Time) bool { return now.Before(b.yielded.Add(afterYield)) }

// isCalm says whether the brokers of a move keep up with their present load. Healing waits only where moves have just yielded. A drain
// does not wait for the leader, which may be the reason for the drain. That leader may also keep its followers falling behind, so a move
// that is required waits only for the first of a series of shrinks.
func isCalm(h *history, part *metadata.Partition, u urgency, joining []int32, now time.Time) bool {
	if u == optional && (len(part.ISR) < len(part.Replicas) || lately(h.broker(part.Leader).lostFollower, now)) {
		return false
	}
	return u == vital || !slices.ContainsFunc(joining, func(id int32) bool {
		b := h.broker(id)
		return lately(b.yielded, now) || u == required && lately(b.firstLagged, now) || u == optional && lately(b.lagged, now)
	})
}

// overloads has, for each urgency, when a follower last fell behind for whose sake such moves yield: to each broker, and from each leader.
type overloads struct {
	to   [optional + 1]map[int32]time.Time
	from map[int32]time.Time
}

// findOverloads looks at the followers that are out of an ISR for no other known reason than load. Moves yield at once if the partition
// rejects producers. Otherwise the follower first gets time to catch up, and healing continues.
func findOverloads(h *history, p *permits, now time.Time) overloads {
	o := overloads{from: map[int32]time.Time{}}
	for u := range o.to {
		o.to[u] = map[int32]time.Time{}
	}
	for r, fell := range h.behind {
		t, part := partitionOf(h.img, r.PartitionID)
		if part == nil || part.Leader != fell.leader || !h.broker(r.broker).since.Before(fell.at) || !h.img.Condition(r.broker, r.Topic, r.Partition).KeepsUp() {
			continue
		}
		first := healing
		if !p.settings.rejectsProducers(t, part) {
			if first = required; now.Sub(fell.at) < targetTimeout {
				continue
			}
			if isDraining(h.img, fell.leader) {
				first = optional // the drain may be the cure
			}
		}
		for u := first; u <= optional; u++ {
			o.to[u][r.broker] = latest(o.to[u][r.broker], fell.at)
		}
		o.from[fell.leader] = latest(o.from[fell.leader], fell.at)
	}
	return o
}

// yields says whether a move that is copying may be the cause of an overload. It asks about the same brokers as isCalm.
func (o overloads) yields(move *running, u urgency, leader int32, copying []int32) bool {
	return slices.ContainsFunc(copying, func(id int32) bool {
		return o.to[u][id].After(move.began) || u == optional && o.from[leader].After(move.began)
	})
}

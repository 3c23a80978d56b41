package balance

import (
	"cmp"
	"slices"
)

// PlanFactors returns only the moves that give partitions their Factor, and an obstacle for each partition that cannot get it. Unlike
// Plan, it also removes replicas.
func PlanFactors(c Cluster, s Settings) Result {
	p := newPlanner(c, s)
	p.setQuotas()
	p.lowerFactors()
	p.raiseFactors()
	return p.result()
}

// raiseFactors adds replicas. Such a move does nothing else, and waits for a drain or healing of its partition.
func (p *planner) raiseFactors() {
	p.eachPartition(false, func(t *part) {
		switch {
		case len(t.on) >= t.Factor || t.Moving || t.reason != "":
		case t.Blocked != "":
			p.block(replica{t, 0}, t.Blocked)
		default:
			p.raise(t)
		}
	})
}

// raise adds all missing replicas or none, each in the rack with the fewest replicas of the partition.
func (p *planner) raise(t *part) {
	had := slices.Clip(t.on) // the next partition's replicas follow in memory
	added, limitOf := replica{t, -1}, ForFactor
	if t.Internal {
		limitOf = ForDrain
	}
	find := func(allowed func(*broker) bool) (to *broker) {
		for others := 0; to == nil && others <= len(t.on); others++ {
			to = receiver(p.staying, func(b *broker) bool {
				return added.countOthersInRack(b.rack) == others && allowed(b) && p.hasSpaceUpTo(b, t.Size, b.LimitPercent(limitOf))
			})
		}
		return to
	}
	tolerable := func(b *broker) bool {
		return added.isOpenTo(b) && (p.IgnoreDifferences || t.Internal && p.settingsComparison.SuitsInternalTopic(b.ID, t.Replicas) ||
			p.settingsComparison.MayReplaceInTopic(b.ID, had[0].ID, t.Replicas, t.TopicConfigs))
	}
	for t.on = had; len(t.on) < t.Factor; {
		to := find(func(b *broker) bool { return p.mayGoTo(added, b) })
		if to == nil {
			to = find(tolerable)
		}
		if to != nil {
			t.on = append(t.on, to)
			continue
		}
		switch first, unlike := (replica{t, 0}), find(added.isOpenTo); {
		case unlike != nil:
			p.blockWith(first, Unlike, p.settingsComparison.describe(unlike.ID, t.Replicas)+" Give the brokers the same settings.")
		case find(func(b *broker) bool { return b.receives() && added.isNewTo(b) }) != nil:
			p.block(first, Stuck)
		default:
			p.blockForLackOfPlace(first, limitOf, true)
		}
		t.on = had
		return
	}
	for _, b := range t.on[len(had):] {
		b.count, b.ofTopic, b.bytes, b.gained = b.count+1, b.ofTopic+1, b.bytes+t.Size, b.gained+t.Size
	}
	if t.Internal && len(had) == 1 { // or the first broker would stay the coordinator of everything, unless the cluster is evened out
		first := int(t.Number) % len(t.on)
		t.on = slices.Concat(t.on[first:], t.on[:first])
	}
	p.markResized(t, ForFactor)
}

// markResized makes the later steps leave a partition alone whose number of replicas has changed.
func (p *planner) markResized(t *part, reason Reason) {
	moving := *t.Partition // the input stays unchanged
	moving.Moving = true
	t.Partition, t.reason = &moving, reason
	p.changes++
}

func (p *planner) lowerFactors() {
	p.eachPartition(false, func(t *part) {
		switch {
		case t.Factor == 0 || len(t.on) <= t.Factor:
		case t.Blocked != "":
			p.block(replica{t, 0}, t.Blocked)
		case t.UnderMinISR:
			p.blockWith(replica{t, 0}, OutOfSync, "The partition is below min.insync.replicas, and may need all of its replicas. Start its brokers first.")
		default:
			for t.reason = ForFactor; len(t.on) > t.Factor; {
				at := t.mostDispensable()
				b := t.on[at]
				b.count, b.ofTopic, b.bytes, b.shed = b.count-1, b.ofTopic-1, b.bytes-t.Size, b.shed+t.Size
				t.on = slices.Delete(t.on, at, at+1)
			}
		}
	})
}

// mostDispensable chooses a replica that is out of sync, and then one that must leave anyway. Otherwise it spares the preferred leader,
// and chooses the rack with the most replicas, and there the busiest broker.
func (t *part) mostDispensable() (worst int) {
	rank := func(r replica) int {
		switch {
		case slices.Contains(t.OutOfSync, t.on[r.at].ID):
			return 3
		case r.mustLeave() != "":
			return 2
		}
		return min(r.at, 1)
	}
	for at, b := range t.on {
		r, w, other := replica{t, at}, replica{t, worst}, t.on[worst]
		if cmp.Or(cmp.Compare(rank(r), rank(w)), cmp.Compare(r.countOthersInRack(b.rack), w.countOthersInRack(other.rack)),
			cmp.Compare(float64(b.count)/b.weight, float64(other.count)/other.weight)) >= 0 {
			worst = at
		}
	}
	return worst
}

package balance

import (
	"cmp"
	"fmt"
	"slices"
)

// evacuate moves the replicas that are on draining or lost brokers, or in lost log directories.
func (p *planner) evacuate() {
	p.eachPartition(false, func(t *part) {
		surplus := t.surplus()
		for at := range t.on {
			r := replica{t, at}
			switch reason := r.mustLeave(); {
			case reason == "" || t.Moving:
			case t.Blocked != "":
				p.block(r, t.Blocked)
			case slices.Contains(surplus, t.on[at]):
				p.blockSurplus(r)
			case reason == ForHealing && p.Outage && !t.UnderMinISR:
				p.block(r, Outage)
			default:
				p.replace(r, reason)
			}
		}
		p.dropSurplus(t, surplus)
	})
}

// surplus returns the draining brokers whose replicas have no broker left to go to.
func (t *part) surplus() []*broker {
	if t.Shrinking == nil || len(t.on) <= t.Shrinking.Factor {
		return nil
	}
	draining := slices.DeleteFunc(slices.Clone(t.on), func(b *broker) bool { return !b.Draining })
	return draining[max(0, len(draining)-(len(t.on)-t.Shrinking.Factor)):]
}

// blockSurplus notes an obstacle if a replica of the surplus has to stay.
func (p *planner) blockSurplus(r replica) {
	switch s := r.Shrinking; {
	case s.Problem != "":
		p.blockWith(r, TooFewBrokers, s.Problem)
	case len(s.OutOfSync) > 0:
		p.blockWith(r, OutOfSync, fmt.Sprintf("No broker is left for the replica, and it is not dropped while broker %d is out of sync. "+
			"Start or repair that broker, or drain it.", s.OutOfSync[0]))
	}
}

// dropSurplus lowers the replication factor, in a move of its own after the other replicas have moved.
func (p *planner) dropSurplus(t *part, surplus []*broker) {
	if len(surplus) == 0 || t.Moving || t.Blocked != "" || t.reason != "" || t.Shrinking.Problem != "" || len(t.Shrinking.OutOfSync) > 0 {
		return
	}
	remaining := slices.DeleteFunc(slices.Clone(t.on), func(b *broker) bool { return b.Draining })
	if len(remaining) != t.Shrinking.Factor {
		return
	}
	for _, b := range surplus {
		b.count, b.ofTopic, b.bytes, b.shed = b.count-1, b.ofTopic-1, b.bytes-t.Size, b.shed+t.Size
	}
	t.on = remaining
	p.markResized(t, ForDrain)
}

// replace moves a replica that must leave, to the rack with the fewest other replicas if possible. A drain waits rather than take a
// partition out of a rack that has other brokers. Healing does not, nor does the drain of a lost broker: a replica in any rack is
// better than none.
func (p *planner) replace(r replica, reason Reason) {
	anyRack := reason == ForHealing || r.on[r.at].Lost && (!p.Outage || r.UnderMinISR) || !p.lacksRack(r)
	find := func(allowed func(*broker) bool) (to *broker) {
		for _, limitOf := range []Reason{ForHealing, reason} { // the high mark first
			for others := 0; to == nil && others < len(r.on); others++ {
				to = receiver(p.staying, func(b *broker) bool {
					return r.countOthersInRack(b.rack) == others && (anyRack || r.keepsRacks(b)) && allowed(b) && p.hasSpaceUpTo(b, r.Size, b.LimitPercent(limitOf))
				})
			}
		}
		return to
	}
	to := find(func(b *broker) bool { return p.mayGoTo(r, b) })
	if to == nil {
		to = find(func(b *broker) bool {
			return r.isOpenTo(b) && p.settingsComparison.MayReplaceInTopic(b.ID, r.on[r.at].ID, r.Replicas, r.TopicConfigs)
		})
	}
	if to != nil {
		p.moveInTopic(r, to, reason)
		return
	}
	switch unlike := find(r.isOpenTo); {
	case find(func(b *broker) bool { return b.receives() && r.isNewTo(b) && p.suits(b, r.part) }) != nil:
		p.block(r, Stuck)
	case unlike != nil && p.IgnoreDifferences:
		p.moveInTopic(r, unlike, reason)
	case unlike != nil:
		p.blockWith(r, Unlike, p.settingsComparison.describe(unlike.ID, r.Replicas)+
			" Give the brokers the same settings, or set balancer.ignore.differences=true to drain and heal regardless.")
	case find(func(b *broker) bool { return b.receives() && r.isNewTo(b) }) != nil:
		p.block(r, Stuck)
	default:
		p.blockForLackOfPlace(r, reason, anyRack)
	}
}

// demoteUnlike puts all unlike brokers at the end of a list to which replace has added one, so that they lead last.
func (p *planner) demoteUnlike() {
	if p.settingsComparison.uniform {
		return
	}
	p.eachPartition(false, func(t *part) {
		rank := func(b *broker) int {
			if p.suits(b, t) {
				return 0
			}
			return 1
		}
		if slices.ContainsFunc(t.on, func(b *broker) bool { return rank(b) > 0 && !slices.Contains(t.Replicas, b.ID) }) {
			slices.SortStableFunc(t.on, func(a, b *broker) int { return rank(a) - rank(b) })
		}
	})
}

// undoHealing gives healed replicas back to their former brokers. An operator's placement is restored whatever its racks are.
func (p *planner) undoHealing() {
	p.eachPartition(false, func(t *part) {
		for _, back := range t.Returns {
			r := replica{t, slices.IndexFunc(t.on, func(b *broker) bool { return b.ID == back.From })}
			i := slices.IndexFunc(p.staying, func(b *broker) bool { return b.ID == back.To })
			if r.at < 0 || i < 0 || t.Moving || t.Blocked != "" || t.UnderReplicated {
				continue
			}
			switch to := p.staying[i]; {
			case !to.receives() || !r.isNewTo(to) || !t.Pinned && !r.keepsRacks(to):
			case !r.isOpenTo(to):
				p.block(r, Stuck)
			case !p.suits(to, t):
				p.blockWith(r, Unlike, p.settingsComparison.describe(to.ID, t.Replicas)+" Healed replicas return to the broker when it has the same settings.")
			case !p.hasSpace(to, t.Size) || !p.staysLow(to, t.Size):
				p.blockWith(r, TooLittleRoom, noSpaceMessage(&to.Broker, ForReturn))
			default:
				p.moveInTopic(r, to, ForReturn)
			}
		}
	})
}

// blockForLackOfPlace says why no broker takes a replica: for lack of room if there is a broker that lacks nothing else.
func (p *planner) blockForLackOfPlace(r replica, reason Reason, anyRack bool) {
	var emptiest *broker
	for _, b := range p.staying {
		suits := (!b.Down || b.Full) && !b.Cordoned && r.isNewTo(b) && (anyRack || r.keepsRacks(b))
		if suits && (emptiest == nil || b.UsedPercent() < emptiest.UsedPercent()) {
			emptiest = b
		}
	}
	switch {
	case emptiest == nil:
		p.block(r, TooFewBrokers)
	case reason == ForSpace && !p.suits(emptiest, r.part):
		p.blockWith(r, Unlike, p.settingsComparison.describe(emptiest.ID, r.Replicas)+" Give the brokers the same settings.")
	default:
		p.blockWith(r, TooLittleRoom, noSpaceMessage(&emptiest.Broker, reason))
	}
}

// accepts says whether a broker can take a replica that does not have to move, and would not have to give it back.
func (p *planner) accepts(b *broker, r replica) bool {
	return p.mayGoTo(r, b) && r.keepsRacks(b) && p.hasSpace(b, r.Size) && p.staysLow(b, r.Size)
}

// makeSpace takes brokers with a disk above the high mark down to the margin below it.
func (p *planner) makeSpace() {
	filling := func(b *broker) bool { return b.High && !b.leaving() && !p.staysLow(b, 0) }
	if !slices.ContainsFunc(p.staying, filling) {
		return
	}
	on := p.replicasOn(filling)
	for _, b := range p.staying {
		if replicas := slices.DeleteFunc(on[b], func(r replica) bool { return r.Moving }); len(replicas) > 0 {
			slices.SortStableFunc(replicas, func(x, y replica) int { return cmp.Compare(y.Size, x.Size) })
			p.relieve(b, replicas)
		}
	}
}

// relieve moves some of a broker's replicas, which are sorted with the largest first. If the broker as a whole is below its mark, only the
// replicas on its high disk count.
func (p *planner) relieve(b *broker, replicas []replica) {
	excess, high := b.excess, func() bool { return b.finallyUsed() > b.mark(b.HighPercent) }
	if b.DirExcess > 0 && !high() {
		replicas = slices.DeleteFunc(replicas, func(r replica) bool { return !slices.Contains(r.InHighDir, b.ID) })
		excess = func() int64 { return b.DirExcess - b.Outgoing - b.shed }
		high = func() bool { return excess() > 0 }
	}
	try := func(r replica) {
		if r.on[r.at] != b || r.Pinned || r.Blocked != "" {
			return
		}
		if to := receiver(p.staying, func(to *broker) bool { return p.accepts(to, r) }); to != nil {
			p.move(r, to, ForSpace)
		}
	}
	for _, r := range replicas {
		if r.Size > 0 && r.Size <= excess() {
			try(r)
		}
	}
	// Empty replicas free nothing, so they leave last: a disk that stays high may fill, and would then reject their producers.
	for _, empty := range []bool{false, true} {
		for _, r := range slices.Backward(replicas) {
			if r.Size == 0 == empty && high() {
				try(r)
			}
		}
	}
	// The largest replica that stays stands for all of them.
	if i := slices.IndexFunc(replicas, func(r replica) bool { return r.on[r.at] == b }); i >= 0 && high() {
		switch r := replicas[i]; {
		case r.Pinned:
			p.block(r, Pinned)
		case r.Blocked != "":
			p.block(r, r.Blocked)
		default:
			p.blockForLackOfPlace(r, ForSpace, false)
		}
	}
}

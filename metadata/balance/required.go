package balance

import (
	"cmp"
	"slices"
)

// evacuate moves the replicas that are on draining or lost brokers, or in lost log directories.
func (p *planner) evacuate() {
	p.eachPartition(false, func(t *part) {
		for at := range t.on {
			r := replica{t, at}
			switch reason := r.mustLeave(); {
			case reason == "" || t.Moving:
			case t.Blocked != "":
				p.block(r, t.Blocked)
			case reason == ForHealing && p.Outage && !t.UnderMinISR:
				p.block(r, Outage)
			default:
				p.replace(r, reason)
			}
		}
	})
}

// replace moves a replica that must leave, to the rack with the fewest other replicas if possible. A drain waits rather than take a
// partition out of a rack that has other brokers. Healing does not: a replica in any rack is better than none.
func (p *planner) replace(r replica, reason Reason) {
	anyRack := reason == ForHealing || !p.lacksRack(r)
	allowed := func(b *broker) bool { return r.mayGoTo(b) && (anyRack || r.keepsRacks(b)) }
	var to *broker
	for _, limitOf := range []Reason{ForHealing, reason} { // the high mark first
		for others := 0; to == nil && others < len(r.on); others++ {
			to = receiver(p.staying, func(b *broker) bool {
				return r.countOthersInRack(b.rack) == others && allowed(b) && p.hasRoomUpTo(b, r.Size, b.LimitPercent(limitOf))
			})
		}
	}
	if to == nil {
		p.blockForLackOfPlace(r, reason, anyRack)
		return
	}
	p.moveInTopic(r, to, reason)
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
	if emptiest == nil {
		p.block(r, TooFewBrokers)
		return
	}
	p.blockWith(r, TooLittleRoom, noRoomMessage(&emptiest.Broker, reason))
}

// accepts says whether a broker can take a replica that does not have to move, and would not have to give it back.
func (p *planner) accepts(b *broker, r replica) bool {
	return r.mayGoTo(b) && r.keepsRacks(b) && p.hasRoom(b, r.Size) && p.staysLow(b, r.Size)
}

// makeSpace takes brokers with a disk above the high mark down to the margin below it.
func (p *planner) makeSpace() {
	filling := func(b *broker) bool { return b.High && !b.leaving() && !p.staysLow(b, 0) }
	if !slices.ContainsFunc(p.staying, filling) {
		return
	}
	on := p.replicasOn(filling)
	for _, b := range p.staying {
		if replicas := slices.DeleteFunc(on[b], func(r replica) bool { return r.Size == 0 || r.Moving }); len(replicas) > 0 {
			slices.SortStableFunc(replicas, func(x, y replica) int { return cmp.Compare(y.Size, x.Size) })
			p.relieve(b, replicas)
		}
	}
}

// relieve moves some of a broker's replicas, which are sorted with the largest first.
func (p *planner) relieve(b *broker, replicas []replica) {
	try := func(r replica) {
		if r.on[r.at] != b || r.Pinned || r.Blocked != "" {
			return
		}
		if to := receiver(p.staying, func(to *broker) bool { return p.accepts(to, r) }); to != nil {
			p.move(r, to, ForSpace)
		}
	}
	for _, r := range replicas {
		if r.Size <= b.finallyUsed()-b.mark(b.HighPercent-MarginPercent) {
			try(r)
		}
	}
	high := func() bool { return b.finallyUsed() > b.mark(b.HighPercent) }
	for _, r := range slices.Backward(replicas) {
		if high() {
			try(r)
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

package metadata

import (
	"fmt"
	"slices"
)

// Place chooses the replicas of new partitions: no broker twice in one
// partition, leaders and replicas spread evenly over brokers, replicas of a
// partition over as many racks as there are, and the leaderships of a broker that
// fails over several others. Brokers that are down or do not keep up (Broker.Condition)
// are taken only as followers, and only when the others do not suffice; brokers without
// a rack count as one rack. Cordoned brokers are left out.
// It returns why there is no such placement.
func Place(brokers []*Broker, partitions, replicationFactor int, rand Rand) (replicas [][]int32, problem string) {
	brokers = slices.DeleteFunc(slices.Clone(brokers), func(b *Broker) bool { return b.Cordoned })
	up := 0
	for _, b := range brokers {
		if b.Active() {
			up++
		}
	}
	switch {
	case replicationFactor < 1:
		return nil, fmt.Sprintf("Invalid replication factor %d: the replication factor must be positive.", replicationFactor)
	case up == 0:
		return nil, "All brokers are currently fenced, or have all their log directories cordoned."
	case len(brokers) < replicationFactor:
		return nil, fmt.Sprintf("The target replication factor of %d cannot be reached because only %d broker(s) are registered or some brokers have all their log directories cordoned.", replicationFactor, len(brokers))
	}
	p := newPlacer(brokers, rand)
	for range partitions {
		replicas = append(replicas, p.next(replicationFactor))
	}
	return replicas, ""
}

// placer deals brokers out in rounds, as cards. Leaders come from one pack, in
// which the racks alternate, so that every broker leads equally often; the
// other replicas come from the packs of the racks, beginning with another rack
// in each round of leaders.
type placer struct {
	racks   []*rackList
	leaders []*card
	cards   map[int32]*card
	// first is the index of the first leader, and placed counts the partitions.
	first, placed int
}

// rackList has the brokers of a rack that keep up, those that are up and do not, and those that are down.
type rackList [3]dealer

// card is a broker with what it has been dealt.
type card struct {
	id          int32
	index, rack int
	// follows counts the broker's replicas that are not the first of their partitions.
	follows int
	// followers and successors count, by index, the other replicas and the second replicas of the partitions that the broker leads.
	followers, successors []int
}

// dealer hands out the brokers of one pack.
type dealer struct {
	cards []*card
	at    int
}

func newPlacer(brokers []*Broker, rand Rand) *placer {
	byRack := map[string]*rackList{}
	p := &placer{cards: map[int32]*card{}}
	// If all disks are full, topics are still created.
	anyKeepsUp := slices.ContainsFunc(brokers, func(b *Broker) bool { return b.Condition().KeepsUp() })
	for i, b := range brokers {
		r := byRack[b.Rack]
		if r == nil {
			r = &rackList{}
			byRack[b.Rack] = r
			p.racks = append(p.racks, r)
		}
		pack := &r[2]
		switch {
		case b.Condition().KeepsUp() || b.Active() && !anyKeepsUp:
			pack = &r[0]
		case b.Condition() != BrokerDown:
			pack = &r[1]
		}
		p.cards[b.ID] = &card{id: b.ID, index: i}
		pack.cards = append(pack.cards, p.cards[b.ID])
	}
	shuffle(p.racks, rand)
	for i, r := range p.racks {
		for _, pack := range r {
			shuffle(pack.cards, rand)
			for _, c := range pack.cards {
				c.rack = i
			}
		}
	}
	for i, more := 0, true; more; i++ {
		more = false
		for _, r := range p.racks {
			if i < len(r[0].cards) {
				p.leaders = append(p.leaders, r[0].cards[i])
				more = true
			}
		}
	}
	p.first = rand.IntN(len(p.leaders))
	return p
}

func shuffle[T any](list []T, rand Rand) {
	for i := len(list) - 1; i > 0; i-- {
		j := rand.IntN(i + 1)
		list[i], list[j] = list[j], list[i]
	}
}

// deal returns the next of the brokers that are not yet in taken and follow least, or nil. Of these it prefers the one that follows
// this leader least, because packs that are dealt in step would give a leader the same followers in each round.
func (d *dealer) deal(taken []int32, leader *card) (best *card) {
	from := d.at
	for i := range d.cards {
		c := d.cards[(from+i)%len(d.cards)]
		better := best == nil || c.follows < best.follows || c.follows == best.follows && leader.followers[c.index] < leader.followers[best.index]
		if better && !slices.Contains(taken, c.id) {
			best, d.at = c, (from+i+1)%len(d.cards)
		}
	}
	if best != nil {
		best.follows++
		leader.followers[best.index]++
	}
	return best
}

// next returns the replicas of one partition. There are enough brokers. The second replica takes over if the leader fails, so it is
// the follower that has been second to this leader least.
func (p *placer) next(rf int) []int32 {
	leader := p.leaders[(p.first+p.placed)%len(p.leaders)]
	ids := p.fill(leader, rf)
	if rf > 1 {
		for at := 2; at < rf; at++ {
			if c := p.cards[ids[at]]; leader.successors[c.index] < leader.successors[p.cards[ids[1]].index] && slices.Contains(p.leaders, c) {
				ids[1], ids[at] = ids[at], ids[1]
			}
		}
		leader.successors[p.cards[ids[1]].index]++
	}
	return ids
}

// fill returns the replicas of a partition with that leader. The
// leader's rack comes last in each round, since it has one already.
func (p *placer) fill(leader *card, rf int) []int32 {
	taken := append(make([]int32, 0, rf), leader.id)
	if leader.followers == nil {
		leader.followers, leader.successors = make([]int, len(p.cards)), make([]int, len(p.cards))
	}
	round, otherRacks := p.placed/len(p.leaders), len(p.racks)-1
	p.placed++
	for pack := range len(rackList{}) {
		for progress := true; progress; {
			progress = false
			for i := 0; i < len(p.racks) && len(taken) < rf; i++ {
				rack := leader.rack
				if i < otherRacks {
					rack += 1 + (i+round)%otherRacks
				}
				if c := p.racks[rack%len(p.racks)][pack].deal(taken, leader); c != nil {
					taken, progress = append(taken, c.id), true
				}
			}
		}
	}
	return taken
}

package balance

import (
	"cmp"
	"slices"
)

// Evening out begins only when a broker is clearly off, and then goes further. So a cluster that is nearly even stays as it is.
const (
	// Replicas and leaders begin to move when a broker has this many, and this part, too many or too few.
	countsOff        = 3
	countsOffPercent = 10
	// Bytes begin to move when a broker is this much, and this part of its share, off. They move until it is within bytesBandPercent.
	bytesOff         = 1 << 30
	bytesOffPercent  = 20
	bytesBandPercent = 10
	// maxPasses bounds the passes of evenCounts.
	maxPasses = 10
	// maxSwapSteps bounds the replicas that evenBytes looks at in one round.
	maxSwapSteps = 4_000_000
)

func farOff(have, should int) bool {
	off := max(have-should, should-have)
	return off >= countsOff && off*100 >= should*countsOffPercent
}

// evenCounts moves replicas from brokers above their quotas to brokers below.
func (p *planner) evenCounts() {
	p.Eager = p.Eager || slices.ContainsFunc(p.staying, func(b *broker) bool { return farOff(b.count, b.quota) || b.count == 0 && b.quota > 0 })
	if p.Eager {
		defer p.shuffle()()
	}
	for pass := 0; p.Eager && pass < maxPasses; pass++ {
		before := p.changes
		needy := slices.DeleteFunc(slices.Clone(p.staying), func(b *broker) bool { return b.count >= b.quota })
		if len(needy) == 0 {
			return
		}
		if p.giveSurplus(needy, pass); p.changes == before && pass >= 2 {
			return
		}
	}
}

// shuffle mixes the partitions of each topic, always in the same way, and returns the function that sorts them again. Placement
// deals brokers in rounds, so every (n/k)th partition would have the same brokers, and one follower would inherit all leaderships
// of a broker that fails. With two replicas, no reordering can mend that.
func (p *planner) shuffle() (undo func()) {
	sortBy := func(key func(number uint64) uint64) {
		for _, topic := range p.topics {
			slices.SortStableFunc(topic, func(a, b part) int { return cmp.Compare(key(uint64(a.Number)), key(uint64(b.Number))) })
		}
	}
	sortBy(func(number uint64) uint64 {
		const golden = 0x9e3779b97f4a7c15 // one multiplication alone would keep a regular pattern
		number *= golden
		return (number ^ number>>32) * golden
	})
	return func() { sortBy(func(number uint64) uint64 { return number }) }
}

// giveSurplus is one pass of evenCounts. In the first, a broker with k too many of n gives every (n/k)th replica, and so a
// like part of each topic and of its bytes. Later passes do the rest with the smallest replicas, and from the third on
// even if a topic gets less even.
func (p *planner) giveSurplus(needy []*broker, pass int) {
	for i, b := range p.staying {
		b.rate, b.credit = 0, float64(max(0, b.count-b.quota))
		if pass == 0 && b.count > b.quota {
			b.rate, b.credit = b.credit/float64(b.count), (float64(i)+0.5)/float64(len(p.staying))
		}
	}
	p.eachPartition(pass > 0, func(t *part) {
		for at, b := range t.on {
			if b.credit += b.rate; b.credit < 1 || b.count <= b.quota || !t.free() {
				continue
			}
			r := replica{t, at}
			to := receiver(needy, func(to *broker) bool { return to.count < to.quota && p.accepts(to, r) })
			if to != nil && (pass >= 2 || float64(to.ofTopic)/to.weight < float64(b.ofTopic)/b.weight) {
				p.moveInTopic(r, to, ForCounts)
				b.credit--
			}
		}
	})
}

func (b *broker) surplus() int64 { return b.bytes - b.share }

// offBy says whether a broker's bytes differ from its share by more than a percentage.
func (b *broker) offBy(percent int64) bool {
	return max(b.surplus(), -b.surplus()) > max(b.share/100*percent, bytesOff/bytesOffPercent*percent)
}

// evenBytes swaps large replicas for small ones, which leaves the counts as they are. Each swap brings two brokers closer
// to each other, so the swaps come to an end.
func (p *planner) evenBytes() {
	brokers := slices.DeleteFunc(slices.Clone(p.staying), func(b *broker) bool { return !b.receives() })
	uneven := slices.DeleteFunc(slices.Clone(brokers), func(b *broker) bool { return !b.offBy(bytesOffPercent) })
	if len(uneven) == 0 {
		return
	}
	on := p.replicasOn((*broker).receives)
	for _, b := range brokers {
		on[b] = slices.DeleteFunc(on[b], func(r replica) bool { return !r.free() || r.Resting })
	}
	steps := 0
	for _, b := range uneven {
		for swapped := true; swapped && b.offBy(bytesBandPercent); {
			slices.SortStableFunc(brokers, func(x, y *broker) int { return cmp.Compare(b.gapTo(y), b.gapTo(x)) })
			swapped = slices.ContainsFunc(brokers, func(other *broker) bool {
				if other.surplus() > 0 == (b.surplus() > 0) || steps > maxSwapSteps {
					return false
				}
				if steps += len(on[b]) + len(on[other]); b.surplus() > 0 {
					return p.swap(b, other, on)
				}
				return p.swap(other, b, on)
			})
		}
	}
}

func (b *broker) gapTo(other *broker) int64 {
	return max(b.surplus()-other.surplus(), other.surplus()-b.surplus())
}

// swap exchanges the smallest replica of a light broker for the replica of a heavy broker that closes most of their gap.
// A broker above the high mark gets nothing in return.
func (p *planner) swap(heavy, light *broker, on map[*broker][]replica) bool {
	small, smallSize := -1, int64(0)
	for i, r := range on[light] {
		if (small < 0 || r.Size < smallSize) && p.mayGoTo(r, heavy) && r.keepsRacks(heavy) && p.hasSpace(heavy, r.Size) {
			small, smallSize = i, r.Size
		}
	}
	if small < 0 && p.hasSpace(heavy, 0) {
		return false
	}
	gap := heavy.gapTo(light)
	large, best := -1, gap/20 // less is not worth two moves
	for i, r := range on[heavy] {
		gain := r.Size - smallSize
		if gain > best && gain <= gap/5*3 && p.mayGoTo(r, light) && r.keepsRacks(light) && p.hasSpace(light, r.Size) && p.staysLow(light, gain) {
			large, best = i, gain
		}
	}
	if large < 0 {
		return false
	}
	p.move(on[heavy][large], light, ForBytes)
	if small < 0 {
		on[light] = append(on[light], on[heavy][large])
		on[heavy] = slices.Delete(on[heavy], large, large+1)
		return true
	}
	p.move(on[light][small], heavy, ForBytes)
	on[heavy][large], on[light][small] = on[light][small], on[heavy][large]
	return true
}

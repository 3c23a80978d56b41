package balance

import (
	"container/heap"
	"math"
)

// setQuotas divides the replicas among the staying brokers in proportion to their disks, as far as racks allow. A broker
// keeps the replicas that cannot move, and a broker that takes no replicas gets no more than it has.
func (p *planner) setQuotas() {
	byRack := make([][]*broker, len(p.openRacks))
	racks := 0
	for _, b := range p.staying {
		if b.quota, b.limit = 0, math.MaxInt; !b.receives() || b.unlike || !p.staysLow(b, 0) {
			b.limit = b.count
		}
		if b.limit > 0 {
			if byRack[b.rack] = append(byRack[b.rack], b); len(byRack[b.rack]) == 1 {
				racks++
			}
		}
	}
	byFactor, forced, bytes := p.reserveFixed()

	// Each rack has a replica of every partition with enough replicas, and leaves one to each other rack.
	left, least := forced, 0
	for factor, n := range byFactor {
		if left += factor * n; factor >= racks {
			least += n
		}
	}
	p.limitSmallRacks(byRack, least)
	rackCapacity := make([]int, len(byRack))
	for rack, brokers := range byRack {
		rackCapacity[rack] = forced
		for factor, n := range byFactor {
			rackCapacity[rack] += n * min(max(1, factor-racks+1), len(brokers))
		}
		left -= deal(brokers, least, rackCapacity)
	}
	deal(p.staying, left, rackCapacity)

	total := 0
	for _, b := range p.staying {
		total += b.quota
	}
	for _, b := range p.staying {
		b.share = int64(float64(bytes) * float64(b.quota) / float64(max(total, 1)))
	}
}

// reserveFixed adds the replicas that cannot move to the quotas. It counts the free partitions by replication factor, the
// replicas of other partitions that must leave their brokers, and the bytes of all replicas.
func (p *planner) reserveFixed() (byFactor []int, forced int, bytes int64) {
	for _, topic := range p.topics {
		for n := range topic {
			t := &topic[n]
			bytes += t.Size * int64(len(t.on))
			if t.free() {
				for len(byFactor) <= len(t.on) {
					byFactor = append(byFactor, 0)
				}
				byFactor[len(t.on)]++
				continue
			}
			for at, b := range t.on {
				if (replica{t, at}).mustLeave() == "" {
					b.quota++
				} else {
					forced++
				}
			}
		}
	}
	return byFactor, forced, bytes
}

// deal raises the quotas of brokers by n in all, one at a time, and returns how far it got. rackCapacity is what each rack
// can still take.
func deal(brokers []*broker, n int, rackCapacity []int) (dealt int) {
	next := append(byNeed(nil), brokers...)
	heap.Init(&next)
	for dealt < n && len(next) > 0 {
		b := next[0]
		if b.quota >= b.limit || rackCapacity[b.rack] <= 0 {
			heap.Pop(&next)
			continue
		}
		b.quota++
		rackCapacity[b.rack]--
		dealt++
		heap.Fix(&next, 0)
	}
	return dealt
}

// byNeed is a heap with the broker on top that has the smallest quota for its disks. Of equal brokers it is the one that
// has the most replicas now, which saves a move.
type byNeed []*broker

func (h byNeed) Len() int      { return len(h) }
func (h byNeed) Swap(i, j int) { h[i], h[j] = h[j], h[i] }
func (h *byNeed) Push(b any)   { *h = append(*h, b.(*broker)) }

func (h byNeed) Less(i, j int) bool {
	a, b := h[i], h[j]
	if x, y := float64(a.quota+1)*b.weight, float64(b.quota+1)*a.weight; x != y {
		return x < y
	}
	return a.count > b.count || a.count == b.count && a.ID < b.ID
}

func (h *byNeed) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}

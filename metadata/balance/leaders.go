package balance

import "slices"

// maxChainSteps bounds the partitions that the searches for chains look at.
const maxChainSteps = 5_000_000

// leader is a broker with the partitions whose preferred leader it is.
type leader struct {
	count int
	free  []*part
	// stuck says that no chain leads from here to a broker with clearly fewer.
	stuck bool
	// search is the last search that came here, from the previous broker by its free[via], where this broker is replica number at.
	search   int
	previous *leader
	via, at  int
}

// evenLeaders reorders replicas so that the brokers are the preferred leaders of equally many partitions. The controller
// then elects them (auto.leader.rebalance.enable).
func (p *planner) evenLeaders() {
	leaders := map[*broker]*leader{}
	var all []*leader
	for _, b := range p.staying {
		if !b.Down && b.count > 0 {
			leaders[b] = &leader{}
			all = append(all, leaders[b])
		}
	}
	var free []*part
	total := 0
	p.eachPartition(true, func(t *part) {
		if l := leaders[t.on[0]]; l != nil {
			if l.count, total = l.count+1, total+1; t.free() {
				free = append(free, t)
			}
		}
	})
	if len(all) < 2 {
		return
	}
	mean := total / len(all)
	if !p.Eager && !slices.ContainsFunc(all, func(l *leader) bool { return farOff(l.count, mean) }) {
		return
	}
	for _, t := range free {
		from := leaders[t.on[0]]
		for at := 1; at < len(t.on) && from.count > mean; at++ {
			if to := leaders[t.on[at]]; to != nil && to.count < mean {
				t.on[0], t.on[at], from.count, to.count = t.on[at], t.on[0], from.count-1, to.count+1
				break
			}
		}
		leaders[t.on[0]].free = append(leaders[t.on[0]].free, t)
	}
	shiftAlongChains(all, leaders)
}

// shiftAlongChains does what single exchanges cannot: the broker with most passes a partition to a second broker, which
// passes another one on, until a broker with at least two fewer is reached.
func shiftAlongChains(all []*leader, leaders map[*broker]*leader) {
	for search, steps := 1, 0; steps < maxChainSteps; search++ {
		var most *leader
		fewest := all[0].count
		for _, l := range all {
			if fewest = min(fewest, l.count); !l.stuck && (most == nil || l.count > most.count) {
				most = l
			}
		}
		if most == nil || most.count-fewest < 2 {
			return
		}
		end, looked := most.findChain(search, leaders)
		if steps += looked + len(all); end == nil {
			continue
		}
		most.count, end.count = most.count-1, end.count+1
		for l := end; l != most; l = l.previous {
			from := l.previous
			t, last := from.free[l.via], len(from.free)-1
			t.on[0], t.on[l.at] = t.on[l.at], t.on[0]
			from.free[l.via] = from.free[last]
			from.free, l.free = from.free[:last], append(l.free, t)
		}
	}
}

// findChain searches breadth first for a broker with at least two fewer. If there is none, all that it reached are stuck.
func (start *leader) findChain(search int, leaders map[*broker]*leader) (end *leader, looked int) {
	start.search = search
	reached := []*leader{start}
	for i := 0; i < len(reached); i++ {
		for via, t := range slices.Backward(reached[i].free) {
			looked++
			for at, b := range t.on {
				l := leaders[b]
				if l == nil || l.search == search || l.stuck {
					continue
				}
				if l.search, l.previous, l.via, l.at = search, reached[i], via, at; start.count-l.count >= 2 {
					return l, looked
				}
				reached = append(reached, l)
			}
		}
	}
	for _, l := range reached {
		l.stuck = true
	}
	return nil, looked
}

// evenSuccessors reorders followers so that several brokers share the leaderships of a broker that fails. The second replica of a
// partition succeeds its preferred leader. Each exchange narrows the gap between two successors, so the exchanges come to an end.
func (p *planner) evenSuccessors() {
	leads, inherits := map[*broker]int{}, map[[2]*broker]int{}
	var free []*part
	p.eachPartition(true, func(t *part) {
		if len(t.on) > 1 {
			leads[t.on[0]]++
			inherits[[2]*broker(t.on)]++
		}
		if len(t.on) > 2 && t.free() {
			free = append(free, t)
		}
	})
	for exchanged := true; exchanged; {
		exchanged = false
		for _, t := range free {
			for at := 2; at < len(t.on); at++ {
				now, other := [2]*broker(t.on), [2]*broker{t.on[0], t.on[at]}
				gap := inherits[now] - inherits[other]
				if gap >= countsOff && gap*100 >= leads[t.on[0]]*countsOffPercent && !t.on[at].Down && !t.on[at].leaving() {
					inherits[now]--
					inherits[other]++
					t.on[1], t.on[at], exchanged = t.on[at], t.on[1], true
				}
			}
		}
	}
}

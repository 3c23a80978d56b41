package balance

import (
	"fmt"
	"slices"
)

// maxRackLoadPercent is the most replicas, relative to the mean, that a spread across racks may ask of a broker. Five brokers in
// three racks need 167%. A rack that needs more is probably mistyped, or only the first of its brokers has started.
const maxRackLoadPercent = 175

// whyRacksAreUnknown is a sentence if only some brokers have a rack, and otherwise empty. A full broker counts, because the cluster is
// evened out while a broker is full.
func whyRacksAreUnknown(brokers []Broker) string {
	find := func(hasRack bool) int {
		return slices.IndexFunc(brokers, func(b Broker) bool { return (!b.Down || b.Full) && !b.Draining && !b.Lost && b.Rack != "" == hasRack })
	}
	with, without := find(true), find(false)
	if with < 0 || without < 0 {
		return ""
	}
	return fmt.Sprintf("Replicas are not evened out, because broker %d has a rack and broker %d has none. Set broker.rack on all brokers, or on none.",
		brokers[with].ID, brokers[without].ID)
}

// limitSmallRacks finds the racks that are too small for their part of a spread, which is least replicas. Their brokers get the
// mean number of replicas at most.
func (p *planner) limitSmallRacks(byRack [][]*broker, least int) {
	replicas, brokers := 0, 0
	for _, b := range p.brokers {
		replicas += b.count
	}
	for _, inRack := range byRack {
		brokers += len(inRack)
	}
	for _, inRack := range byRack {
		for _, b := range inRack {
			if b.inSmallRack = 100*least*brokers > maxRackLoadPercent*replicas*len(inRack); b.inSmallRack {
				b.limit = min(b.limit, max(b.count, replicas/brokers))
			}
		}
	}
}

// spreadAcrossRacks moves the second replica of a rack while another rack has none.
func (p *planner) spreadAcrossRacks() {
	if len(p.openRacks) < 2 {
		return
	}
	p.eachPartition(false, func(t *part) {
		for t.free() {
			crowded := replica{t, -1}
			for at, b := range t.on {
				if (replica{t, at}).othersInRack(b.rack) && (crowded.at < 0 || b.count-b.quota >= t.on[crowded.at].count-t.on[crowded.at].quota) {
					crowded.at = at
				}
			}
			if crowded.at < 0 || !p.lacksRack(crowded) {
				return
			}
			possible := func(b *broker) bool { return !crowded.othersInRack(b.rack) && p.accepts(b, crowded) }
			to := receiver(p.staying, func(b *broker) bool { return (!b.inSmallRack || b.count < b.quota) && possible(b) })
			if to == nil {
				if p.held == "" {
					p.noteSmallRack(receiver(p.staying, possible))
				}
				return
			}
			p.moveInTopic(crowded, to, ForRacks)
		}
	})
}

func (p *planner) noteSmallRack(b *broker) {
	if b != nil {
		p.held = fmt.Sprintf("Some partitions get no replica in rack %q, because broker %d would have far more replicas than the others. "+
			"Check broker.rack, add brokers to the rack, or reassign the partitions yourself.", b.Rack, b.ID)
	}
}

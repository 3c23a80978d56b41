package balance

import (
	"cmp"
	"slices"
)

const (
	// MarginPercent is how far below the high mark optional moves leave a broker, so that it need not give replicas back soon.
	MarginPercent = 10
	// maxRounds bounds how often the steps are repeated. One step can make room for an earlier one.
	maxRounds = 20
)

// Plan returns the moves that the cluster needs, and an obstacle for each replica that should move and cannot.
// The same input gives the same plan.
func Plan(c Cluster, s Settings) Result {
	p := newPlanner(c, s)
	for range maxRounds {
		before := p.changes
		p.obstacles = nil
		p.setQuotas()
		p.evacuate()
		if s.Space {
			p.makeSpace()
		}
		p.raiseFactors()
		if s.Return {
			p.undoHealing()
		}
		if !s.Even {
			break
		}
		if p.held = p.racksUnknown; p.held != "" {
			break
		}
		p.spreadAcrossRacks()
		if p.changes != before {
			p.setQuotas()
		}
		p.evenCounts()
		p.evenBytes()
		if p.changes == before {
			break
		}
	}
	if s.Even {
		p.evenLeaders()
		p.evenSuccessors()
	}
	p.demoteUnlike()
	return p.result()
}

// planner is a cluster that is being changed into what it should be.
type planner struct {
	Settings
	brokers []*broker
	// staying are the brokers that are neither draining nor lost.
	staying []*broker
	// openRacks says of each rack whether it has a staying broker that is not cordoned.
	openRacks []bool
	// racksUnknown is the result of whyRacksAreUnknown. If it is set, each broker without a rack counts as a rack of its own.
	racksUnknown       string
	settingsComparison *Likeness
	// topics has the topics with the largest partitions first.
	topics    [][]part
	changes   int
	obstacles []Obstacle
	held      string
}

type broker struct {
	Broker
	rack int
	// unlike says that the broker is unlike the cluster's standard, and inSmallRack is set by limitSmallRacks.
	unlike, inSmallRack bool
	// weight is the broker's capacity relative to the largest.
	weight float64
	// count and bytes are what the broker has by the plan so far, quota and share what it should have.
	count, quota int
	bytes, share int64
	// gained and shed are the bytes that the plan copies to the broker, and removes from it.
	gained, shed int64
	// ofTopic counts the replicas of the topic at hand; see eachPartition.
	ofTopic int
	// rate and credit belong to giveSurplus, and limit to setQuotas.
	rate, credit float64
	limit        int
}

type part struct {
	*Partition
	// on are the brokers of the replicas by the plan so far.
	on     []*broker
	reason Reason
	// mixed is Likeness.Mixed. Which of the brokers are right is a guess, and an even spread is not worth a wrong one.
	mixed bool
}

// replica is one place in a partition's list of replicas.
type replica struct {
	*part
	at int
}

func newPlanner(c Cluster, s Settings) *planner {
	p := &planner{Settings: s, racksUnknown: whyRacksAreUnknown(c.Brokers)}
	byID := p.addBrokers(c.Brokers)
	total := 0
	for i := range c.Partitions {
		total += len(c.Partitions[i].Replicas)
	}
	parts, places := make([]part, len(c.Partitions)), make([]*broker, 0, total)
	for i := range c.Partitions {
		t := &c.Partitions[i]
		for _, id := range t.Replicas {
			b := byID[id]
			if b == nil {
				b = &broker{Broker: Broker{ID: id, Down: true}, rack: len(p.openRacks)}
				byID[id], p.brokers, p.openRacks = b, append(p.brokers, b), append(p.openRacks, false)
			}
			b.count, b.bytes, places = b.count+1, b.bytes+t.Size, append(places, b)
		}
		parts[i] = part{Partition: t, on: places[len(places)-len(t.Replicas):]}
	}
	p.topics = largestFirst(parts)
	p.settingsComparison = NewLikeness(c.Brokers, c.Agreed, func(id int32) int { return byID[id].count })
	for i := range parts {
		parts[i].mixed = p.settingsComparison.Mixed(parts[i].Replicas)
	}
	for _, d := range p.settingsComparison.Differences() {
		byID[d.Broker].unlike = true
	}
	return p
}

func (p *planner) addBrokers(brokers []Broker) map[int32]*broker {
	byID, racks := map[int32]*broker{}, map[string]int{}
	var largest int64
	known := true
	for _, from := range brokers {
		rack, seen := racks[from.Rack]
		if !seen || from.Rack == "" && p.racksUnknown != "" {
			rack, racks[from.Rack], p.openRacks = len(p.openRacks), len(p.openRacks), append(p.openRacks, false)
		}
		b := &broker{Broker: from, rack: rack, weight: 1}
		b.HighPercent = cmp.Or(b.HighPercent, p.HighPercent)
		byID[b.ID], p.brokers = b, append(p.brokers, b)
		if !b.leaving() {
			p.staying = append(p.staying, b)
			p.openRacks[rack] = p.openRacks[rack] || !b.Cordoned
			largest, known = max(largest, b.Capacity+b.CordonedCapacity), known && (b.Capacity > 0 || b.Down)
		}
	}
	for _, b := range p.staying {
		if known && b.Capacity > 0 {
			b.weight = float64(b.Capacity+b.CordonedCapacity) / float64(largest)
		}
	}
	return byID
}

// largestFirst groups partitions by topic, and sorts the topics by the mean size of their partitions.
func largestFirst(parts []part) [][]part {
	type topic struct {
		parts []part
		mean  int64
	}
	var topics []topic
	for len(parts) > 0 {
		n, size := 0, int64(0)
		for ; n < len(parts) && parts[n].Topic == parts[0].Topic; n++ {
			size += parts[n].Size
		}
		topics, parts = append(topics, topic{parts[:n], size / int64(n)}), parts[n:]
	}
	slices.SortFunc(topics, func(a, b topic) int {
		if a.mean != b.mean {
			return cmp.Compare(b.mean, a.mean)
		}
		return cmp.Compare(a.parts[0].Topic, b.parts[0].Topic)
	})
	sorted := make([][]part, len(topics))
	for i, t := range topics {
		sorted[i] = t.parts
	}
	return sorted
}

// eachPartition visits all partitions, while broker.ofTopic counts the replicas of the visited partition's topic.
func (p *planner) eachPartition(smallestFirst bool, visit func(*part)) {
	for i := range p.topics {
		if smallestFirst {
			i = len(p.topics) - 1 - i
		}
		topic := p.topics[i]
		for n := range topic {
			for _, b := range topic[n].on {
				b.ofTopic++
			}
		}
		for n := range topic {
			visit(&topic[n])
		}
		for n := range topic {
			for _, b := range topic[n].on {
				b.ofTopic--
			}
		}
	}
}

// replicasOn lists the replicas of each of the chosen brokers.
func (p *planner) replicasOn(chosen func(*broker) bool) map[*broker][]replica {
	on := map[*broker][]replica{}
	for _, topic := range p.topics {
		for n := range topic {
			for at, b := range topic[n].on {
				if chosen(b) {
					on[b] = append(on[b], replica{&topic[n], at})
				}
			}
		}
	}
	return on
}

func (b *broker) leaving() bool { return b.Draining || b.Lost }

func (b *broker) receives() bool { return !b.leaving() && !b.Down && !b.Cordoned }

// mark is the number of bytes at which a percentage of the broker's disks is used.
func (b *broker) mark(percent int) int64 { return int64(float64(b.Capacity) * float64(percent) / 100) }

// finallyUsed is what the broker's disks hold when all running and planned moves have ended.
func (b *broker) finallyUsed() int64 { return b.Used - b.Outgoing + b.gained - b.shed }

// excess is how far the broker's disks together will be above the margin below the high mark.
func (b *broker) excess() int64 { return b.finallyUsed() - b.mark(b.HighPercent-MarginPercent) }

// hasSpace reports whether a broker can take a replica, even if all moves to the broker run before any move from it.
func (p *planner) hasSpace(b *broker, size int64) bool { return p.hasSpaceUpTo(b, size, b.HighPercent) }

func (p *planner) hasSpaceUpTo(b *broker, size int64, percent int) bool {
	onOneDisk := b.LargestRoom
	if percent > b.HighPercent {
		onOneDisk = cmp.Or(b.DrainRoom, b.LargestRoom+b.mark(percent-b.HighPercent))
	}
	return b.Capacity == 0 || size <= onOneDisk && b.Used+b.gained+size <= b.mark(percent)
}

// staysLow says whether a broker that grows by some bytes stays well below the high mark.
func (p *planner) staysLow(b *broker, growth int64) bool {
	return b.Capacity == 0 || b.DirExcess == 0 && b.excess()+growth <= 0
}

// free says whether the partition may move for an even spread.
func (t *part) free() bool {
	return !t.Pinned && !t.Moving && t.Blocked == "" && !t.UnderReplicated && !t.mixed
}

// mustLeave returns why a replica cannot stay, or "".
func (r replica) mustLeave() Reason {
	switch b := r.on[r.at]; {
	case b.Draining:
		return ForDrain
	case b.Lost || slices.Contains(r.Lost, b.ID):
		return ForHealing
	}
	return ""
}

// othersInRack says whether the partition has another replica that stays in a rack.
func (r replica) othersInRack(rack int) bool { return r.countOthersInRack(rack) > 0 }

// countOthersInRack counts the partition's other replicas that stay in a rack.
func (r replica) countOthersInRack(rack int) (count int) {
	for at, b := range r.on {
		if at != r.at && b.rack == rack && (replica{r.part, at}).mustLeave() == "" {
			count++
		}
	}
	return count
}

// mayGoTo says whether a broker takes replicas, has none of the partition, and is like the brokers that have one.
func (p *planner) mayGoTo(r replica, b *broker) bool { return r.isOpenTo(b) && p.suits(b, r.part) }

func (r replica) isOpenTo(b *broker) bool {
	return b.receives() && r.isNewTo(b) && !slices.Contains(r.Avoid, b.ID)
}

func (r replica) isNewTo(b *broker) bool {
	return !slices.Contains(r.on, b) && !slices.Contains(r.Lost, b.ID)
}

// keepsRacks says whether the partition is spread across racks no less evenly if the replica goes to a broker. The number of racks
// alone does not tell: with replicas split 3+1 instead of 2+2, the loss of one rack leaves a single replica.
func (r replica) keepsRacks(to *broker) bool {
	return r.countOthersInRack(to.rack) <= r.countOthersInRack(r.on[r.at].rack)
}

// lacksRack says whether there is an open rack in which none of the other replicas stays.
func (p *planner) lacksRack(r replica) bool {
	for rack, open := range p.openRacks {
		if open && !r.othersInRack(rack) {
			return true
		}
	}
	return false
}

// receiver returns the best of the allowed brokers for a replica, or nil. The best is not lagging, then is the least above its
// quota, then has the fewest replicas of the topic, and then the smallest part of its share of bytes.
func receiver(brokers []*broker, allowed func(*broker) bool) (best *broker) {
	var bestKey [3]float64
	for _, b := range brokers {
		key := [3]float64{float64(max(0, b.count+1-b.quota)) / b.weight, float64(b.ofTopic) / b.weight, float64(b.bytes) / float64(b.share+1)}
		better := best == nil || key[0] < bestKey[0] || key[0] == bestKey[0] && (key[1] < bestKey[1] || key[1] == bestKey[1] && key[2] < bestKey[2])
		if best != nil && b.Lagging != best.Lagging {
			better = best.Lagging
		}
		if better && allowed(b) {
			best, bestKey = b, key
		}
	}
	return best
}

// move gives a replica to another broker. Within eachPartition, use moveInTopic.
func (p *planner) move(r replica, to *broker, reason Reason) {
	from := r.on[r.at]
	from.count, from.bytes, to.count, to.bytes = from.count-1, from.bytes-r.Size, to.count+1, to.bytes+r.Size
	if slices.Contains(r.Replicas, from.ID) {
		from.shed += r.Size
	} else {
		from.gained -= r.Size
	}
	if slices.Contains(r.Replicas, to.ID) {
		to.shed -= r.Size
	} else {
		to.gained += r.Size
	}
	r.on[r.at] = to
	if r.reason == "" || reason.urgency() < r.reason.urgency() {
		r.reason = reason
	}
	p.changes++
}

func (p *planner) moveInTopic(r replica, to *broker, reason Reason) {
	r.on[r.at].ofTopic--
	to.ofTopic++
	p.move(r, to, reason)
}

func (r Reason) urgency() int { return slices.Index(Reasons(), r) }

func (p *planner) block(r replica, kind ObstacleKind) { p.blockWith(r, kind, kind.message()) }

func (p *planner) blockWith(r replica, kind ObstacleKind, message string) {
	p.obstacles = append(p.obstacles, Obstacle{
		Topic: r.Topic, Partition: r.Number, Broker: r.on[r.at].ID, Kind: kind, Message: message, OnlyReplica: len(r.on) == 1,
	})
}

func (p *planner) result() Result {
	// Healing and drains begin with the partitions that reject producers.
	var first []Move
	byReason := map[Reason][]Move{}
	for _, topic := range p.topics {
		for n := range topic {
			switch m, changed := topic[n].asMove(); {
			case !changed:
			case (m.Reason == ForHealing || m.Reason == ForDrain) && topic[n].UnderMinISR:
				first = append(first, m)
			default:
				byReason[m.Reason] = append(byReason[m.Reason], m)
			}
		}
	}
	r := Result{Moves: first, Obstacles: p.obstacles, Held: p.held}
	for _, reason := range Reasons() {
		r.Moves = append(r.Moves, byReason[reason]...)
	}
	return r
}

func (t *part) asMove() (m Move, changed bool) {
	if slices.EqualFunc(t.on, t.Replicas, func(b *broker, id int32) bool { return b.ID == id }) {
		return m, false
	}
	m = Move{Topic: t.Topic, Partition: t.Number, From: t.Replicas, To: make([]int32, len(t.on)), Reason: ForLeaders}
	if len(t.on) < len(t.Replicas) {
		m.Reason = t.reason
	}
	for at, b := range t.on {
		if m.To[at] = b.ID; !slices.Contains(t.Replicas, b.ID) {
			m.Reason, m.Bytes = t.reason, m.Bytes+t.Size
		}
	}
	return m, true
}

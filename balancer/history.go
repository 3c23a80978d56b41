package balancer

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/balance"
)

// history is what a node remembers beyond the metadata: since when things are as they are. The controller stores the times
// of outages and reassignments (memory.go). A node that has just started counts all other times from its start. history has no clock and does no I/O.
type history struct {
	img     *metadata.Image
	brokers map[int32]*brokerHistory
	// moves are the balancer's reassignments in img, except those of partitions without a leader. Such a move can neither copy nor be
	// cancelled, and its partial copy may be all that is left. It rests, and takes no place and no room from other moves.
	moves map[metadata.PartitionID]*running
	// moved is when partitions were last moved.
	moved map[metadata.PartitionID]time.Time
	// avoided says until when a partition does not move to a broker, after such a move has failed.
	avoided map[metadata.PartitionID]map[int32]time.Time
	pruned  time.Time
	// behind are the followers that have fallen out of an ISR while their brokers were up, and have not returned.
	behind map[replicaID]shrink
	// began is when the first metadata was noted.
	began time.Time
	// reassignedMs, unpinnedMs, outage and outageEnded are as in metadata.BalancerMemory.
	reassignedMs, unpinnedMs int64
	outage                   bool
	outageEnded              time.Time
	// outageBegan is zero if the outage began before this node started. healAfter is balancer.heal.after.ms.
	outageBegan time.Time
	healAfter   time.Duration
	// standIns counts the replicas that stand in for each broker, and outOfSync its own replicas outside their ISRs.
	standIns, outOfSync map[int32]int
	// agreed belongs to noteAgreement.
	agreed balance.Agreement
	// settingsComparison and differences belong to compareBrokers.
	settingsComparison *balance.Likeness
	differences        []balance.Difference
	// changed says that the last plan is out of date, and ended that a move has ended since it was made.
	changed, ended bool
	// done are the bytes of the moves to and from each broker that have ended since the balancer was last idle.
	done      map[int32]int64
	doneInAll int64
}

type brokerHistory struct {
	up    bool
	epoch int64
	mode  metadata.BrokerMode
	// since is when the broker came up or went down. It has had failed replicas since offlineSince, and replicas that are stalled or
	// unreachable since stalledSince.
	since, offlineSince, stalledSince time.Time
	// untested says that the broker has been unreachable since its links were last found to work; see links.go.
	untested bool
	// stops counts how often the broker has gone down since it last recovered, and relapsed is the second of these times; see crash_loop.go.
	stops    int
	relapsed time.Time
	// lagged is when one of its replicas last fell out of an ISR, and lostFollower when that happened to one of its followers.
	// firstLagged is the beginning of the last series of such times of its replicas.
	lagged, firstLagged, lostFollower time.Time
	// yielded is when a move to the broker was last cancelled for the sake of an ISR.
	yielded time.Time
	// topicDefaults and commonSettings belong to noteSettings.
	topicDefaults, commonSettings map[string]string
	// shed is when a move last removed one of its replicas. shedBytes sums these replicas since the last pause of afterShed.
	shed      time.Time
	shedBytes int64
}

// running is a move under way.
type running struct {
	reason balance.Reason
	// joining and leaving are the brokers that get and lose a replica. Nothing joins once the move is cancelled.
	joining, leaving []int32
	// size is that of one replica, and copied what the joining brokers have of it.
	size   int64
	copied map[int32]int64
	// ends is the highest sum of their log end offsets so far, and advanced is when that last grew.
	ends     int64
	advanced time.Time
	// began is when the move got its present targets. unfit is since when one of them could not have been chosen, or zero.
	began, unfit time.Time
}

func (r *running) bytesLeftAt(broker int32) int64 { return max(0, r.size-r.copied[broker]) }

func (r *running) bytes() int64 { return r.size * int64(len(r.joining)) }

func (r *running) bytesLeft() (left int64) {
	for _, id := range r.joining {
		left += r.bytesLeftAt(id)
	}
	return left
}

func newHistory() *history {
	return &history{
		img: metadata.Empty(), brokers: map[int32]*brokerHistory{}, moves: map[metadata.PartitionID]*running{},
		moved: map[metadata.PartitionID]time.Time{}, avoided: map[metadata.PartitionID]map[int32]time.Time{},
		done: map[int32]int64{}, standIns: map[int32]int{}, outOfSync: map[int32]int{}, behind: map[replicaID]shrink{},
	}
}

// broker returns an empty history for a broker that is not registered.
func (h *history) broker(id int32) *brokerHistory { return cmp.Or(h.brokers[id], &brokerHistory{}) }

// moveIDs lists the running moves in a fixed order.
func (h *history) moveIDs() []metadata.PartitionID {
	return slices.SortedFunc(maps.Keys(h.moves), func(a, b metadata.PartitionID) int {
		return cmp.Or(bytes.Compare(a.Topic[:], b.Topic[:]), cmp.Compare(a.Partition, b.Partition))
	})
}

// note follows the metadata. It costs by what has changed.
func (h *history) note(img *metadata.Image, now time.Time) {
	if img == h.img {
		return
	}
	delta, former := metadata.Diff(h.img, img), h.img.BalancerMemory()
	h.img, h.settingsComparison = img, nil
	first := h.began.IsZero()
	h.recall(former, now)
	returned := false
	for _, id := range delta.Brokers {
		wasAway := !h.broker(id).up || !h.broker(id).stalledSince.IsZero()
		h.noteBroker(id, now)
		returned = returned || wasAway && !isLostCondition(img.Broker(id).Condition())
	}
	h.noteSettings()
	h.noteAgreement()
	h.noteOutage(first, returned, now)
	for _, d := range delta.Topics {
		if d.New == nil {
			h.changed = true
			for _, p := range d.Old.Partitions {
				h.countReplicas(p, -1)
			}
			maps.DeleteFunc(h.moves, func(id metadata.PartitionID, _ *running) bool { return id.Topic == d.Old.ID })
			maps.DeleteFunc(h.behind, func(r replicaID, _ shrink) bool { return r.Topic == d.Old.ID })
		}
		for _, n := range d.Partitions {
			var old *metadata.Partition
			if d.Old != nil && int(n) < len(d.Old.Partitions) {
				old = d.Old.Partitions[n]
			}
			h.notePartition(metadata.PartitionID{Topic: d.New.ID, Partition: n}, old, d.New.Partitions[n], now)
		}
	}
	h.noteRecoveries()
}

// noteOutage notes the end of an outage if its slower brokers need more time. They need none if the outage ends because its brokers are
// drained or healed. After a short outage they have most of their healing time left, and a broker that keeps restarting must not
// hold back the healing of another broker for ever.
func (h *history) noteOutage(first, returned bool, now time.Time) {
	outage := isOutage(h.img)
	switch {
	case outage && !h.outage && !first:
		h.outageBegan = now
	case h.outage && !outage && returned && now.Sub(h.outageBegan) >= h.healAfter/2:
		h.outageEnded = now
	}
	h.outage = outage
}

func (h *history) noteBroker(id int32, now time.Time) {
	h.changed = true
	b := h.img.Broker(id)
	if b == nil {
		delete(h.brokers, id)
		return
	}
	was := h.broker(id)
	h.brokers[id] = was
	// A broker that keeps restarting without becoming ready stays down.
	if up, first := isUp(b), was.since.IsZero(); first || was.up != up || was.up && was.epoch != b.Epoch {
		if was.up {
			h.noteStop(was, now)
		}
		was.up, was.epoch, was.since = up, b.Epoch, now
		if down, known := h.img.BalancerMemory().Down[id]; first && !up && known && down.Revision == b.Revision {
			was.since = cmp.Or(stored(down.SinceMs, now), now)
		}
	}
	if was.mode != b.Mode { // the progress of a drain begins with the drain
		was.mode = b.Mode
		delete(h.done, id)
	}
	was.untested = was.untested || b.Condition() == metadata.Unreachable
	was.offlineSince = since(was.offlineSince, b.WorstCondition() == metadata.DirFailed, now)
	was.stalledSince = since(was.stalledSince, was.up && isLostCondition(b.Degradation()), now)
}

// since returns since when something has been true without a break, or zero if it is false.
func since(former time.Time, holds bool, now time.Time) time.Time {
	if !holds {
		return time.Time{}
	}
	return cmp.Or(former, now)
}

func (h *history) countReplicas(p *metadata.Partition, sign int) {
	if p != nil {
		for _, s := range p.StandIns {
			h.standIns[s.For] += sign
		}
		for _, id := range p.Replicas {
			if !slices.Contains(p.ISR, id) && !slices.Contains(p.Adding, id) {
				h.outOfSync[id] += sign
			}
		}
	}
}

func (h *history) notePartition(id metadata.PartitionID, old, p *metadata.Partition, now time.Time) {
	move := h.moves[id]
	switch {
	case rests(p):
		delete(h.moves, id)
		h.changed = true
	case p.MoveReason != "" && move == nil:
		h.changed = h.changed || old != nil && old.Leader == metadata.NoLeader
		h.moves[id] = &running{reason: balance.Reason(p.MoveReason), joining: p.Joining(), leaving: p.Removing, began: now, advanced: now}
	case p.MoveReason != "":
		if !sameBrokers(move.joining, p.Joining()) { // another target begins afresh
			move.ends, move.began, move.advanced, move.unfit = 0, now, now, time.Time{}
		}
		move.reason, move.joining, move.leaving = balance.Reason(p.MoveReason), p.Joining(), p.Removing
	case move != nil:
		h.end(id, move, p, now)
	}
	if h.reassignedOutside(id, old, p) {
		h.noteReassignment(now)
	}
	h.countReplicas(old, -1)
	h.countReplicas(p, 1)
	if h.changed = h.changed || old == nil || p.MoveWaits(); old == nil {
		return
	}
	if old.Pinned() != p.Pinned() || move == nil && p.MoveReason == "" && (p.Reassigning() != old.Reassigning() || !sameBrokers(old.Replicas, p.Replicas)) {
		h.changed = true
	}
	h.noteShrinks(id, old, p, now)
}

func sameBrokers(a, b []int32) bool {
	return len(a) == len(b) && !slices.ContainsFunc(a, func(id int32) bool { return !slices.Contains(b, id) })
}

// reassignedOutside says whether a change of a partition, which was not known before if old is nil, is the work of an operator
// or of Cruise Control. They always pin.
func (h *history) reassignedOutside(at metadata.PartitionID, old, p *metadata.Partition) bool {
	switch {
	case !p.Pinned() || p.MoveReason != "":
		return false
	case p.Reassigning() || old != nil && !old.Pinned():
		return true
	case old == nil || old.MoveReason != "" || slices.Equal(old.Replicas, p.Replicas):
		return false
	}
	// A whole reassignment lies between the two states. The balancer takes a pinned replica only from a broker in trouble, or
	// gives it back.
	dropped := without(old.Replicas, p.Replicas)
	return len(dropped) == 0 || slices.ContainsFunc(dropped, func(id int32) bool {
		standsIn := slices.ContainsFunc(old.StandIns, func(s metadata.StandIn) bool { return s.Broker == id && slices.Contains(p.Replicas, s.For) })
		return !standsIn && !isDraining(h.img, id) && !slices.Contains(old.OfflineReplicas, id) && !isLostCondition(h.img.Condition(id, at.Topic, at.Partition))
	})
}

// end notes that a partition is no longer being moved: the move is complete, cancelled, or somebody else's now.
func (h *history) end(id metadata.PartitionID, move *running, p *metadata.Partition, now time.Time) {
	delete(h.moves, id)
	h.ended = true
	if len(move.joining) == 0 || move.reason == balance.ForFactor && len(without(move.joining, p.Replicas)) > 0 ||
		!sameBrokers(without(move.leaving, p.Replicas), move.leaving) {
		h.changed = true
		return
	}
	h.moved[id] = now
	h.doneInAll += move.bytes()
	for _, broker := range slices.Concat(move.joining, move.leaving) {
		h.done[broker] += move.size
	}
	for _, broker := range move.leaving {
		b := h.broker(broker)
		if now.Sub(b.shed) >= afterShed {
			b.shedBytes = 0
		}
		b.shed, b.shedBytes = now, b.shedBytes+move.size
	}
}

// started is called when the controller has begun a move, before the metadata that shows it is noted. A small move can be over by then.
func (h *history) started(d decision, size int64, now time.Time) {
	if m := d.planned; m.Reason.Copies() {
		h.moves[d.PartitionID] = &running{reason: m.Reason, joining: without(m.To, m.From), leaving: without(m.From, m.To), size: size, began: now, advanced: now}
	}
}

// cancelled is the same for a cancellation.
func (h *history) cancelled(d decision, now time.Time) {
	for _, id := range d.yields {
		h.broker(id).yielded = now
	}
	for _, id := range d.blamed {
		if h.avoided[d.PartitionID] == nil {
			h.avoided[d.PartitionID] = map[int32]time.Time{}
		}
		h.avoided[d.PartitionID][id] = now.Add(d.blamedFor)
	}
}

// avoids lists the brokers to which a partition does not move now.
func (h *history) avoids(id metadata.PartitionID, now time.Time) (brokers []int32) {
	for broker, until := range h.avoided[id] {
		if now.Before(until) {
			brokers = append(brokers, broker)
		}
	}
	return brokers
}

// noteProgress takes over what the brokers have reported of the running moves.
func (h *history) noteProgress(s *brokerReports, now time.Time) {
	for id, move := range h.moves {
		if move.size = cmp.Or(s.sizes[id], move.size); move.copied == nil {
			move.copied = map[int32]int64{}
		}
		var ends int64
		for _, broker := range move.joining {
			if log, reported := s.joining[replicaID{id, broker}]; reported {
				move.copied[broker], ends = log.size, ends+log.end
			}
		}
		if ends > move.ends {
			move.ends, move.advanced = ends, now
		}
	}
}

// forgetProgress is called while this node does not watch moves, and when all moves have ended.
func (h *history) forgetProgress(now time.Time) {
	for _, move := range h.moves {
		move.advanced, move.unfit = now, time.Time{}
	}
	clear(h.done)
	h.doneInAll = 0
	if now.Sub(h.pruned) >= restInterval {
		h.pruned = now
		maps.DeleteFunc(h.moved, func(_ metadata.PartitionID, at time.Time) bool { return now.Sub(at) >= restAfterMove })
		maps.DeleteFunc(h.avoided, func(id metadata.PartitionID, _ map[int32]time.Time) bool { return h.avoids(id, now) == nil })
	}
}

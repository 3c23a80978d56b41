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

// history is what a node remembers beyond the metadata: since when things are as they are. A node that has just started
// counts from its start, so it heals and balances later, never sooner. history has no clock and does no I/O.
type history struct {
	img     *metadata.Image
	brokers map[int32]*brokerHistory
	// moves are the balancer's reassignments in img.
	moves map[metadata.PartitionID]*running
	// moved is when partitions were last moved, and stuck when their moves were cancelled for lack of progress.
	moved, stuck map[metadata.PartitionID]time.Time
	pruned       time.Time
	// outside is when somebody else was last seen to reassign a partition.
	outside time.Time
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
	// since is when the broker came up or went down, and offlineSince when one of its log directories failed.
	since, offlineSince time.Time
	// lagged is when one of its replicas last fell out of an ISR, and lostFollower when that happened to one of its followers.
	lagged, lostFollower time.Time
	// shed is when a move last removed one of its replicas.
	shed time.Time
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
		moved: map[metadata.PartitionID]time.Time{}, stuck: map[metadata.PartitionID]time.Time{}, done: map[int32]int64{},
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
	delta := metadata.Diff(h.img, img)
	h.img = img
	for _, id := range delta.Brokers {
		h.noteBroker(id, now)
	}
	for _, d := range delta.Topics {
		if d.New == nil {
			h.changed = true
			maps.DeleteFunc(h.moves, func(id metadata.PartitionID, _ *running) bool { return id.Topic == d.Old.ID })
		}
		for _, n := range d.Partitions {
			var old *metadata.Partition
			if d.Old != nil && int(n) < len(d.Old.Partitions) {
				old = d.Old.Partitions[n]
			}
			h.notePartition(metadata.PartitionID{Topic: d.New.ID, Partition: n}, old, d.New.Partitions[n], now)
		}
	}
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
	if was.since.IsZero() || was.up != b.Active() || was.up && was.epoch != b.Epoch {
		was.up, was.epoch, was.since = b.Active(), b.Epoch, now
	}
	if was.mode != b.Mode { // the progress of a drain begins with the drain
		was.mode = b.Mode
		delete(h.done, id)
	}
	if len(b.Offline) == 0 {
		was.offlineSince = time.Time{}
	} else if was.offlineSince.IsZero() {
		was.offlineSince = now
	}
}

func (h *history) notePartition(id metadata.PartitionID, old, p *metadata.Partition, now time.Time) {
	move := h.moves[id]
	switch {
	case p.MoveReason != "" && move == nil:
		h.moves[id] = &running{reason: balance.Reason(p.MoveReason), joining: p.Joining(), leaving: p.Removing, advanced: now}
	case p.MoveReason != "":
		move.reason, move.joining, move.leaving = balance.Reason(p.MoveReason), p.Joining(), p.Removing
	case move != nil:
		h.end(id, move, p, now)
	}
	if h.reassignedOutside(old, p) {
		h.outside = now
	}
	if h.changed = h.changed || old == nil || p.MoveWaits(); old == nil {
		return
	}
	if old.Pinned() != p.Pinned() || move == nil && p.MoveReason == "" && (p.Reassigning() != old.Reassigning() || !sameBrokers(old.Replicas, p.Replicas)) {
		h.changed = true
	}
	for _, member := range old.ISR {
		if b := h.broker(member); b.up && !slices.Contains(p.ISR, member) && slices.Contains(p.Replicas, member) {
			b.lagged, h.broker(p.Leader).lostFollower = now, now
		}
	}
}

func sameBrokers(a, b []int32) bool {
	return len(a) == len(b) && !slices.ContainsFunc(a, func(id int32) bool { return !slices.Contains(b, id) })
}

// reassignedOutside says whether a change of a partition, which was not known before if old is nil, is the work of an operator
// or of Cruise Control. They always pin.
func (h *history) reassignedOutside(old, p *metadata.Partition) bool {
	switch {
	case !p.Pinned() || p.MoveReason != "":
		return false
	case p.Reassigning() || old != nil && !old.Pinned():
		return true
	case old == nil || old.MoveReason != "" || slices.Equal(old.Replicas, p.Replicas):
		return false
	}
	// A whole reassignment lies between the two states. The balancer takes a pinned replica only from a broker in trouble.
	dropped := without(old.Replicas, p.Replicas)
	return len(dropped) == 0 || slices.ContainsFunc(dropped, func(id int32) bool {
		b := h.img.Broker(id)
		return b != nil && b.Active() && b.Mode != metadata.ModeDrain && !slices.Contains(old.OfflineReplicas, id)
	})
}

// end notes that a partition is no longer being moved: the move is complete, cancelled, or somebody else's now.
func (h *history) end(id metadata.PartitionID, move *running, p *metadata.Partition, now time.Time) {
	delete(h.moves, id)
	h.ended = true
	if len(move.joining) == 0 || !sameBrokers(without(move.leaving, p.Replicas), move.leaving) {
		h.changed = true
		return
	}
	h.moved[id] = now
	h.doneInAll += move.bytes()
	for _, broker := range slices.Concat(move.joining, move.leaving) {
		h.done[broker] += move.size
	}
	for _, broker := range move.leaving {
		h.broker(broker).shed = now
	}
}

// started is called when the controller has begun a move, before the metadata that shows it is noted. A small move can be over by then.
func (h *history) started(d decision, size int64, now time.Time) {
	if m := d.planned; m.Reason.Copies() {
		h.moves[d.PartitionID] = &running{reason: m.Reason, joining: without(m.To, m.From), leaving: without(m.From, m.To), size: size, advanced: now}
	}
}

// cancelled is the same for a cancellation.
func (h *history) cancelled(d decision, now time.Time) {
	if d.why == noProgress {
		h.stuck[d.PartitionID] = now
	}
}

// noteProgress takes over what the brokers have reported of the running moves.
func (h *history) noteProgress(s *survey, now time.Time) {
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
		move.advanced = now
	}
	clear(h.done)
	h.doneInAll = 0
	if now.Sub(h.pruned) >= restInterval {
		h.pruned = now
		maps.DeleteFunc(h.moved, func(_ metadata.PartitionID, at time.Time) bool { return now.Sub(at) >= restAfterMove })
		maps.DeleteFunc(h.stuck, func(_ metadata.PartitionID, at time.Time) bool { return now.Sub(at) >= stuckAfter })
	}
}

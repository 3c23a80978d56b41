package balancer

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/balance"
)

// cancellation says why a move is cancelled, and which targets the partition avoids for how long.
type cancellation struct {
	why       string
	blamed    []int32
	blamedFor time.Duration
	// yields has the targets of a move that is cancelled for the sake of an ISR.
	yields []int32
}

// link is a leader and a broker that copies from it.
type link struct{ source, target int32 }

// inspection is one look at all running moves.
type inspection struct {
	*history
	reports   *brokerReports
	permits   permits
	now       time.Time
	over      map[replicaID]bool
	overloads overloads
	// advanced is when any move last made progress on each link.
	advanced map[link]time.Time
}

// movesToCancel returns the running moves that are no longer wanted, or cannot end. It notes since when their targets are unfit.
func movesToCancel(h *history, s *brokerReports, p permits, now time.Time) (cancels []decision) {
	if len(h.moves) == 0 {
		return nil
	}
	in := inspection{h, s, p, now, overfilled(h, s, p.HighPercent), findOverloads(h, &p, now), map[link]time.Time{}}
	for id, move := range h.moves {
		if _, part := partitionOf(h.img, id); part != nil {
			for _, target := range move.joining {
				on := link{part.Leader, target}
				in.advanced[on] = latest(in.advanced[on], move.advanced)
			}
		}
	}
	for _, id := range h.moveIDs() {
		t, part := partitionOf(h.img, id)
		if part == nil || len(h.moves[id].joining) == 0 && !part.DrainShrinks() || len(cancels) == maxStarts {
			continue
		}
		if c := in.whyCancel(id, t, part); c.why != "" {
			unlike := slices.ContainsFunc(part.Joining(), func(broker int32) bool {
				return slices.Contains(part.ISR, broker) && !p.suits(broker, t, without(part.Replicas, part.Adding), h.moves[id].reason)
			})
			move := metadata.Move{PartitionID: id, PartitionEpoch: part.PartitionEpoch, KeepsSpares: !unlike}
			cancels = append(cancels, decision{Move: move, planned: balance.Move{Topic: t.Name}, cancellation: c})
		}
	}
	return cancels
}

// whyCancel checks again what a move needed to start. The next plan chooses another target.
func (in *inspection) whyCancel(id metadata.PartitionID, t *metadata.Topic, part *metadata.Partition) cancellation {
	move := in.moves[id]
	if why := in.whyUnwanted(id, t, part, move); why != "" {
		return cancellation{why: why}
	}
	flaws := make([]flaw, len(move.joining))
	for i, broker := range move.joining {
		flaws[i] = in.flawOfTarget(id, t, part, broker)
	}
	move.unfit = since(move.unfit, slices.ContainsFunc(flaws, func(f flaw) bool { return f.text != "" }), in.now)
	for i, f := range flaws {
		if f.text != "" && in.now.Sub(move.unfit) >= f.timeout {
			return cancellation{why: fmt.Sprintf("broker %d %s", move.joining[i], f.text), blamed: move.joining[i : i+1], blamedFor: f.blamedFor}
		}
	}
	copying := without(move.joining, part.ISR)
	if in.overloads.yields(move, in.permits.urgencyOf(move.reason, t, part), part.Leader, copying) {
		return cancellation{why: "a follower at its brokers has fallen out of an ISR", yields: copying}
	}
	if at := slices.IndexFunc(copying, func(broker int32) bool { return in.getsNothing(id, t, part, broker) }); at >= 0 {
		return cancellation{why: fmt.Sprintf("broker %d copies nothing from broker %d", copying[at], part.Leader), blamed: copying[at : at+1], blamedFor: stuckAfter}
	}
	if in.now.Sub(move.advanced) >= stuckAfter && !part.MoveWaits() { // no other target could end that wait
		return cancellation{why: "it has made no progress for ten minutes", blamed: move.joining, blamedFor: stuckAfter}
	}
	return cancellation{}
}

func (in *inspection) flawOfTarget(id metadata.PartitionID, t *metadata.Topic, part *metadata.Partition, broker int32) flaw {
	b := in.img.Broker(broker)
	f := flawOf(b, in.img.Condition(broker, id.Topic, id.Partition))
	switch {
	case in.over[replicaID{id, broker}] && isUp(b):
		return noSpace
	case !in.permits.suits(broker, t, without(part.Replicas, part.Adding), in.moves[id].reason):
		// Brokers apply a dynamic setting one after the other. But one that has just started has another file, and the move might end soon.
		if f = (flaw{text: "is unlike the brokers that have the partition"}); in.now.Sub(in.broker(broker).since) >= targetTimeout {
			f.timeout = targetTimeout
		}
	case slices.Contains(part.ISR, broker) && !f.voidsCopy:
		return flaw{}
	case in.inCrashLoop(broker, in.now):
		return flaw{text: "is in a crash loop"}
	}
	return f
}

// getsNothing says that a target should give way to another broker long before stuckAfter: no move has advanced on its link, for
// longer than the throttles can explain. Without another broker, or with a stalled leader, the partial copy is worth waiting for.
func (in *inspection) getsNothing(id metadata.PartitionID, t *metadata.Topic, part *metadata.Partition, target int32) bool {
	move, throttle := in.moves[id], in.permits.settings.throttle
	throttle = min(cmp.Or(in.reports.reports[part.Leader].Throttle, throttle), cmp.Or(in.reports.reports[target].Throttle, throttle))
	timeout := targetTimeout + time.Duration(smallMoves/max(throttle, 1))*time.Second
	if in.now.Sub(in.advanced[link{part.Leader, target}]) < timeout || move.copied[target] > 0 && move.bytesLeftAt(target) == 0 ||
		in.img.Condition(part.Leader, id.Topic, id.Partition) == metadata.Stalled {
		return false
	}
	taken := slices.Concat(part.Replicas, in.avoids(id, in.now))
	return slices.ContainsFunc(in.img.Brokers(), func(b *metadata.Broker) bool {
		return takesReplicas(b) && !slices.Contains(taken, b.ID) && in.permits.suits(b.ID, t, without(part.Replicas, part.Adding), move.reason)
	})
}

func (in *inspection) whyUnwanted(id metadata.PartitionID, t *metadata.Topic, part *metadata.Partition, move *running) string {
	img, p, mode := in.img, &in.permits, in.permits.settings.mode
	draining := slices.ContainsFunc(move.leaving, func(broker int32) bool { return isDraining(img, broker) })
	away := slices.ContainsFunc(move.leaving, func(broker int32) bool {
		return isLostCondition(img.Condition(broker, id.Topic, id.Partition)) || in.inCrashLoop(broker, in.now)
	})
	switch {
	case p.stop != "":
		return p.stop
	case slices.ContainsFunc(move.joining, func(broker int32) bool {
		return isDraining(img, broker) || img.Broker(broker) == nil || p.isLost(img, id, part, broker)
	}):
		return "a new replica is on a broker that is being emptied"
	case move.reason.Optional() && part.MoveWaits() && (draining || !sameBrokers(without(move.leaving, p.high), move.leaving)):
		return "it keeps a spare copy on a broker that has to give up replicas" // a move for that reason need not wait
	case part.DrainShrinks() && len(without(part.ISR, part.Removing)) < targetFactor(part):
		return "a replica that would remain is out of sync"
	case draining, move.reason == balance.ForFactor && (!t.DefaultFactor || isInternal(t)):
		return ""
	case move.reason == balance.ForDrain:
		return "the broker is no longer being drained"
	case mode == balance.ModeOff || mode != balance.ModeFull && move.reason.Optional() && move.reason != balance.ForReturn:
		return "balancer.mode is " + mode
	case move.reason == balance.ForHealing && !away && move.bytesLeft()*2 > move.bytes():
		return "the lost broker is back"
	}
	return ""
}

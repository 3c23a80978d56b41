package main

import (
	"slices"
	"time"

	"github.com/gregor-broker/gregor/metadata"
)

// leaderWatch is what the judge of degraded replicas (rule 21) knows of a partition's present leader epoch.
type leaderWatch struct {
	// epochRevision is where the leader epoch began in the metadata, and epochBegan is when.
	epochRevision int64
	epochBegan    time.Time
	followers     map[int32]followerWatch
	// lookedAt is when the judge last looked at the leader.
	lookedAt time.Time
	// beganHandover says that the leader has begun to hand the partition over, and so may have asked to be replaced.
	beganHandover bool
}

func watchLeaderOf(p *metadata.Partition) leaderWatch {
	return leaderWatch{epochRevision: p.Revision, epochBegan: time.Now(), lookedAt: time.Now()}
}

type followerWatch struct {
	// caughtUpMs is by the leader's own clock, so only its changes tell something.
	caughtUpMs int64
	// caughtUpAfter is a time after which the leader has seen the follower at the log end.
	caughtUpAfter time.Time
	// laggedUntil is the end of the last period in which the leader may have dropped the follower for its lag.
	laggedUntil time.Time
}

func (f followerWatch) mayLag() bool { return time.Since(f.caughtUpAfter) >= replicaLag }

// lookAtLeader notes what a replica knows as the leader of the present epoch.
func (m *machine) lookAtLeader(r *watchedReplica) {
	h, t := m.cluster.historyOf(r.id)
	if h == nil || *r.leader != m.id || t.Partitions[r.id.Partition].LeaderEpoch != *r.leaderEpoch {
		return
	}
	watched := map[int32]followerWatch{}
	for _, follower := range r.followers() {
		f, known := h.followers[follower.ID]
		if !known {
			f.caughtUpAfter = h.epochBegan // a new leader gives the members of the ISR a full lag period
		}
		if f.mayLag() {
			f.laggedUntil = time.Now()
		}
		if follower.CaughtUpMs > f.caughtUpMs && follower.CaughtUpMs >= follower.LastFetchMs {
			f.caughtUpAfter = h.lookedAt
		}
		f.caughtUpMs = follower.CaughtUpMs
		watched[follower.ID] = f
	}
	h.followers, h.lookedAt, h.beganHandover = watched, time.Now(), h.beganHandover || r.hasBegunHandover()
}

// views are the images by which a change of a partition may have been decided. A broker's degradation can change between a decision
// and its write, so a change is right if one of the images justifies it.
type views struct {
	h      *history
	images []*metadata.Image
}

func (c *cluster) viewsSince(h *history, revision int64) views {
	first := len(c.images) - 1
	for first > 0 && c.images[first].Revision > revision {
		first--
	}
	return views{h, c.images[first:]}
}

func (v views) inSome(holds func(*metadata.Image) bool) bool {
	return slices.ContainsFunc(v.images, holds)
}

// severity is 0 for a healthy replica, and higher for each worse degradation.
func severity(d metadata.Degradation) int { return slices.Index(metadata.Degradations(), d) + 1 }

func (v views) severityIn(img *metadata.Image, id int32) int {
	return severity(img.Degradation(id, v.h.id.Topic, v.h.id.Partition))
}

// lessDegraded counts the replicas that are less degraded than the one on the broker id.
func (v views) lessDegraded(img *metadata.Image, id int32, among ...int32) (count int) {
	for _, other := range among {
		if v.severityIn(img, other) < v.severityIn(img, id) {
			count++
		}
	}
	return count
}

// isUp says that no image has a reason to take a replica out of the ISR.
func (v views) isUp(id int32) bool {
	return !v.inSome(func(img *metadata.Image) bool {
		incarnation, alive := img.Alive(id)
		b := img.Broker(id)
		return !alive || img.Standing(id, incarnation) != metadata.Serving || b.Failed || b.Offline.Has(v.h.id.Topic, v.h.id.Partition)
	})
}

// judgeDegraded judges a change of a partition's leader or ISR by rule 21.
func (c *cluster) judgeDegraded(h *history, old, next *metadata.Partition) {
	// The controller has seen the state that it replaces. The leader may be further behind, but has seen its own election.
	ofController, ofLeader := c.viewsSince(h, old.Revision), c.viewsSince(h, h.epochRevision)
	if !c.sim.upgraded() || ofLeader.inSome((*metadata.Image).LegacyElections) {
		return
	}
	broken := ""
	switch {
	case next.Leader == old.Leader:
		broken = c.wrongDrop(ofLeader, old, next)
	case slices.Contains(next.ISR, old.Leader):
		broken = c.wrongSuccessor(ofController, old, next)
	case slices.Contains(next.Replicas, old.Leader) && ofController.isUp(old.Leader):
		broken = "a leader that is up has left the ISR"
	case next.Leader != metadata.NoLeader:
		others := slices.DeleteFunc(slices.Clone(next.ISR), func(id int32) bool { return !ofController.isUp(id) })
		if !ofController.inSome(func(img *metadata.Image) bool { return ofController.lessDegraded(img, next.Leader, others...) == 0 }) {
			broken = "a less degraded member of the ISR was passed over"
		}
	}
	if broken != "" {
		c.sim.failf("rule 21: %s: %v went from %+v to %+v", broken, h, *old, *next)
	}
}

// wrongSuccessor judges the replacement of a leader that stays in the ISR. It returns "" if all is well.
func (c *cluster) wrongSuccessor(v views, old, next *metadata.Partition) string {
	if next.Leader == next.Replicas[0] && v.inSome(func(img *metadata.Image) bool { return v.severityIn(img, next.Leader) == 0 }) {
		return "" // an election of the preferred leader
	}
	if !v.inSome(func(img *metadata.Image) bool { return v.lessDegraded(img, old.Leader, next.Leader) > 0 }) {
		return "the leader has given way to a replica that is no less degraded"
	}
	c.sim.count("degraded leaders that gave way")
	m := c.machine(old.Leader)
	cannotAsk := v.inSome(func(img *metadata.Image) bool { return v.severityIn(img, m.id) > severity(metadata.DiskFull) })
	if r := m.replicaOf(v.h); !cannotAsk && r != nil && m.life.process == m.granted && !v.h.beganHandover && !r.hasBegunHandover() {
		return "a leader that is in maintenance or full was replaced, and has not asked for that"
	}
	return ""
}

// wrongDrop judges the followers that leave the ISR although they are up and have kept up. It returns "" if all is well.
func (c *cluster) wrongDrop(v views, old, next *metadata.Partition) string {
	if len(except(old.Replicas, next.Replicas)) > 0 {
		return "" // the leader may have counted on the replicas that a reassignment has removed in the same change
	}
	for _, id := range except(old.ISR, next.ISR) {
		if f := v.h.followers[id]; !v.isUp(id) || f.mayLag() || !f.laggedUntil.Before(v.h.changedAt) {
			continue
		}
		required := len(old.Replicas)
		for _, img := range v.images {
			if t := img.TopicByID(v.h.id.Topic); t != nil {
				required = min(required, old.RequiredISR(minISRIn(img, t)))
			}
		}
		if !v.inSome(func(img *metadata.Image) bool {
			// An unreachable follower counts as on probation while it keeps up, which only its leader knows.
			others := slices.DeleteFunc(slices.Clone(next.ISR), func(member int32) bool {
				return member != next.Leader && v.severityIn(img, member) == severity(metadata.Unreachable)
			})
			return v.severityIn(img, id) > severity(metadata.OnProbation) && v.lessDegraded(img, id, others...)+len(next.ISR)-len(others) >= required
		}) {
			return "a follower that kept up was dropped, without min.insync.replicas less degraded members"
		}
		c.sim.count("degraded followers that were dropped")
	}
	return ""
}

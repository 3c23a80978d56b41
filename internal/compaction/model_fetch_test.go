package compaction

// This file has the model's Fetch, which follows readForFollower and admit in package replication.

type stage uint8

const (
	idle stage = iota
	requested
	responded
)

// fetch is a request or its response. The position is that of the follower's log, which does not change meanwhile.
type fetch struct {
	stage stage
	// state is the follower's report in a request, and the leader's state in a response.
	state     packedState
	startOver bool
	// A response has a diverging epoch with its end offset, or a batch with its offset and epoch, or neither.
	diverges bool
	batch    batch
	offset   uint8
	epoch    epoch
}

// response is what the leader is free to choose.
type response struct {
	// lowestClean is the argument of Held.
	lowestClean uint8
	// throttled leaves the batch out. That also stands for a follower that crashes between storing the state and appending.
	throttled bool
}

func (m *model) request(follower *replica) {
	follower.inFlight = fetch{stage: requested, state: pack(follower.state.unpack().Report())}
	if follower.noted == unassigned {
		follower.noted = 0
	}
}

func (m *model) respond(c *cluster, follower *replica, choice response) finding {
	leader, report := c.leaderOf(follower), follower.inFlight.state.unpack()
	own, out := leader.state.unpack(), &follower.inFlight
	*out = fetch{stage: responded}
	m.leaderLog = leader.log
	if !leader.legacy && m.judge(own, 0, m.leaderHas, report, follower.extent()) != None {
		if c.mayBeInISR(follower) && !follower.stale && !m.mayLackState() {
			return memberStartsOver
		}
		out.startOver, follower.accepted = true, false // a member of the ISR gets this response when it has left the ISR
		return none
	}
	if !leader.has(follower.position(follower.end)) {
		out.diverges = true
		out.epoch, out.offset = leader.endOfEpoch(follower.epochBefore(follower.end))
		return none
	}
	if next := leader.nextBatch(follower.end); next < leader.end && !choice.throttled {
		out.batch, out.offset, out.epoch = leader.batches[next], next, leader.epochs[next]
	}
	sent := State{Foreign: int64(min(c.committed, leader.end))}
	if !leader.legacy {
		sent = m.held(own, int64(choice.lowestClean))
		m.noteClean(follower, uint8(m.notedClean(report, follower.extent(), own)))
	}
	if sent.Foreign <= int64(follower.end) {
		sent.Foreign = 0
	}
	out.state = pack(sent)
	return none
}

func (m *model) noteClean(follower *replica, clean uint8) {
	switch {
	case m.allows(mayEndHold): // the noted offsets have no effect, and would only multiply the states
	case follower.stale:
		follower.notedByStale = clean
	default:
		follower.noted = clean
	}
}

// lowestCleans is the range of arguments that a replica may pass to Held.
func (m *model) lowestCleans(c *cluster, r *replica) (from, to uint8) {
	switch {
	case r.legacy:
		return 0, 0
	case m.allows(mayEndHold):
		return r.state.removal, r.state.clean
	case !r.leads:
		return r.leadersRemoval, r.leadersRemoval
	}
	lowest := r.state.clean
	for i := range c.replicas[:m.replicas] {
		switch follower := &c.replicas[i]; {
		case follower == r:
		case r.stale:
			lowest = min(lowest, follower.notedByStale)
		default:
			lowest = min(lowest, follower.noted)
		}
	}
	return lowest, lowest
}

// apply is the follower's part. It reports whether the follower has started over.
func (m *model) apply(c *cluster, follower *replica) (startedOver bool, _ finding) {
	got := follower.inFlight
	follower.inFlight = fetch{}
	switch {
	case got.startOver && follower.legacy: // the follower waits for the feature
		return false, none
	case got.startOver:
		follower.truncateTo(0)
		return true, none
	case got.diverges:
		_, ownEnd := follower.endOfEpoch(got.epoch)
		follower.truncateTo(min(ownEnd, got.offset))
		return false, none
	}
	if !m.admit(c, follower, got) {
		if c.mayBeInISR(follower) && !follower.stale {
			return true, memberStartsOver
		}
		follower.truncateTo(0)
		follower.accepted = false
		return true, none
	}
	if written := c.history.batches[got.offset]; got.batch != gap {
		if written.withoutFlag() == got.batch && got.offset < c.committed && follower.lastStableOffset(follower.end) < follower.end {
			got.batch = written // the batch continues a transaction that is open here, and gets its flag back
		}
		follower.append(got.offset, got.batch, got.epoch)
	}
	if follower.stale {
		return false, none
	}
	follower.accepted = true
	switch {
	case c.agreed(follower) < follower.end:
		return false, undetectedDivergence
	case follower.end == c.history.end:
		return false, compareViews(follower.view(follower.end), c.history.view(follower.end))
	}
	return false, none
}

// admit stores the follower's state for a response, or reports that the follower has to start over.
func (m *model) admit(c *cluster, follower *replica, got fetch) bool {
	m.gapFrom, m.gapTo = int64(follower.end), int64(got.offset)
	if got.batch == emptyBatch {
		m.gapTo++
	}
	if follower.end == 0 && m.mayLackState() && (!follower.legacy || m.keepsOneSource) {
		follower.beganEmpty = true
	}
	if follower.legacy {
		return m.gapFrom >= m.gapTo || !missesRemoval(c, follower, got)
	}
	leader := got.state.unpack()
	if !m.allows(mayEndHold) {
		follower.leadersRemoval = got.state.removal
	}
	if leader.Removal <= int64(follower.end) {
		leader.Removal = 0 // the cleaner stores this offset when it needs it
	}
	s := m.copying(follower.state.unpack(), follower.extent(), leader)
	s, reason := m.copyingGaps(s, follower.extent(), leader, follower.beganEmpty, m.hasGap)
	if reason == None {
		follower.state = pack(s)
	}
	return reason == None
}

// missesRemoval stands for the clock by which a follower without the rules decides at a gap. The model assumes that the clock is
// right: the follower starts over if, and only if, the rest of the leader's log would leave it with wrong contents.
func missesRemoval(c *cluster, follower *replica, got fetch) bool {
	leader := c.leaderOf(follower)
	if leader == nil {
		return true
	}
	copied := follower.log
	copied.append(got.offset, got.batch, got.epoch)
	copied.continueWith(&leader.log)
	for end := max(c.committed, got.offset+1); end <= leader.end; end++ {
		if copied.view(end) != leader.view(end) {
			return true
		}
	}
	return false
}

// truncateTo follows TruncateTo and StartOver in package storage.
func (r *replica) truncateTo(offset uint8) {
	r.truncate(offset)
	s := r.state.unpack().Truncated(int64(r.end))
	if s.Foreign = min(s.Foreign, int64(r.end)); r.end == 0 {
		s = s.Emptied()
	}
	r.state = pack(s)
}

// finishFetch applies a response, and checks that a start-over is allowed and leads to a complete copy.
func (m *model) finishFetch(c *cluster, i int) finding {
	startedOver, found := m.apply(c, &c.replicas[i])
	switch {
	case found != none || !startedOver:
		return found
	case m.isCalm():
		return needlessStartOver
	}
	trial := *c
	follower := &trial.replicas[i]
	leader := trial.leaderOf(follower)
	if leader == nil || follower.legacy && !leader.legacy {
		return none
	}
	for fetches := 0; follower.end < leader.end; fetches++ {
		m.request(follower)
		m.respond(&trial, follower, response{lowestClean: leader.state.clean})
		if startedOver, _ = m.apply(&trial, follower); startedOver || fetches > maxOffsets {
			return endlessCopy
		}
	}
	return none
}

func (m *model) fetchAtOnce(c *cluster, i int, lowestClean uint8) finding {
	m.request(&c.replicas[i])
	if found := m.respond(c, &c.replicas[i], response{lowestClean: lowestClean}); found != none {
		return found
	}
	return m.finishFetch(c, i)
}

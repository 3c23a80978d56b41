package compaction

// This file lists what can happen in a state. The model has no clock, so a delete horizon can pass at any moment. A replica that
// is away, throttled or slow is a replica that takes no step.

// event is a step of a replica. Its text is formatted only for a trace.
type event struct {
	format  string
	replica int
	offset  uint8
}

// step applies a change to a copy of the current state, and passes the result to the search.
func (m *model) step(e event, change func(c *cluster, r *replica) finding) {
	m.next = *m.current
	if found := change(&m.next, &m.next.replicas[e.replica]); found != none || m.next != *m.current {
		m.visit(e, &m.next, found)
	}
}

// do is step for a change that checks nothing itself.
func (m *model) do(e event, change func(c *cluster, r *replica)) {
	m.step(e, func(c *cluster, r *replica) finding {
		change(c, r)
		return none
	})
}

// successors calls visit with each state that can follow c.
func (m *model) successors(c *cluster, visit func(event, *cluster, finding)) {
	m.current, m.visit = c, visit
	for i := range m.replicas {
		r := &c.replicas[i]
		if r.leads {
			m.appends(i, r)
		} else {
			m.fetches(i, r)
			m.losses(i, r)
		}
		m.cleans(i, r)
		m.elections(i, r)
		m.featureChanges(i, r)
		m.restarts(i, r)
	}
}

func (m *model) appends(i int, leader *replica) {
	in := m.current.epoch
	if leader.stale {
		in--
	}
	if leader.end == m.offsets || in >= m.initialEpoch()+epoch(m.epochs) {
		return
	}
	for _, b := range m.writes {
		if b.isMarker() && leader.lastStableOffset(leader.end) == leader.end {
			continue
		}
		m.do(event{"%c appends at %d", i, leader.end}, func(c *cluster, r *replica) {
			if !r.stale {
				c.history.append(r.end, b, in)
				c.written = true
			}
			r.append(r.end, b, in)
		})
	}
}

func (m *model) cleans(i int, r *replica) {
	first := max(min(r.state.clean, r.end), 1)
	if m.allows(mayLose) {
		first = 1 // the cleaner's checkpoint is lost
	}
	clean := func(format string, job cleanJob) {
		m.do(event{format, i, job.upTo}, func(c *cluster, r *replica) {
			if job.done < job.upTo {
				c.losses++
			}
			m.clean(c, r, job)
		})
	}
	from, to := m.lowestCleans(m.current, r)
	for upTo := first; r.accepted && upTo <= r.end; upTo++ {
		for lowest := from; lowest <= to && r.batches[upTo-1] != gap; lowest++ {
			clean("%c compacts below %d", cleanJob{upTo, upTo, false, lowest})
			clean("%c compacts below %d after the delete horizons", cleanJob{upTo, upTo, true, lowest})
			for done := uint8(0); done < upTo && m.mayLoseNow(mayLose); done++ {
				clean("%c crashes while it compacts below %d", cleanJob{upTo, done, true, lowest})
			}
		}
	}
}

// fetches lets one fetch in the cluster be in flight. All other fetches are atomic.
func (m *model) fetches(i int, follower *replica) {
	at := follower.inFlight.stage
	if at != idle {
		m.do(event{"%c gives up its fetch from %d", i, follower.end}, func(_ *cluster, r *replica) { r.inFlight = fetch{} })
	}
	if at == responded {
		m.step(event{"%c applies the response from %d", i, follower.end}, func(c *cluster, _ *replica) finding { return m.finishFetch(c, i) })
		return
	}
	leader := m.current.leaderOf(follower)
	if leader == nil {
		return
	}
	if at == idle && m.allows(mayDelay) && !m.current.hasFetchInFlight() {
		m.do(event{"%c sends a request from %d", i, follower.end}, func(_ *cluster, r *replica) { m.request(r) })
	}
	from, to := m.lowestCleans(m.current, leader)
	for lowest := from; lowest <= to; lowest++ {
		if at == idle {
			m.step(event{"%c fetches from %d", i, follower.end}, func(c *cluster, _ *replica) finding { return m.fetchAtOnce(c, i, lowest) })
			continue
		}
		for _, throttled := range [...]bool{false, true} {
			m.step(event{"the leader responds to %c's request from %d", i, follower.end}, func(c *cluster, r *replica) finding {
				return m.respond(c, r, response{lowest, throttled})
			})
		}
	}
}

func (c *cluster) hasFetchInFlight() bool {
	return c.replicas[0].inFlight.stage != idle || c.replicas[1].inFlight.stage != idle || c.replicas[2].inFlight.stage != idle
}

func (m *model) elections(i int, r *replica) {
	if r.stale {
		m.do(event{"%c hears of the election, its log ends at %d", i, r.end}, (*cluster).hearOfElection)
	}
	if !m.allows(mayElect) || r.leads && !r.stale {
		return
	}
	format := "%c is elected, its log ends at %d"
	if !m.current.mayBeInISR(r) {
		if m.current.uncleanElections == m.uncleanElections {
			return
		}
		format = "%c is elected uncleanly, its log ends at %d"
	}
	m.do(event{format, i, r.end}, func(c *cluster, r *replica) { m.elect(c, r, false) })
	if m.allows(mayLeadStale) && m.current.staleElections == 0 {
		m.do(event{format + ", nobody else knows", i, r.end}, func(c *cluster, r *replica) { m.elect(c, r, true) })
	}
}

func (m *model) elect(c *cluster, leader *replica, othersStayStale bool) {
	if c.mayBeInISR(leader) {
		c.history.truncate(c.agreed(leader))
		for offset := c.agreed(leader); offset < leader.end; offset++ {
			c.history.append(offset, leader.batches[offset], leader.epochs[offset])
		}
	} else {
		c.history, c.committed = leader.log, leader.end
		c.uncleanElections++
		for i := range c.replicas {
			c.replicas[i].accepted = &c.replicas[i] == leader
		}
	}
	if c.staleCommitted = 0; c.written || othersStayStale {
		c.epoch, c.written = c.epoch+1, false
	}
	for i := range c.replicas[:m.replicas] {
		r := &c.replicas[i]
		if othersStayStale && r != leader && r.noted != unassigned {
			r.stale = true
		} else {
			r.beginEpoch()
		}
		if r.notedByStale = 0; othersStayStale {
			r.notedByStale = r.noted
		}
		if r.noted != unassigned || r == leader {
			r.noted = 0
		}
	}
	if leader.leads = true; othersStayStale {
		c.staleElections, c.staleCommitted = c.staleElections+1, c.committed
	}
	// The model uses epochs again, so a count takes the place of the epoch that makes an origin unique.
	leader.state = pack(m.elected(leader.state.unpack(), leader.position(leader.end), int32(c.origins)+1))
	c.origins = max(c.origins, leader.state.origin)
}

// beginEpoch forgets what belongs to the last leader epoch. A response of that epoch is not applied any more.
func (r *replica) beginEpoch() {
	r.leads, r.stale, r.beganEmpty, r.leadersRemoval, r.inFlight = false, false, false, 0, fetch{}
}

func (c *cluster) hearOfElection(r *replica) {
	if r.leads {
		for i := range c.replicas {
			c.replicas[i].notedByStale = 0
		}
	}
	r.beginEpoch()
}

func (m *model) mayLoseNow(kind freedom) bool { return m.allows(kind) && m.current.losses == 0 }

func (m *model) losses(i int, follower *replica) {
	if !m.mayLoseNow(mayLose) {
		return
	}
	for to := range follower.end {
		m.do(event{"%c loses its log from %d on", i, to}, func(c *cluster, r *replica) {
			c.losses++
			r.truncate(to)
			r.accepted, r.beganEmpty, r.leadersRemoval, r.inFlight = false, false, 0, fetch{}
		})
	}
	if follower.end > 0 {
		m.do(event{"%c gets an empty disk for its %d offsets", i, follower.end}, func(c *cluster, r *replica) {
			c.losses++
			*r = replica{legacy: r.legacy, stale: r.stale, noted: r.noted, notedByStale: r.notedByStale}
		})
	}
}

// featureChanges is the change of the rules that a broker of release 0.8.0 makes.
func (m *model) featureChanges(i int, r *replica) {
	change := func(_ *cluster, r *replica) {
		r.legacy, r.state, r.beganEmpty = !r.legacy, packedState{}, r.beganEmpty && m.keepsOneSource
		if !r.legacy {
			r.state.foreign = r.end
		}
	}
	switch {
	case r.legacy:
		m.do(event{"%c enables the rules, its log ends at %d", i, r.end}, change)
	case m.allows(mayLowerFeature):
		m.do(event{"%c disables the rules, its log ends at %d", i, r.end}, change)
	}
}

// restarts loads a log without a state file. A log whose state has only a foreign offset has no file yet.
func (m *model) restarts(i int, r *replica) {
	if r.legacy || r.stale || r.end == 0 {
		return
	}
	restart := func(c *cluster, r *replica) {
		r.state = packedState{foreign: r.end}
		if r.leads {
			m.elect(c, r, false)
		} else {
			r.beginEpoch()
		}
	}
	if r.state == (packedState{foreign: r.state.foreign}) {
		if m.allows(mayRestart) {
			m.do(event{"%c restarts, its log ends at %d", i, r.end}, restart)
		}
	} else if m.mayLoseNow(mayLoseState) {
		m.do(event{"%c loses its state file, its log ends at %d", i, r.end}, func(c *cluster, r *replica) {
			c.losses++
			restart(c, r)
		})
	}
}

package liveness

import (
	"cmp"
	"slices"
	"time"
)

const (
	// beatsPerTimeout divides failure.detector.timeout.ms into beats. Above manyBrokers the controller
	// sends fewer heartbeats.
	beatsPerTimeout     = 10
	slowBeatsPerTimeout = 4
	manyBrokers         = 100
	// shortestTimeout replaces a lower failure.detector.timeout.ms.
	shortestTimeout = 100 * time.Millisecond
	// pauseMemory is how long a pause of a node raises the node's limit.
	pauseMemory = 10 * time.Minute
)

// timing is what the configuration says.
type timing struct {
	// timeout is failure.detector.timeout.ms, the lowest limit. 0 switches the detector off.
	timeout time.Duration
	// session is broker.session.timeout.ms. A higher limit would be of no use.
	session time.Duration
}

// beat is the time between two heartbeats. It does not grow with a timeout above a second, because a pause looks up to two beats
// longer than it is, and because a node needs some beats to recover.
func (t timing) beat(brokers int) time.Duration {
	if brokers > manyBrokers {
		return min(t.timeout, time.Second) / slowBeatsPerTimeout
	}
	return min(t.timeout, time.Second) / beatsPerTimeout
}

// link is how long a link between two nodes must be dead to count as broken.
func (t timing) link() time.Duration { return min(3*t.timeout, t.timeout+2*time.Second) }

// silence measures for how long a process has not responded. Its time passes only in the observer's
// own beats, so an observer that stood still accuses nobody.
type silence struct {
	// clock is the sum of all beats, and length the sum since the last response.
	clock, length time.Duration
	// heardAt is the length at which a second observer first heard the process, or 0. From then on the
	// silence shows a broken link, and no pause.
	heardAt time.Duration
	// longest is the longest silence that has ended.
	longest time.Duration
	// pauses are the silences that ended within pauseMemory. Each is longer than all later ones.
	pauses []pause
	// reported is the longest recent pause that the process has noticed itself. An observer that has just
	// begun to watch, as after a change of controllers, knows no other pauses.
	reported time.Duration
	// responses counts the responses since the process was last overdue.
	responses int
}

type pause struct{ ended, length time.Duration }

// beat lets one beat of the observer pass.
func (s *silence) beat(d time.Duration, t timing) {
	s.clock += d
	s.length += d
	for len(s.pauses) > 0 && s.clock-s.pauses[0].ended > pauseMemory {
		s.pauses = s.pauses[1:]
	}
	if s.length > s.limit(t)/2 {
		s.responses = 0
	}
}

// responded ends the silence. A process that responds again within a session has only paused, and may do
// so again, so the pause raises the limit. No limit could have outlasted a longer silence.
func (s *silence) responded(t timing) {
	if paused := min(s.length, cmp.Or(s.heardAt, s.length)); paused > t.timeout/2 && paused < t.session {
		s.pauses = slices.DeleteFunc(s.pauses, func(p pause) bool { return p.length <= paused })
		s.pauses = append(s.pauses, pause{ended: s.clock, length: paused})
	}
	s.length, s.heardAt, s.longest = 0, 0, max(s.longest, s.length)
	s.responses++
}

// limit is the silence after which the process may be declared failed.
func (s *silence) limit(t timing) time.Duration {
	return max(t.timeout, 2*min(max(s.recentPause(), s.reported), t.session/2))
}

// recentPause is the longest pause within pauseMemory.
func (s *silence) recentPause() time.Duration {
	if len(s.pauses) == 0 {
		return 0
	}
	return s.pauses[0].length
}

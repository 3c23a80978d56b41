package judge

import (
	"regexp"
	"slices"
	"time"

	"github.com/gregor-broker/gregor/compat-tests/failover/internal/score"
)

// Crash is what the kill and the restart of a member have cost its group.
type Crash struct {
	// ReadAgain is the time from the new consumer's start until any member has read each partition of the killed member.
	ReadAgain time.Duration
	// HealthyPause is the longest time after the kill in which the healthy member read no record.
	HealthyPause time.Duration
}

// measureCrash takes the healthy member, the killed member and its successor. It returns nil if the killed member had no partition.
func measureCrash(period Period, healthy, killed, successor Member) *Crash {
	readAgain := map[int]time.Time{}
	for _, e := range killed.Reads {
		if e.At.After(period.Began) {
			readAgain[e.Partition] = period.Now
		}
	}
	if len(readAgain) == 0 {
		return nil
	}
	for _, e := range slices.Concat(healthy.Reads, successor.Reads) {
		if e.At.After(killed.Killed) && e.At.Before(readAgain[e.Partition]) {
			readAgain[e.Partition] = e.At
		}
	}
	var crash Crash
	for _, at := range readAgain {
		crash.ReadAgain = max(crash.ReadAgain, at.Sub(successor.Started))
	}
	previous := killed.Killed
	for _, e := range healthy.Reads {
		if e.At.After(killed.Killed) {
			crash.HealthyPause = max(crash.HealthyPause, e.At.Sub(previous))
		}
		previous = e.At
	}
	crash.HealthyPause = max(crash.HealthyPause, period.Now.Sub(previous))
	return &crash
}

// Evictions are the members of one group that the brokers have replaced after a crash.
type Evictions struct {
	Times []time.Time
	// Kills is how many members were really killed.
	Kills int
	// AbandonsIDs is set for a library that joins under a new member id after an error. The old id is then no live member.
	AbandonsIDs bool
}

// unknownMember matches the libraries' texts for UNKNOWN_MEMBER_ID.
var unknownMember = regexp.MustCompile(`(?i)unknown.?member|not aware of this member`)

// OfLiveMembers returns how many of the evictions have hit a live member, given the events of all members.
// If a member is told after an eviction that its id is unknown, the id was neither dead nor abandoned.
func (v Evictions) OfLiveMembers(events []score.Event) (live int) {
	for _, evicted := range v.Times {
		if slices.ContainsFunc(events, func(e score.Event) bool { return !e.At.Before(evicted) && unknownMember.MatchString(e.Text) }) {
			live++
		}
	}
	if v.AbandonsIDs {
		return live
	}
	return max(live, len(v.Times)-v.Kills)
}

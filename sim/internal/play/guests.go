package main

import (
	"fmt"
	"time"
)

// startGuests starts the clients that only some seeds have, so that a seed stays cheap.
func (s *simulation) startGuests() {
	s.pipeline, s.purger, s.accounts = nil, nil, nil
	s.goals = append(s.goals, s.accountsAgree)
	go s.newClient("idle-monitor").watchIdleGroup()
	if oneIn(3) {
		s.startHastyProducer()
	}
	if oneIn(2) {
		s.startSearcher()
	}
	if oneIn(2) {
		s.startMonitor()
	}
	if s.Link == nil && formerRelease == nil && oneIn(3) {
		s.startDelayedTopic()
	}
	if s.HardMemoryLimit > 0 {
		s.startCareless()
	}
	// A pipeline whose offsets expire, or stay at a source, hands records on again.
	if s.Focus.pipeline && s.Link == nil && s.OffsetsRetention > time.Hour && !oneIn(4) {
		s.pipeline = s.startPipeline(fmt.Sprint("pipeline-", s.era), s.topics[0])
	}
	if s.Bucket != nil && s.Bucket.Backup && s.OffsetsRetention > time.Hour && !s.restored {
		s.startPurger(fmt.Sprint("purger-", s.era))
	}
}

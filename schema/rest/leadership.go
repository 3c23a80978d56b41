package rest

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

// A leader can be replaced without noticing, for example while it is paused. So it asks the metadata quorum before it responds.

const (
	confirmTimeout = 1500 * time.Millisecond
	// unreachableFor is how long after a failed confirmation requests do not wait for the next one.
	unreachableFor = 30 * time.Second
)

// confirmLeadership is the work of calls.confirmation.
func (s *calls) confirmLeadership() (err error) {
	if s.CurrentImage == nil {
		return nil
	}
	for range 2 { // A pause of this process can use up one timeout.
		if err = s.checkLeader(); err == nil || errors.Is(err, kerr.NotLeaderForPartition) {
			s.unreachableAt.Store(nil)
			return err
		}
	}
	s.unreachableAt.Store(new(time.Now()))
	return err
}

func (s *calls) checkLeader() error {
	ctx, cancel := context.WithTimeout(s.life, confirmTimeout)
	defer cancel()
	img, err := s.CurrentImage(ctx)
	if err != nil {
		return err
	}
	if leader, _ := img.Topic(Topic).LeaderOf(0); leader != s.NodeID {
		return kerr.NotLeaderForPartition
	}
	return nil
}

// isReplaced is false if the quorum does not respond, since clients need their schemas then too.
func (s *calls) isReplaced(ctx context.Context) bool {
	run := s.confirmation.request()
	if at := s.unreachableAt.Load(); at != nil && time.Since(*at) < unreachableFor {
		return false
	}
	// The run may have to wait for an earlier one. A run that starts at once ends just before this deadline.
	ctx, cancel := context.WithTimeout(ctx, 2*confirmTimeout+confirmTimeout/10)
	defer cancel()
	return errors.Is(run.wait(ctx), kerr.NotLeaderForPartition)
}

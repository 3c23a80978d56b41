package leader

import (
	"context"
	"errors"
	"time"

	"github.com/gregor-broker/gregor/replication"
)

// sleeper is a member's fetch that waits for something to change.
type sleeper struct {
	woken chan struct{} // capacity 1
	parts map[*partition]struct{}
	// loadErrs has the partitions whose last load failed.
	loadErrs map[PartitionID]error
	cold     replication.ColdWait
}

func newSleeper() *sleeper {
	return &sleeper{woken: make(chan struct{}, 1), parts: map[*partition]struct{}{}}
}

// watch has the sleeper woken by changes of a partition from now on.
func (s *sleeper) watch(p *partition) {
	if _, does := s.parts[p]; does {
		return
	}
	s.parts[p] = struct{}{}
	p.wakeMu.Lock()
	p.sleepers[s] = struct{}{}
	p.wakeMu.Unlock()
	if p.over() != nil {
		p.wake() // it ended before the sleeper was there to hear of it
	}
}

// lastLoadError returns what a fetch reports for a partition that gave it err. While the partition is
// loaded again, that is the error of the failed load before, or errLoading if there was none.
func (s *sleeper) lastLoadError(id PartitionID, err error) error {
	if _, failed := errors.AsType[loadError](err); failed {
		if s.loadErrs == nil {
			s.loadErrs = map[PartitionID]error{}
		}
		s.loadErrs[id] = err
		return err
	}
	if !errors.Is(err, errLoading) && !errors.Is(err, errUnused) {
		delete(s.loadErrs, id)
		return err
	}
	if last := s.loadErrs[id]; last != nil {
		return last
	}
	return errLoading
}

func (s *sleeper) close() {
	s.cold.End()
	for p := range s.parts {
		p.wakeMu.Lock()
		delete(p.sleepers, s)
		p.wakeMu.Unlock()
	}
}

// wake wakes all who wait for the partition. It never blocks.
func (p *partition) wake() {
	p.wakeMu.Lock()
	defer p.wakeMu.Unlock()
	for s := range p.sleepers {
		select {
		case s.woken <- struct{}{}:
		default:
		}
	}
}

// sleep returns whether something changed before the deadline or the end of a context.
func (s *sleeper) sleep(ctx, draining context.Context, deadline <-chan time.Time) bool {
	select {
	case <-s.woken:
		return true
	case <-deadline:
	case <-ctx.Done():
	case <-draining.Done():
	}
	return false
}

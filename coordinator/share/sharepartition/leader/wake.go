package leader

import (
	"context"
	"errors"
	"time"

	"github.com/gregor-broker/gregor/replication"
)

// fetchWaiter is a member's fetch that waits for a change.
type fetchWaiter struct {
	woken chan struct{} // capacity 1
	parts map[*partition]struct{}
	// loadErrs has the partitions whose last load failed.
	loadErrs map[PartitionID]error
	cold     replication.ColdWait
}

func newFetchWaiter() *fetchWaiter {
	return &fetchWaiter{woken: make(chan struct{}, 1), parts: map[*partition]struct{}{}}
}

// watch makes changes of a partition wake the waiter from now on.
func (s *fetchWaiter) watch(p *partition) {
	if _, does := s.parts[p]; does {
		return
	}
	s.parts[p] = struct{}{}
	p.wakeMu.Lock()
	p.fetchWaiters[s] = struct{}{}
	p.wakeMu.Unlock()
	if p.over() != nil {
		p.wake() // it ended before the waiter could be notified
	}
}

// lastLoadError returns what a fetch reports for a partition that gave it err. While the partition is
// loaded again, that is the error of the failed load before, or errLoading if there was none.
func (s *fetchWaiter) lastLoadError(id PartitionID, err error) error {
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

func (s *fetchWaiter) close() {
	s.cold.End()
	for p := range s.parts {
		p.wakeMu.Lock()
		delete(p.fetchWaiters, s)
		p.wakeMu.Unlock()
	}
}

// wake wakes all who wait for the partition. It never blocks.
func (p *partition) wake() {
	p.wakeMu.Lock()
	defer p.wakeMu.Unlock()
	for s := range p.fetchWaiters {
		select {
		case s.woken <- struct{}{}:
		default:
		}
	}
}

// sleep returns whether something changed before the deadline or the end of a context.
func (s *fetchWaiter) sleep(ctx, draining context.Context, deadline <-chan time.Time) bool {
	select {
	case <-s.woken:
		return true
	case <-deadline:
	case <-ctx.Done():
	case <-draining.Done():
	}
	return false
}

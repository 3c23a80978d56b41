package main

import (
	"context"
	"slices"
	"time"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/node"
	"github.com/gregor-broker/gregor/sim/internal/world"
)

// release is a build of gregor that a machine can have installed.
type release struct {
	name  string
	start func(context.Context, config.Source, node.Options) (server, error)
}

// server is a running node of any release.
type server interface {
	Failed() <-chan struct{}
	Err() error
	HandOver(context.Context)
	Close(context.Context) error
}

var (
	today = &release{"today's release", startToday}
	// formerRelease is nil unless -upgrade-from has linked one; see overlay.AddFormer.
	formerRelease *release
)

func startToday(ctx context.Context, file config.Source, o node.Options) (_ server, err error) {
	if o.Config, _, err = config.Build(file); err != nil {
		return nil, err
	}
	return node.Start(ctx, o)
}

// upgraded tells whether all machines have today's release, and keep it.
func (s *simulation) upgraded() bool { return len(s.rollout) == 0 }

// installation is one step of a rolling upgrade, or of its way back.
type installation struct {
	machine *machine
	release *release
}

// planRollout installs the former release everywhere. Some operators later turn back once, halfway or at the end.
func (s *simulation) planRollout(all []*machine) {
	plan := func(machines []*machine, r *release) {
		for _, m := range shuffled(machines) {
			s.rollout = append(s.rollout, installation{m, r})
		}
	}
	for _, m := range all {
		m.release = formerRelease
	}
	if oneIn(2) {
		tried := some(all)
		plan(tried, today)
		plan(tried, formerRelease)
	}
	plan(all, today)
}

// roll restarts some machines with another release, one at a time. Like docs/operations.md, it waits for a healthy
// cluster before each. Faults that begin meanwhile do not wait.
func (s *simulation) roll() {
	for range min(len(s.rollout), pick(1, 2, 5)) {
		world.Sleep(world.UpTo(10 * time.Second))
		if s.healthy() != nil {
			return
		}
		step := s.rollout[0]
		s.tracef("UPGRADE %v gets %s", step.machine, step.release.name)
		step.machine.release = step.release
		restart, _ := step.machine.stop()
		if step.release != today && step.machine.hasJournal() {
			// The former release does not start after a crash of this one. The operator tries again after a start.
			step.machine.release = today
			restart()
			return
		}
		world.Sleep(world.UpTo(5 * time.Second))
		restart()
		s.rollout = slices.Delete(s.rollout, 0, 1)
		s.awaitHealth(30 * time.Second)
	}
}

// awaitHealth gives up without a finding, as faults may go on.
func (s *simulation) awaitHealth(patience time.Duration) {
	awaitUpTo(patience, func() bool { return s.healthy() == nil })
}

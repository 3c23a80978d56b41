package main

import (
	"time"

	"github.com/gregor-broker/gregor/sim/internal/world"
)

// deployment lets an operator stop and start a member of a group.
type deployment struct {
	// stopping says that the member is to be down, and stopped that it is.
	stopping, stopped bool
	changed           world.Signal
}

func (d *deployment) shutDown() {
	d.stopping = true
	d.changed.Notify()
}

func (d *deployment) startAfter(pause time.Duration) {
	time.AfterFunc(pause, func() {
		d.stopping = false
		d.changed.Notify()
	})
}

// rest sleeps, unless the member is shut down.
func (d *deployment) rest(length time.Duration) {
	end := time.Now().Add(length)
	defer time.AfterFunc(length, d.changed.Notify).Stop()
	d.changed.Await(func() bool { return d.stopping || !time.Now().Before(end) })
}

// followDeployment stops a member that is to be down, and returns when it may run again.
func (d *deployment) followDeployment(stop func()) {
	if d.stopping {
		stop()
		d.stopped = true
		d.changed.Await(func() bool { return !d.stopping })
		d.stopped = false
	}
}

// stopMembers shuts members down, and mostly waits until those that died have been removed from their group.
func stopMembers(members []*deployment) {
	for _, d := range members {
		d.shutDown()
	}
	for _, d := range members {
		awaitUpTo(rebalanceTimeout, func() bool { return d.stopped })
	}
	world.Sleep(pick(0, memberSession+time.Second, memberSession+time.Second))
}

// restartMembers starts members again, often just while the operator's next request is served.
func (s *simulation) restartMembers(members []*deployment) {
	for _, d := range members {
		d.startAfter(world.UpTo(pick(20*s.Latency, time.Second, 5*time.Second)))
	}
}

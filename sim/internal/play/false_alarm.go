package main

import (
	"context"
	"slices"
	"time"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/sim/internal/world"
)

// raiseFalseAlarms makes a failure detector decide against a node that may be well, as lost heartbeats would. No guarantee may
// depend on the detector being right.
func raiseFalseAlarms(m *machine) func() {
	for range pick(1, 1, 4) {
		go m.misjudge()
		world.Sleep(world.UpTo(pick(100*time.Millisecond, 3*time.Second)))
	}
	return func() {}
}

// misjudge has the controller declare a broker failed or unreachable, or a standby declare the controller failed.
func (m *machine) misjudge() {
	img := m.cluster.image()
	observer, incarnation := m.cluster.machine(img.ControllerID()), img.ControllerIncarnation()
	if observer == m {
		standbys := slices.DeleteFunc(slices.Clone(m.cluster.candidates()), func(other *machine) bool { return other == m })
		if len(standbys) == 0 {
			return
		}
		observer = pick(standbys...)
	} else if b := img.Broker(m.id); b != nil {
		incarnation = b.Incarnation
	}
	if observer == nil || !observer.serves() || !m.s.upgraded() {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	if detector := controllerOf(observer.life.node); observer.id == img.ControllerID() && oneIn(4) {
		m.s.tracef("FAULT %v marks %v as unreachable: error %v", observer, m, detector.MarkDegraded(ctx, m.id, incarnation, metadata.Unreachable))
	} else {
		_, err := detector.DeclareFailed(ctx, m.id, incarnation)
		m.s.tracef("FAULT %v declares %v failed: error %v", observer, m, err)
	}
}

// candidates are the machines that may become controller.
func (c *cluster) candidates() []*machine {
	if c.sim.Controllers > 0 {
		return c.machines[c.sim.Brokers:]
	}
	return c.machines
}

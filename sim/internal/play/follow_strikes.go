package main

import (
	"context"
	"iter"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/sim/internal/world"
)

// states yields the state of the link, and each next one at the moment at which the store has it.
func (m *migration) states(ctx context.Context) iter.Seq[metadata.LinkState] {
	return func(yield func(metadata.LinkState) bool) {
		watcher := m.follower.store.Data.Watch(ctx, "follow/", m.follower.image().Revision+1)
		defer func() { watcher.Close() }()
		for last := metadata.LinkState(""); ctx.Err() == nil; {
			if state := m.link().State; state != last {
				if last = state; !yield(state) {
					return
				}
				continue
			}
			switch events, err := watcher.Take(); {
			case err != nil: // its history was compacted
				watcher.Close()
				watcher = m.follower.store.Data.Watch(ctx, "follow/", m.follower.image().Revision+1)
			case len(events) == 0:
				select {
				case <-watcher.Ready():
				case <-ctx.Done():
				}
			}
		}
	}
}

// strike brings down nodes of the follower that have a part in the switch.
type strike struct {
	victim  string
	choose  func(*migration) []*machine
	byPower bool
}

var strikes = []strike{
	{"duty", (*migration).dutyHolder, false},
	{"controller", (*migration).controller, false},
	{"leader", (*migration).anyLeader, false},
	{"all", (*migration).everybody, false},
	{"duty's power", (*migration).dutyHolder, true},
	{"all power", (*migration).everybody, true},
}

func (m *migration) dutyHolder() []*machine {
	for _, b := range m.follower.image().Brokers() {
		if b.Active() {
			return m.node(b.ID)
		}
	}
	return nil
}

func (m *migration) controller() []*machine { return m.node(m.follower.image().ControllerID()) }

func (m *migration) anyLeader() []*machine {
	t, index := m.follower.anyPartition()
	return m.node(t.Partitions[index].Leader)
}

func (m *migration) everybody() []*machine { return m.follower.machines }

func (m *migration) node(id int32) []*machine {
	if id < 0 {
		return nil
	}
	return m.follower.machines[id-1 : id]
}

// bears tells whether the guarantees cover a strike.
func (m *migration) bears(st strike, state metadata.LinkState, alone bool) bool {
	return !st.byPower || m.s.bearsPowerCuts() || alone && (!m.s.commitsUnsynced() || m.hasOnlyCopies(state) || m.s.Lossy && st.victim != "all power")
}

// hasOnlyCopies tells whether the source has all that the follower may lose. That ends when the shadows are frozen, and
// does not hold while a group commits its offsets at the follower.
func (m *migration) hasOnlyCopies(state metadata.LinkState) bool {
	copying := state == metadata.LinkShadow || state == metadata.LinkClosing
	groupsMoved := slices.ContainsFunc(m.s.groups, func(g *group) bool { return g.movedTo != nil })
	return copying && !groupsMoved && !m.s.Link.SourceDies
}

// mayLoseCopiedOffsets tells whether a topic has the follower's offsets of groups, right after all its nodes have lost their cached writes.
func (c *cluster) mayLoseCopiedOffsets(t *metadata.Topic) bool {
	m := c.sim.migration
	hasOffsets := t.Name == metadata.OffsetsTopic || t.Name == metadata.ShareStateTopic
	return m != nil && m.lostUnsynced && c == m.follower && hasOffsets
}

// strikeBetweenStates strikes once in some states of the link, before it reaches the next one.
func (m *migration) strikeBetweenStates() (end func()) {
	among := []metadata.LinkState{metadata.LinkShadow, metadata.LinkClosing, metadata.LinkFrozen, metadata.LinkFrozen, metadata.LinkOwn}
	if m.s.Link.SourceDies || m.s.Link.Groups != metadata.GroupsByLog {
		among = append(among, metadata.LinkSettling, metadata.LinkSettling)
	}
	planned := shuffled(among)[:pick(1, 1, 3)]
	alone := len(planned) == 1
	ctx, cancel := context.WithCancel(context.Background())
	var all sync.WaitGroup
	all.Go(func() {
		// struck is who went down in the state before.
		var struck string
		var before metadata.LinkState
		for state := range m.states(ctx) {
			if struck != "" {
				m.s.count("struck between %s and %s: %s", before, state, struck)
			}
			struck, before = "", state
			i := slices.Index(planned, state)
			if i < 0 {
				continue
			}
			planned = slices.DeleteFunc(planned, func(s metadata.LinkState) bool { return s == state })
			st := pick(slices.DeleteFunc(slices.Clone(strikes), func(st strike) bool { return !m.bears(st, state, alone) })...)
			all.Go(func() {
				if state == metadata.LinkClosing && !m.s.Link.SourceDies {
					world.Sleep(rand.N(time.Second))
				}
				world.Sleep(world.UpTo(10 * m.s.Latency))
				victims := st.choose(m)
				if m.link().State != state || len(victims) == 0 {
					return
				}
				if struck = st.victim; state == metadata.LinkOwn {
					m.s.count("struck just after own: %s", struck)
				}
				m.bringDown(st, victims)
			})
		}
	})
	return func() {
		cancel()
		all.Wait()
	}
}

func (m *migration) bringDown(st strike, victims []*machine) {
	m.s.tracef("FAULT a strike at %s, %v, while the link is %s", st.victim, victims, m.link().State)
	down := (*machine).kill
	if st.byPower {
		down = cutPower
		m.lostUnsynced = m.s.commitsUnsynced() && len(victims) == len(m.follower.machines)
	}
	restart := endTogether(victims, down)
	world.Sleep(world.UpTo(pick(time.Second, 20*time.Second)))
	restart()
}

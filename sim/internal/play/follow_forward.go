package main

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/link/follow"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/sim/internal/world"
)

// forwardingRisks are those of simulated clusters, which have no authentication.
var forwardingRisks = []string{"no-authentication", "no-authorizer"}

// startMovedProducers adds producers that write through the follower, before and after the cutover. The usual judges see their records.
func (m *migration) startMovedProducers() {
	for _, t := range m.s.topics {
		if t.kind != plain && t.kind != compacted && t.kind != expiring {
			continue
		}
		p := m.s.newProducer("moved-producer-" + t.name)
		p.pinned, p.process = m.follower, m.s.lookout.Spawn()
		go p.run(t.name)
	}
}

// toldToStay permits the fatal error for a transactional producer that reaches the follower before the cutover. A real application
// would restart. The model repeats its request, until the cutover fences it.
func (c *client) toldToStay(transactional bool, code *kerr.Error) []*kerr.Error {
	link := c.cluster().image().Link()
	if !transactional || link == nil || !link.Forward || link.Groups != metadata.GroupsByOffsets {
		return nil
	}
	// A response may be under way when the cutover begins.
	if link.State == metadata.LinkClosing || link.State == metadata.LinkShadow && !link.GaveUp() {
		return []*kerr.Error{code}
	}
	return nil
}

// pauseLink pauses the link for a while, under the moved producers.
func (m *migration) pauseLink() {
	set := func(paused bool) error {
		m.s.tracef("CHORE the link is paused: %v", paused)
		_, err := command(m, func(ctx context.Context, f *follow.Service) (struct{}, error) {
			return struct{}{}, f.Change(ctx, linkName, follow.Change{Paused: &paused})
		})
		return err
	}
	m.s.eventually(func() error { return set(true) })
	world.Sleep(faultLength())
	m.s.eventually(func() error { return set(false) })
}

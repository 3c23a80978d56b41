package liveness

import (
	"context"
	"time"

	"github.com/gregor-broker/gregor/metadata"
)

// fetchLink is what the controller knows of a link over which a follower has got nothing. The times are readings of the clock.
type fetchLink struct {
	keepUntil, retestAt time.Duration
	// dropsHeartbeats says that a heartbeat has failed too. Only then does a heartbeat that passes prove a repair: with a wrong MTU,
	// a link passes heartbeats but no records.
	dropsHeartbeats bool
	// droppedLast says that the last heartbeat has failed.
	droppedLast bool
}

// noteFetchLink keeps a link longer with each relapse, because a link that loses packets passes a heartbeat now and then.
func (m *Monitor) noteFetchLink(from, to *member) {
	pair := [2]int32{from.id, to.id}
	if m.fetchLinks[pair] == nil {
		m.fetchLinks[pair] = &fetchLink{}
	}
	m.fetchLinks[pair].keepUntil = m.clock() + hold(max(from.relapses, to.relapses))/10
}

// brokenLinks lists the dead links between nodes that are known to run. A broker that has just paused
// sends and causes outdated reports, and its limit must decide, so its links do not count.
func (m *Monitor) brokenLinks(v *view, img *metadata.Image, d time.Duration) (links []link) {
	ages := map[[2]int32]time.Duration{}
	add := func(from, to int32) {
		pair := [2]int32{from, to}
		ages[pair] = m.links[pair] + d
		links = append(links, link{from: from, to: to, age: ages[pair]})
	}
	for i := range v.members {
		n := &v.members[i]
		if n.onlyMissedHere(v.timing) {
			add(v.self, n.id)
		}
		if x := m.targetOf(img, n.id); x != nil && n.isSteady() {
			for _, leader := range x.last.SilentLeaders {
				if leader != n.id && v.member(leader).isSteady() {
					add(n.id, leader)
					m.noteFetchLink(n, v.member(leader))
				}
			}
		}
	}
	m.links = ages
	return links
}

// rememberedLinks lists the links of marked brokers that brokenLinks has listed before, but not in this beat.
func (m *Monitor) rememberedLinks(v *view) (links []link) {
	for pair, known := range m.fetchLinks {
		switch from, to := v.member(pair[0]), v.member(pair[1]); {
		case m.links[pair] > 0:
		case from != nil && to != nil && to.broker && (from.degraded || to.degraded):
			links = append(links, link{from: from.id, to: to.id, remembered: true, mayWork: !known.droppedLast || from.failed || to.failed})
		default:
			delete(m.fetchLinks, pair)
		}
	}
	return links
}

// retestLinks has followers send heartbeats over their broken links, and forgets the links that work again.
func (m *Monitor) retestLinks(ctx context.Context, img *metadata.Image, v *view) {
	for _, l := range v.links {
		pair := [2]int32{l.from, l.to}
		known := m.fetchLinks[pair]
		if known == nil || m.clock() < known.retestAt || l.remembered != known.dropsHeartbeats {
			continue // a reported link is tested until a heartbeat fails, and a remembered one until a heartbeat passes again
		}
		known.retestAt = m.clock() + 2*v.timeout
		q := observeRequest{Process: identity{l.to, img.Broker(l.to).Incarnation}, WaitMs: v.timeout.Milliseconds()}
		m.calls.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, 2*v.timeout)
			defer cancel()
			var r report
			if l.from == m.self.ID {
				r = m.observe(ctx, q)
			} else {
				r, _ = observeCall.Ask(ctx, m.o.Calls, l.from, q) // an error reports nothing
			}
			m.mu.Lock()
			defer m.mu.Unlock()
			known.dropsHeartbeats, known.droppedLast = known.dropsHeartbeats || r.Missed, r.Missed
			if r.Heard && l.remembered && m.clock() >= known.keepUntil && m.fetchLinks[pair] == known {
				delete(m.fetchLinks, pair)
			}
		})
	}
}

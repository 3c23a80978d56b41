package main

import (
	"slices"
	"time"

	"github.com/gregor-broker/gregor/sim/internal/excuse"
)

// The members of a group have auto.offset.reset=latest: without an offset, they begin at the end of a partition.

// entitlement is the state of a group just before its topic got a partition.
type entitlement struct {
	coordinator leadership
	committedAt time.Time
}

// noteWidening is called before an operator first asks for a partition. The groups that have committed in its topic must get all
// of its records.
func (s *simulation) noteWidening(t *topic, index int32) {
	for _, g := range s.groups {
		if g.topic == t && !g.committedAt.IsZero() {
			g.entitled[index] = entitlement{s.coordinatorOf(g.key()), g.committedAt}
		}
	}
}

// judgeFirstOffset is called when a member has fetched the offset of a partition that it owns.
func (m *member) judgeFirstOffset(p *partition, offset int64) {
	g, s := m.group, m.s
	before, isEntitled := g.entitled[p.index]
	if !isEntitled || offset > 0 {
		return
	}
	mayBeDeleted := slices.ContainsFunc(g.topic.partitions, func(p *partition) bool { return g.register(p).MayBeDeletedAfter(before.committedAt) })
	// Only the commit times tell a successor that the group is older than the partition.
	hasNoOlderCommit := !slices.ContainsFunc(g.topic.partitions[:p.index], func(old *partition) bool {
		return g.register(old).RestsSince(g.topic.widenings[p.index+1])
	})
	if excuse.Check("P25 added partitions are read").Unless("link or upgrade", !s.keepsLedger()).Unless("loss", s.ledger.broken).
		Unless("deleted offset", mayBeDeleted).Unless("expired offset", g.mayExpire.After(before.committedAt)).
		Unless("replaced coordinator", s.coordinatorOf(g.key()) != before.coordinator && (hasNoOlderCommit || s.mostSkew != 0) || m.heardReplaced(g.key())).
		Fails(offset < 0) {
		s.failf("P25 passed over: %s has no offset in the added partition %v, and skips its %d records", m, p, p.End())
	}
}

package group

import (
	"iter"
	"maps"
)

// watchedMember is a member of any kind of group, as the rules for disconnected members see it.
type watchedMember struct {
	*presence
	id       string
	client   Client
	isStatic bool
}

func (m watchedMember) identity() identity { return identity{m.client, m.principal} }

// watchable is a pointer to a member of one kind of group.
type watchable interface{ watched() watchedMember }

func (m *member) watched() watchedMember {
	return watchedMember{&m.presence, m.id, m.client, m.isStatic()}
}

func (m *consumerMember) watched() watchedMember {
	return watchedMember{&m.presence, m.id, m.client, m.instanceID != nil}
}

func (m *shareMember) watched() watchedMember {
	return watchedMember{&m.presence, m.id, m.client, false}
}

func (m *streamsMember) watched() watchedMember {
	return watchedMember{&m.presence, m.id, m.client, m.instanceID != nil}
}

func allWatched[M watchable](members map[string]M) iter.Seq[watchedMember] {
	return func(yield func(watchedMember) bool) {
		for m := range maps.Values(members) {
			if !yield(m.watched()) {
				return
			}
		}
	}
}

func findWatched[M watchable](members map[string]M, id string) (_ watchedMember, found bool) {
	m, found := members[id]
	if !found {
		return watchedMember{}, false
	}
	return m.watched(), true
}

// consumers has no members of other protocol types, such as Connect workers, whose membership may stand for a lock.
func (g *classicGroup) consumers() map[string]*member {
	if g.protocolType != consumerProtocol {
		return nil
	}
	return g.members
}

func (g *classicGroup) watchedMembers() iter.Seq[watchedMember]  { return allWatched(g.consumers()) }
func (g *consumerGroup) watchedMembers() iter.Seq[watchedMember] { return allWatched(g.members) }
func (g *shareGroup) watchedMembers() iter.Seq[watchedMember]    { return allWatched(g.members) }
func (g *streamsGroup) watchedMembers() iter.Seq[watchedMember]  { return allWatched(g.members) }

func (g *classicGroup) watchedMember(id string) (watchedMember, bool) {
	return findWatched(g.consumers(), id)
}

func (g *consumerGroup) watchedMember(id string) (watchedMember, bool) {
	return findWatched(g.members, id)
}

func (g *shareGroup) watchedMember(id string) (watchedMember, bool) {
	return findWatched(g.members, id)
}

func (g *streamsGroup) watchedMember(id string) (watchedMember, bool) {
	return findWatched(g.members, id)
}

func (g *classicGroup) evict(s *Shard, st *step, memberIDs []string) {
	for _, id := range memberIDs {
		if m := g.members[id]; m != nil {
			s.removeMember(st, g, m)
		}
	}
}

func (g *consumerGroup) evict(s *Shard, st *step, memberIDs []string) {
	var members []*consumerMember
	for _, id := range memberIDs {
		members = append(members, g.members[id])
	}
	s.removeConsumers(st, g, members...)
}

func (g *shareGroup) evict(s *Shard, st *step, memberIDs []string) {
	for _, id := range memberIDs {
		s.removeShareMember(st, g, g.members[id])
	}
}

func (g *streamsGroup) evict(s *Shard, st *step, memberIDs []string) {
	for _, id := range memberIDs {
		s.removeStreamsMember(st, g, g.members[id])
	}
}

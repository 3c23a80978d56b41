package group

import (
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/coordinator/runtime"
)

// Roster says who reads what in a group with members.
type Roster struct {
	Group, State string
	// Topics are those that the group needs.
	Topics []string
	// Members is empty for share and Streams groups, whose members do not own partitions.
	Members []RosterMember
}

// RosterMember is a member of a classic or consumer group.
type RosterMember struct {
	Client     Client
	Subscribed []string
	Assigned   map[string][]int32
	// Awaited says that a rebalance waits for this member.
	Awaited bool
}

// RostersOf responds with the []Roster of the named groups, or of all groups.
func RostersOf(named ...string) runtime.Handler[*Shard] {
	return func(s *Shard, _ time.Time, t runtime.Ticket) runtime.Result {
		return runtime.Result{Overview: true, Replies: []runtime.Reply{{Ticket: t, Response: s.rosters(named)}}}
	}
}

func (s *Shard) rosters(named []string) (all []Roster) {
	for id, g := range selected(s.groups, named) {
		if g.isEmpty() || s.misplaced(id) {
			continue
		}
		r, topics := Roster{Group: id, State: g.stateName()}, map[string]bool{}
		need := func(names []string) {
			for _, name := range names {
				topics[name] = true
			}
		}
		switch g := g.(type) {
		case *classicGroup:
			r.Members = g.roster()
		case *consumerGroup:
			r.Members = s.consumerRoster(g)
		case *shareGroup:
			for _, m := range g.members {
				need(m.topics)
			}
		case *streamsGroup:
			if g.topology != nil {
				need(g.topology.RequiredTopics())
			}
		}
		for _, m := range r.Members {
			need(m.Subscribed)
		}
		r.Topics = slices.Sorted(maps.Keys(topics))
		all = append(all, r)
	}
	return all
}

func (g *classicGroup) roster() (members []RosterMember) {
	for _, m := range g.inOrder() {
		r := RosterMember{
			Client: m.client, Assigned: map[string][]int32{},
			Awaited: g.state == statePreparing && m.joining == 0 || g.state == stateCompleting && m.id == g.leader,
		}
		if g.protocolType == consumerProtocol && len(m.protocols) > 0 {
			if subscription, err := parseSubscription(m.offered(g.protocol)); err == nil {
				r.Subscribed = slices.Sorted(slices.Values(subscription.Topics))
			}
			if a := kmsg.NewConsumerMemberAssignment(); a.ReadFrom(m.assignment) == nil {
				for _, t := range a.Topics {
					if len(t.Partitions) > 0 {
						r.Assigned[t.Topic] = t.Partitions
					}
				}
			}
		}
		members = append(members, r)
	}
	return members
}

func (s *Shard) consumerRoster(g *consumerGroup) (members []RosterMember) {
	img := s.image()
	for _, m := range g.sortedMembers() {
		r := RosterMember{Client: m.client, Subscribed: slices.Clone(g.subscribedNames(m)), Assigned: map[string][]int32{}, Awaited: m.state == memberUnrevoked}
		for p := range partitionsOf(m.assigned, m.revoking) {
			if t := img.TopicByID(p.Topic); t != nil {
				r.Assigned[t.Name] = append(r.Assigned[t.Name], p.Partition)
			}
		}
		members = append(members, r)
	}
	return members
}

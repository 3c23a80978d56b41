package main

import (
	"context"
	"slices"
	"sync"

	"github.com/gregor-broker/gregor/link/follow"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/sim/internal/world"
)

// mayMoveGroup is an episode that moves a group to the follower, or back to the source. The usual judges see the group's offsets.
//
// Members commit the ends that the judge knows, and do not read. After the loss of the source, such a commit may be beyond a mirror's end.
func (m *migration) mayMoveGroup() {
	s := m.s
	among := slices.DeleteFunc(slices.Clone(s.groups), func(g *group) bool { return g.redeploying })
	if s.Link.Groups != metadata.GroupsByOffsets || s.Link.SourceDies || len(among) == 0 || oneIn(4) {
		return
	}
	g := pick(among...)
	g.redeploying = true
	defer func() { g.redeploying = false }()
	m.letClientsWork() // so that the last periodic copy of the offsets is out of date
	s.setCalm(false)
	g.stopAllMembers()
	back := g.movedTo != nil
	m.moveGroupAmidStrike(follow.MoveGroupRequest{Group: g.name, Back: back})
	if back {
		g.connectTo(nil)
		s.count("groups that moved back to the source")
	} else {
		g.connectTo(m.follower)
		s.count("groups that moved to the follower")
	}
	g.auditOffsets() // before a new commit hides a wrong offset
	s.restartMembers(g.deployments())
	s.settle()
}

// moveGroupAmidStrike repeats the command until it succeeds. In half of the moves, nodes of the follower are killed or lose power meanwhile.
func (m *migration) moveGroupAmidStrike(request follow.MoveGroupRequest) {
	move := func() error {
		_, err := command(m, func(ctx context.Context, f *follow.Service) (*follow.GroupMove, error) {
			return f.MoveGroup(ctx, linkName, request)
		})
		m.s.tracef("CHORE moving a group with %+v: error %v", request, err)
		return err
	}
	request.DryRun = true
	m.s.within(recoveryBound, "F11 moved group", move) // until the sessions of the members have ended
	request.DryRun = false
	var striking sync.WaitGroup
	if oneIn(2) {
		st := pick(slices.DeleteFunc(slices.Clone(strikes), func(st strike) bool { return st.byPower && m.s.commitsUnsynced() })...)
		striking.Go(func() {
			world.Sleep(world.UpTo(40 * m.s.Latency))
			m.bringDown(st, st.choose(m))
		})
	}
	m.s.within(recoveryBound, "F11 moved group", move)
	striking.Wait()
	m.s.eventually(m.follower.healthy)
}

func (g *group) stopAllMembers() {
	for _, member := range g.members {
		member.shutDown()
	}
	awaitUpTo(recoveryBound, func() bool {
		return !slices.ContainsFunc(g.members, func(m *member) bool { return !m.stopped })
	})
}

// connectTo gives the stopped members the address of the follower, or with nil the address of all other clients.
func (g *group) connectTo(follower *cluster) {
	g.movedTo = follower
	for _, member := range g.members {
		member.pinned = follower
		clear(member.coordinators)
		clear(member.leaders)
	}
}

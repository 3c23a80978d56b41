package main

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/sim/internal/judge"
	"github.com/gregor-broker/gregor/sim/internal/world"
)

// redeployGroup restarts some members of a group with another protocol. Others stay down until it comes again.
func (c *client) redeployGroup() error {
	among := slices.Clone(c.s.groups)
	if c.s.pipeline != nil {
		among = append(among, c.s.pipeline.group)
	}
	if among = slices.DeleteFunc(among, func(g *group) bool { return g.redeploying || g.steady }); len(among) == 0 {
		return nil
	}
	g := pick(among...)
	g.redeploying = true
	defer func() { g.redeploying = false }()
	members, protocol := shuffled(g.members), pick(g.protocols...)
	if isClassic(protocol) == isClassic(members[0].protocol) {
		protocol = pick(g.protocols...) // most deployments are to change the kind of the group
	}
	members = members[:pick(1+rand.N(len(members)), len(members))]
	c.s.tracef("CHORE redeploying %d members of %s with %#v", len(members), g.name, protocol)
	back := some(members)
	for _, m := range members {
		m.wanted = protocol
		if m.shutDown(); slices.Contains(back, m) {
			m.startAfter(rand.N(memberSession + memberBeat))
		}
		world.Sleep(rand.N(pick(time.Millisecond, memberSession)))
	}
	// The operator waits for the result, so that the next deployment does not hide it from the judges.
	world.Sleep(memberSession + 2*memberBeat)
	awaitUpTo(2*time.Minute, func() bool {
		return c.s.settling || !slices.ContainsFunc(g.topic.partitions, func(p *partition) bool { return g.owners(p) == 0 })
	})
	return nil
}

func isClassic(p groupProtocol) bool {
	_, classic := p.(classicProtocol)
	return classic
}

// resetGroup sets or deletes the offsets of a group, or deletes the group. The members may be up, down or about to join.
func (c *client) resetGroup() error {
	if len(c.s.groups) == 0 || c.s.followed() {
		return nil
	}
	g := pick(c.s.groups...)
	if !g.steady && !oneIn(4) {
		stopMembers(g.deployments())
		c.s.restartMembers(g.deployments())
	}
	partitions, change := some(g.topic.partitions), pick(c.setOffsets, c.deleteOffsets, c.deleteGroupOffsets)
	asked := time.Now()
	err := change(g, partitions)
	for _, m := range g.members {
		if err == nil && m.isSafe() && m.joinedAt.Before(asked) {
			c.s.failf("P25 fenced commit: an operator changed the offsets of %s, while %s was in it", g.name, m)
		}
	}
	return err
}

// inUse are the errors with which a coordinator rejects an operator's change of a group.
var inUse = []*kerr.Error{
	kerr.NonEmptyGroup, kerr.GroupSubscribedToTopic, kerr.GroupIDNotFound, kerr.UnknownMemberID, kerr.IllegalGeneration, kerr.RebalanceInProgress,
}

// conclude tells the judge how an operator's commits have ended.
func conclude(commits []*judge.Commit, err error) error {
	for _, commit := range commits {
		if commit.Refused = isAny(err, inUse...); err == nil {
			commit.Acked = time.Now()
		}
	}
	return err
}

func (c *client) setOffsets(g *group, partitions []*partition) error {
	p := partitions[0]
	commit := &judge.Commit{Offset: rand.N(p.End() + 1), Sent: time.Now()}
	note := g.register(p).Send(commit)
	c.s.tracef("CHORE resetting %s to offset %d of %v", g.name, commit.Offset, p)
	resp, err := askCoordinator[*kmsg.OffsetCommitResponse](c, g.key(), &kmsg.OffsetCommitRequest{
		Version: 9, Group: g.name, Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{{
			Topic:      p.topic.name,
			Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Partition: p.index, Offset: commit.Offset, LeaderEpoch: -1, Metadata: &note}},
		}},
	})
	if err == nil {
		err = c.expect(resp, resp.Topics[0].Partitions[0].ErrorCode, inUse...)
	}
	return conclude([]*judge.Commit{commit}, err)
}

func (g *group) beginDeletion(partitions []*partition) (commits []*judge.Commit) {
	g.s.ledger.MayDelete(g.name)
	for _, p := range partitions {
		commit := &judge.Commit{Offset: judge.Deleted, Sent: time.Now()}
		g.register(p).Send(commit)
		commits = append(commits, commit)
	}
	return commits
}

func (c *client) deleteOffsets(g *group, partitions []*partition) error {
	c.s.tracef("CHORE deleting the offset of %s for %v", g.name, partitions[0])
	commits := g.beginDeletion(partitions[:1])
	resp, err := askCoordinator[*kmsg.OffsetDeleteResponse](c, g.key(), &kmsg.OffsetDeleteRequest{
		Group: g.name, Topics: []kmsg.OffsetDeleteRequestTopic{{
			Topic: g.topic.name, Partitions: []kmsg.OffsetDeleteRequestTopicPartition{{Partition: partitions[0].index}},
		}},
	})
	if err == nil {
		err = c.expect(resp, resp.ErrorCode, inUse...)
	}
	if err == nil {
		err = c.expect(resp, resp.Topics[0].Partitions[0].ErrorCode, inUse...)
	}
	return conclude(commits, err)
}

func (c *client) deleteGroupOffsets(g *group, _ []*partition) error {
	commits := g.beginDeletion(g.topic.partitions)
	return conclude(commits, c.deleteGroup(g.name))
}

func (c *client) deleteGroup(name string) error {
	c.s.tracef("CHORE deleting the group %s", name)
	resp, err := askCoordinator[*kmsg.DeleteGroupsResponse](c, coordinatorKey{ofGroup, name}, &kmsg.DeleteGroupsRequest{Version: 2, Groups: []string{name}})
	if err != nil {
		return err
	}
	return c.expect(resp, resp.Groups[0].ErrorCode, inUse...)
}

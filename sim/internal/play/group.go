package main

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/sim/internal/excuse"
	"github.com/gregor-broker/gregor/sim/internal/judge"
	"github.com/gregor-broker/gregor/sim/internal/world"
)

const rebalanceTimeout = 15 * time.Second

// expelled are the errors that tell a member that it is behind its group.
var expelled = []*kerr.Error{kerr.UnknownMemberID, kerr.IllegalGeneration, kerr.FencedMemberEpoch, kerr.StaleMemberEpoch, kerr.GroupIDNotFound}

// group is a consumer group whose members come, leave and die. They commit the known end of their partitions, and leave
// reading to the consumers: a coordinator cannot tell the difference. Only the members of a pipeline read.
type group struct {
	s       *simulation
	name    string
	topic   *topic
	members []*member
	offsets map[int32]*judge.Register
	// pipeline is nil unless the members commit in transactions.
	pipeline *pipeline
	// protocols are those that its members may take up.
	protocols []groupProtocol
	// width is the number of partitions in the last assignment that a member has made.
	width int
	// settledWidth is the number of partitions that had owners when the cluster last settled.
	settledWidth int
	// steady says that all members are static and restart within their sessions, and that no chore stops them. Each
	// rebalance would hide what the coordinator has failed to store.
	steady bool
	// sharesClientID says that the coordinator cannot tell a restart of one member from the start of another.
	sharesClientID bool
	// redeploying says that an operator is restarting its members.
	redeploying bool
	// movedTo is nil unless the group has moved to a follower before the cutover.
	movedTo *cluster
	// grants has the latest assignment of each partition.
	grants map[int32]grant
	// alive is when a member last was in the group for sure. Commits that were sent before mayExpire may have expired.
	alive, mayExpire time.Time
	// committedAt is when a member sent the last commit that was acknowledged.
	committedAt time.Time
	// entitled has the partitions that were added after a member had committed.
	entitled map[int32]entitlement
}

// grant is the assignment of a partition to a member, which happened between asked and told.
type grant struct {
	to          string
	epoch       int32
	asked, told time.Time
}

// groupProtocol is how a member takes part.
type groupProtocol interface {
	// heartbeat joins the group, or stays in it.
	heartbeat(*member) error
	leave(*member)
}

type member struct {
	*client
	group    *group
	protocol groupProtocol
	id       string
	epoch    int32
	owned    map[int32]grant
	// instance is nil unless the member is static (KIP-345).
	instance *string
	// mayBeReplaced says that one of its own joins may yet arrive, or has, and take its place.
	mayBeReplaced bool
	// mayHaveExpired says that a classic member was silent for its session, and has not joined or committed since. A heartbeat
	// proves nothing then, because a coordinator that is loading accepts all of them, as Kafka's does.
	mayHaveExpired bool
	// committed has the offsets of the owned partitions, once they are fetched.
	committed map[int32]int64
	// heardAt is before the last heartbeat that the coordinator has accepted, and joinedAt behind the first one.
	heardAt, joinedAt time.Time
	// width is the number of partitions for which it has last begun a classic rebalance. mustJoin says that one is due.
	width    int
	mustJoin bool
	// revocation is nil unless the member is slow to give up partitions.
	revocation *revocation
	// revokingSince is before the coordinator asked for the last slow revocation, and zero once a heartbeat has reported its end.
	revokingSince time.Time
	// standby and others are the tasks of a Streams member that are not active tasks of the group's topic.
	standby, others []kmsg.TaskIDs
	// wanted is the protocol of its next start.
	wanted groupProtocol
	deployment
	// writer is nil unless the member is a part of a pipeline.
	writer *transactor
	// stoppedAs is what the member was when it last stopped. The coordinator may still know it so.
	stoppedAs *member
}

func (s *simulation) startGroup(name string) {
	g := s.newGroup(name, pick(s.partitions(plain, compacted, expiring)...).topic)
	g.steady, s.groups = oneIn(4), append(s.groups, g)
	g.start()
}

func (s *simulation) newGroup(name string, t *topic) *group {
	g := &group{s: s, name: name, topic: t, grants: map[int32]grant{}, offsets: map[int32]*judge.Register{}, entitled: map[int32]entitlement{}}
	g.protocols = []groupProtocol{
		classicProtocol{},
		classicProtocol{},
		classicProtocol{cooperative: true},
		classicProtocol{cooperative: true},
		consumerProtocol{},
		consumerProtocol{},
		consumerProtocol{assignor: "range"},
		consumerProtocol{pattern: true},
	}
	if s.Link == nil && s.offers(featureGroups) && oneIn(5) {
		// No other kind of group turns into a Streams group, and its topology cannot change.
		g.name, g.protocols = fmt.Sprint("streams-", name, "-", t.name), []groupProtocol{streamsProtocol{stateful: !oneIn(3)}}
	}
	return g
}

func (g *group) start() {
	protocol := pick(g.protocols...)
	g.s.tracef("%s reads %s by %#v", g.name, g.topic.name, protocol)
	g.sharesClientID = oneIn(2)
	for i := range pick(1, 2, 2, 3) {
		m := &member{client: g.s.newClient(fmt.Sprint(g.name, "-", i)), group: g, committed: map[int32]int64{}, wanted: protocol}
		if g.sharesClientID {
			m.clientID = g.name
		}
		if g.steady || oneIn(2) {
			m.instance = &m.name
		}
		if g.pipeline != nil {
			m.writer = g.s.newTransactor(m.name + "-writer")
		}
		g.members = append(g.members, m)
		go m.run()
	}
	go g.s.newClient(g.name + "-observer").watchStableGroup(g)
	g.s.goals = append(g.s.goals, g.settled, g.describedRightly)
}

func (g *group) register(p *partition) *judge.Register {
	if g.offsets[p.index] == nil {
		g.offsets[p.index] = &judge.Register{}
	}
	return g.offsets[p.index]
}

func (g *group) key() coordinatorKey { return coordinatorKey{ofGroup, g.name} }

// inspector is the judges' client for the cluster that coordinates the group.
func (g *group) inspector() *client { return cmp.Or(g.movedTo, g.s.cluster).inspector }

func (g *group) deployments() (all []*deployment) {
	for _, m := range g.members {
		all = append(all, &m.deployment)
	}
	return all
}

func (g *group) owners(p *partition) (n int) {
	for _, m := range g.members {
		if _, owns := m.owned[p.index]; owns {
			n++
		}
	}
	return n
}

// settled wants one owner for each partition, which has committed its end.
func (g *group) settled() error {
	for _, p := range g.topic.partitions {
		owners := g.owners(p)
		g.register(p).Settle(time.Now())
		if last := g.register(p).Last(); owners != 1 || last < p.End() && g.pipeline == nil {
			return fmt.Errorf("%v has %d owners in %s, which committed %d of %d", p, owners, g.name, last, p.End())
		}
	}
	g.settledWidth = len(g.topic.partitions)
	return nil
}

// offsetsMayExpire tells whether offsets may be gone if their group has been empty since some time. A replaced coordinator
// answers heartbeats for a while, so half of the retention counts.
func (s *simulation) offsetsMayExpire(since time.Time) bool {
	return time.Since(since)+s.mostSkew-s.leastSkew > s.OffsetsRetention/2
}

func (g *group) noteAbsence() {
	if g.s.offsetsMayExpire(g.alive) {
		g.mayExpire = time.Now()
	}
}

// run takes part by the wanted protocol. Where the cluster lacks that, the member changes over at a later restart.
func (m *member) run() {
	stay := pick(2, 5, 15, 50, 200)
	m.protocol = classicProtocol{}
	for {
		m.followDeployment(m.stop)
		if m.id == "" && m.protocol != m.wanted && m.s.offers(featureGroups) {
			m.s.tracef("    %s: takes up %#v", m, m.wanted)
			m.protocol = m.wanted
		}
		insist(func() error {
			if m.stopping {
				return nil
			}
			return m.poll()
		})
		m.rest(memberBeat)
		if m.s.settling || m.revocation != nil || !oneIn(stay) {
			continue
		}
		if !m.group.steady && oneIn(4) {
			world.Sleep(world.UpTo(3 * memberSession))
			_ = m.process() // the next heartbeat deals with a refusal
			continue
		}
		m.stop()
		if !m.group.steady {
			m.rest(world.UpTo(pick(time.Second, 2*memberSession)))
		}
	}
}

// stop leaves the group, is killed, or falls silent as a lost machine does.
func (m *member) stop() {
	if m.id != "" {
		m.stoppedAs = &member{id: m.id, epoch: m.epoch, owned: m.owned}
	}
	m.owned, m.heardAt = nil, time.Time{}
	if m.id != "" && oneIn(2) {
		m.protocol.leave(m)
	} else if !oneIn(3) {
		m.kill()
	}
	m.forget()
}

func (m *member) forget() {
	m.id, m.width = "", 0
	m.loseAll()
}

// loseAll gives up the member's place in the group.
func (m *member) loseAll() {
	m.revocation, m.revokingSince, m.mayHaveExpired = nil, time.Time{}, false
	m.epoch, m.owned, m.standby, m.others, m.heardAt, m.joinedAt = 0, nil, nil, nil, time.Time{}, time.Time{}
}

// isSafe tells whether the coordinator can have had no reason to remove the member.
func (m *member) isSafe() bool {
	return m.owned != nil && !m.mayBeReplaced && !m.mayHaveExpired && !m.maySeemDead() && time.Since(m.heardAt) < memberSession &&
		m.s.calmSince(m.heardAt.Add(-rebalanceTimeout)) && (m.revokingSince.IsZero() || time.Since(m.revokingSince) < rebalanceTimeout)
}

// maySeemDead says that the member has closed a connection since its last heartbeat, and that a second sign may follow: another
// member joins with its client id, or disconnect.timeout.ms passes.
func (m *member) maySeemDead() bool {
	mayFollow := m.group.sharesClientID || m.s.Tiny.Has("group.disconnect.timeout.ms")
	return m.instance == nil && mayFollow && !m.closedAt.Before(m.heardAt)
}

// process does what the member does with its partitions.
func (m *member) process() error {
	m.stopIfReplaced() // a restore may have taken partitions away
	if m.writer != nil {
		return m.group.pipeline.process(m)
	}
	return m.commitAll()
}

func (m *member) poll() error {
	asked, revoked := time.Now(), m.revocation == nil
	if err := m.protocol.heartbeat(m); err != nil {
		m.judgeFencing(asked, err)
		if isAny(err, kerr.GroupMaxSizeReached) {
			m.forget()
		}
		return err
	}
	if revoked && m.revocation == nil {
		m.revokingSince = time.Time{}
	}
	m.mayBeReplaced = m.mayBeReplaced && !m.s.calmSince(asked)
	m.group.noteAbsence()
	m.group.alive, m.heardAt, m.joinedAt = asked, asked, cmp.Or(m.joinedAt, time.Now())
	return m.process()
}

// judgeFencing wants a reason when a static member is fenced, which ends an application. While things fail, a replaced
// coordinator may be that reason. The member then keeps its id, so that a coordinator that has lost it is found out.
func (m *member) judgeFencing(asked time.Time, err error) {
	switch {
	case !isAny(err, kerr.FencedInstanceID):
	case m.mayBeReplaced:
		m.forget()
	case m.s.calmSince(asked):
		m.s.failf("P16 service: %s was fenced, though nobody else has its instance id", m)
	}
}

// own takes an assignment.
func (m *member) own(partitions []int32, asked time.Time) {
	defer m.mayCommitLate()
	owned := map[int32]grant{}
	for _, index := range partitions {
		held, kept := m.owned[index]
		if !kept {
			m.judgeExclusivity(m.s.partitionOf(m.group.topic, index))
			held = grant{m.id, m.epoch, asked, time.Now()}
			m.group.grants[index] = held
			delete(m.committed, index)
		}
		owned[index] = held
	}
	if m.owned == nil || !maps.Equal(m.owned, owned) {
		m.s.tracef("    %s: owns %v in epoch %d", m, partitions, m.epoch)
	}
	m.owned = owned
}

// mayCommitLate sends a commit of the member's present generation later, as a slow thread or the network may.
func (m *member) mayCommitLate() {
	if len(m.owned) == 0 || m.writer != nil || m.s.followed() || !oneIn(3) {
		return
	}
	late := &member{client: m.client, group: m.group, id: m.id, epoch: m.epoch, instance: m.instance, owned: maps.Clone(m.owned), committed: map[int32]int64{}}
	p := m.group.topic.partitions[pick(slices.Collect(maps.Keys(m.owned))...)]
	time.AfterFunc(rand.N(2*memberSession), func() {
		m.s.work(m.client, func() { _ = late.commit(p) }) // the judges see what became of it
	})
}

func (m *member) judgeExclusivity(p *partition) {
	for _, other := range m.group.members {
		_, owns := other.owned[p.index]
		if other != m && excuse.Check("P25 one owner").Unless("expelled member", other.owned != nil && !other.isSafe()).Fails(owns) {
			m.s.failf("P25 group exclusivity: %s got %v in epoch %d, which %s has in epoch %d", m, p, m.epoch, other, other.epoch)
		}
	}
}

func (m *member) commitAll() error {
	for index := range m.owned {
		p := m.group.topic.partitions[index]
		if _, fetched := m.committed[index]; !fetched {
			offset, err := m.group.committedOffset(m.client, p)
			if err != nil {
				return err
			}
			m.judgeFirstOffset(p, offset)
			m.committed[index] = offset
		}
		if m.committed[index] < p.End() || m.group.register(p).Last() < p.End() {
			if err := m.commit(p); err != nil {
				return err
			}
		}
	}
	return nil
}

func (m *member) commit(p *partition) error {
	g := m.group
	judgeSuccess := m.judgeOwnership(p)
	commit := &judge.Commit{Offset: p.End(), Sent: time.Now()}
	note := g.register(p).Send(commit)
	resp, err := askCoordinator[*kmsg.OffsetCommitResponse](m.client, g.key(), &kmsg.OffsetCommitRequest{
		Version: 9, Group: g.name, MemberID: m.id, InstanceID: m.instance, Generation: m.epoch, Topics: []kmsg.OffsetCommitRequestTopic{{
			Topic:      p.topic.name,
			Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Partition: p.index, Offset: commit.Offset, LeaderEpoch: -1, Metadata: &note}},
		}},
	})
	if err == nil {
		err = m.outcome(resp, resp.Topics[0].Partitions[0].ErrorCode, kerr.CoordinatorLoadInProgress, kerr.RequestTimedOut, kerr.UnknownTopicOrPartition)
	}
	if err != nil {
		commit.Refused = isAny(err, expelled...) || isAny(err, kerr.FencedInstanceID)
		return err
	}
	judgeSuccess()
	m.mayHaveExpired, g.committedAt = false, commit.Sent
	commit.Acked, m.committed[p.index] = time.Now(), commit.Offset
	return nil
}

// judgeOwnership is called before a commit is sent. It returns what to call if the commit succeeds.
func (m *member) judgeOwnership(p *partition) (succeeded func()) {
	latest := m.group.grants[p.index]
	replaced := latest.to != m.id && latest.epoch > m.epoch && latest.asked.After(m.owned[p.index].told)
	// A member of a consumer group keeps its epoch while it has more to revoke, also if it has died meanwhile.
	hasRevoked := func(now *member) bool {
		_, owns := now.owned[p.index]
		return now != m && now.id == m.id && now.epoch == m.epoch && !owns
	}
	revoking := slices.ContainsFunc(m.group.members, func(now *member) bool {
		return hasRevoked(now) || now.stoppedAs != nil && hasRevoked(now.stoppedAs)
	})
	return func() {
		if excuse.Check("P25 commits are fenced").Unless("revoking member", revoking).Fails(replaced) {
			m.s.failf("P25 fenced commit: %s committed %v in epoch %d, and another member got it in epoch %d", m, p, m.epoch, latest.epoch)
		}
	}
}

// outcome accepts the errors that Java's consumer handles in all answers of a coordinator, and some more.
func (m *member) outcome(resp kmsg.Response, code int16, more ...*kerr.Error) error {
	more = append(more, kerr.NotCoordinator, kerr.CoordinatorNotAvailable, kerr.RebalanceInProgress)
	if m.instance != nil {
		more = append(more, kerr.FencedInstanceID, kerr.UnreleasedInstanceID)
	}
	if m.group.mayBeFull() {
		more = append(more, kerr.GroupMaxSizeReached)
	}
	if m.isSafe() && excuse.Check("P16 members stay").Unless("full group", isClassic(m.protocol) && m.s.Tiny.Has("group.max.size")).
		Unless("former release", !m.s.upgraded()).Fails(isAny(kerr.ErrorForCode(code), kerr.UnknownMemberID, kerr.FencedMemberEpoch)) {
		m.s.failf("P16 service: %s was removed from its group %v after a heartbeat", m, time.Since(m.heardAt))
	}
	return m.expectOnly(resp, code, append(more, expelled...)...)
}

// mayBeFull tells whether a group may have no room for all its members, and for those that have died.
func (g *group) mayBeFull() bool {
	if _, streams := g.protocols[0].(streamsProtocol); streams {
		return g.s.Tiny.Has("group.streams.max.size")
	}
	return g.s.Tiny.Has("group.max.size") || g.s.Tiny.Has("group.consumer.max.size")
}

// committedOffset fetches an offset and judges it.
func (g *group) committedOffset(c *client, p *partition) (int64, error) {
	asked, trustedUntil := time.Now(), c.trustedUntil(g.key())
	got, err := c.fetchOffset(g.name, p)
	if err != nil {
		return 0, err
	}
	g.noteAbsence()
	if got.Offset > 0 && noteOf(got.Metadata) == "" && p.topic.kind == plain && !g.s.restored {
		g.s.failf("P25 passed over: the coordinator lets %s begin at offset %d of %v, which has all its records", g.name, got.Offset, p)
	}
	verdict := func(asOf, mayExpire time.Time) error {
		return g.register(p).Fetched(got.Offset, noteOf(got.Metadata), asOf, mayExpire)
	}
	err = verdict(asked, time.Time{})
	g.s.check(fmt.Sprint(g.name, " on ", p), excuse.Check("P24 offsets stay").Unless("expired offset", err != nil && verdict(asked, g.mayExpire) == nil).
		Unless("replaced coordinator", err != nil && verdict(trustedUntil(), g.mayExpire) == nil).Filter(err))
	return got.Offset, nil
}

func (c *client) fetchOffset(group string, p *partition) (none kmsg.OffsetFetchResponseTopicPartition, err error) {
	key, cluster := coordinatorKey{ofGroup, group}, c.cluster()
	at, judgeOffset, watched := cluster.coordinatorOf(key), cluster.ledger.FetchOffset(group, p.name()), cluster.seesAllCommits()
	resp, err := askCoordinator[*kmsg.OffsetFetchResponse](c, key, &kmsg.OffsetFetchRequest{
		Version: 7, Group: group, RequireStable: true, Topics: []kmsg.OffsetFetchRequestTopic{{Topic: p.topic.name, Partitions: []int32{p.index}}},
	})
	if err == nil {
		err = c.expect(resp, resp.ErrorCode)
	}
	if err != nil {
		return none, err
	}
	got := resp.Topics[0].Partitions[0]
	if got.ErrorCode == 0 && watched && c.coordinators[key] == at.broker && cluster.coordinatorOf(key) == at {
		cluster.judgeByLedger(c, judgeOffset(got.Offset))
	}
	return got, c.expect(resp, got.ErrorCode)
}

package main

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/sim/internal/world"
)

// startMonitor starts a client that describes and lists, also while things fail.
func (s *simulation) startMonitor() {
	c := s.newClient("monitor")
	go func() {
		for {
			world.Sleep(world.UpTo(6 * time.Second))
			c.stopIfReplaced()
			_ = pick(c.watchGroups, c.watchShareOffsets, c.watchTransactions, c.watchProducers, c.watchLogDirs)() // it comes again
		}
	}()
}

// watchIdleGroup reads the offsets of a group that nobody uses. A coordinator that is well, and has loaded, must not make
// that wait for the commits of other groups, whatever has become of its followers. Only one that cannot be sure that it still leads
// confirms the offsets with a write.
func (c *client) watchIdleGroup() {
	const name, bound = "idle", 3 * time.Second
	c.timeout = 15 * time.Second
	var loaded leadership
	for {
		world.Sleep(world.UpTo(4 * time.Second))
		c.stopIfReplaced()
		at, asked := c.cluster().coordinatorOf(coordinatorKey{ofGroup, name}), time.Now()
		if at.broker < 0 || c.s.followed() {
			continue
		}
		m := c.cluster().machines[at.broker-1]
		wasSure := m.watchLeadership(name)
		resp, err := ask[*kmsg.OffsetFetchResponse](c, at.broker, &kmsg.OffsetFetchRequest{Version: 7, Group: name})
		took := time.Since(asked)
		if err == nil && took > bound && loaded == at && c.cluster().coordinatorOf(coordinatorKey{ofGroup, name}) == at && m.wellSince(asked.Add(-bound)) &&
			c.s.upgraded() && wasSure() {
			c.s.failf("P16 service: %v is well, and took %v for the offsets of an idle group: %v", m, took, kerr.ErrorForCode(resp.ErrorCode))
		}
		if err == nil && c.expect(resp, resp.ErrorCode) == nil {
			loaded = at
		} else if !wasSure() {
			loaded = leadership{} // the group is not idle while the write of a failed confirmation is uncommitted
		}
	}
}

// watchLeadership returns a function that tells whether the machine has been sure, from now until then, that it coordinates a group.
func (m *machine) watchLeadership(group string) (wasSure func() bool) {
	img, began := m.cluster.image(), time.Now()
	t := img.Topic(metadata.OffsetsTopic)
	var r *watchedReplica
	if h, _ := m.cluster.historyOf(metadata.PartitionID{Topic: t.ID, Partition: img.ShardIn(t, group)}); h != nil {
		r = m.replicaOf(h)
	}
	if r == nil {
		return func() bool { return false }
	}
	r.noteIfUnsure()
	return func() bool {
		r.noteIfUnsure()
		return r.unsureAt.Before(began)
	}
}

// watchStableGroup wants a stable group of the consumer protocol to have assigned the partitions that it had when the cluster
// last settled. The next change of the members would hide a partition that nobody reads.
func (c *client) watchStableGroup(g *group) {
	for {
		world.Sleep(memberBeat)
		c.stopIfReplaced()
		if g.pipeline == nil && !c.s.followed() && oneIn(2) { // the next commit would hide one that a new coordinator lacks
			_, _ = g.committedOffset(c, pick(g.topic.partitions...)) // it comes again
		}
		if !c.s.offers(featureGroups) || c.s.followed() {
			continue
		}
		width := g.settledWidth
		resp, err := askCoordinator[*kmsg.ConsumerGroupDescribeResponse](c, g.key(), &kmsg.ConsumerGroupDescribeRequest{Version: 1, Groups: []string{g.name}})
		if err != nil || c.expect(resp, resp.Groups[0].ErrorCode, kerr.GroupIDNotFound) != nil {
			continue
		}
		assigned := g.assignments(&resp.Groups[0])
		if count := g.countOwned(assigned); resp.Groups[0].State == "Stable" && count > 0 && count < width {
			c.s.failf("P25 left out: %s is stable, and one of %d partitions has 0 owners: %v", g.name, width, assigned)
		}
	}
}

// assignments are the partitions of the group's topic by member. The group may have read another topic before a permitted loss.
func (g *group) assignments(described *kmsg.ConsumerGroupDescribeResponseGroup) map[string][]int32 {
	assigned := map[string][]int32{}
	for _, m := range described.Members {
		for _, t := range m.Assignment.TopicPartitions {
			if t.TopicID == g.topic.id {
				assigned[m.MemberID] = append(assigned[m.MemberID], t.Partitions...)
			}
		}
	}
	return assigned
}

// describe returns the partitions of each member of a group, by whatever protocol the group has.
func (c *client) describe(g *group) (map[string][]int32, error) {
	if _, streams := g.protocols[0].(streamsProtocol); streams {
		return c.describeStreams(g)
	}
	assigned := map[string][]int32{}
	if c.s.offers(featureGroups) {
		resp, err := askCoordinator[*kmsg.ConsumerGroupDescribeResponse](c, g.key(), &kmsg.ConsumerGroupDescribeRequest{Version: 1, Groups: []string{g.name}})
		if err != nil {
			return nil, err
		}
		if code := resp.Groups[0].ErrorCode; code != kerr.GroupIDNotFound.Code {
			return g.assignments(&resp.Groups[0]), c.expect(resp, code)
		}
	}
	resp, err := askCoordinator[*kmsg.DescribeGroupsResponse](c, g.key(), &kmsg.DescribeGroupsRequest{Version: 5, Groups: []string{g.name}})
	if err != nil {
		return nil, err
	}
	for _, m := range resp.Groups[0].Members {
		var assignment kmsg.ConsumerMemberAssignment
		if assignment.ReadFrom(m.MemberAssignment) == nil && len(assignment.Topics) > 0 && assignment.Topics[0].Topic == g.topic.name { // there is none during a rebalance
			assigned[m.MemberID] = assignment.Topics[0].Partitions
		}
	}
	return assigned, c.expect(resp, resp.Groups[0].ErrorCode)
}

func (c *client) describeStreams(g *group) (map[string][]int32, error) {
	resp, err := askCoordinator[*kmsg.StreamsGroupDescribeResponse](c, g.key(), &kmsg.StreamsGroupDescribeRequest{Groups: []string{g.name}})
	if err != nil {
		return nil, err
	}
	assigned := map[string][]int32{}
	for _, m := range resp.Groups[0].Members {
		assigned[m.MemberID], _ = splitTasks(m.Assignment.ActiveTasks)
	}
	return assigned, c.expect(resp, resp.Groups[0].ErrorCode, kerr.GroupIDNotFound)
}

// describedRightly wants the coordinator and the members to agree.
func (g *group) describedRightly() error {
	assigned, err := g.inspector().describe(g)
	if err != nil {
		return err
	}
	for _, m := range g.members {
		if owned := slices.Sorted(maps.Keys(m.owned)); !slices.Equal(owned, slices.Sorted(slices.Values(assigned[m.id]))) {
			return fmt.Errorf("%s owns %v, and is described with %v", m, owned, assigned[m.id])
		}
	}
	return nil
}

// countOwned counts the partitions in the description of a group. None may be assigned twice.
func (g *group) countOwned(assigned map[string][]int32) int {
	all := slices.Sorted(slices.Values(slices.Concat(slices.Collect(maps.Values(assigned))...)))
	if len(slices.Compact(slices.Clone(all))) < len(all) {
		g.s.failf("P25 group exclusivity: %s is described as %v", g.name, assigned)
	}
	return len(all)
}

// watchGroups wants no partition to be assigned twice, and a list to have the groups that have members.
func (c *client) watchGroups() error {
	if len(c.s.groups) == 0 {
		return nil
	}
	g := pick(c.s.groups...)
	if g.inspector().cluster() != c.cluster() {
		return nil
	}
	assigned, err := c.describe(g)
	if err != nil {
		return err
	}
	g.countOwned(assigned)
	at, asked := c.cluster().coordinatorOf(g.key()), time.Now()
	resp, err := askCoordinator[*kmsg.ListGroupsResponse](c, g.key(), &kmsg.ListGroupsRequest{Version: 5})
	if err == nil {
		err = c.expect(resp, resp.ErrorCode)
	}
	listed := slices.ContainsFunc(resp.Groups, func(e kmsg.ListGroupsResponseGroup) bool { return e.Group == g.name })
	inUse := slices.ContainsFunc(g.members, func(m *member) bool { return m.isSafe() && m.joinedAt.Before(asked) && m.heardAt.After(asked) })
	if err == nil && inUse && !listed && c.coordinators[g.key()] == at.broker && c.cluster().coordinatorOf(g.key()) == at {
		c.s.failf("hidden: the coordinator of %s does not list it", g.name)
	}
	return err
}

// watchShareOffsets wants a share group's start offset not to pass a record that waits.
func (c *client) watchShareOffsets() error {
	if len(c.s.shares) == 0 || c.s.followed() {
		return nil
	}
	g := pick(c.s.shares...)
	key := coordinatorKey{ofGroup, g.name}
	members, err := askCoordinator[*kmsg.ShareGroupDescribeResponse](c, key, &kmsg.ShareGroupDescribeRequest{Version: 1, GroupIDs: []string{g.name}})
	if err == nil {
		err = c.expect(members, members.Groups[0].ErrorCode, kerr.GroupIDNotFound)
	}
	if err != nil {
		return err
	}
	asked, served := time.Now(), map[int32]bool{}
	for p, q := range g.queues {
		served[p.index] = !q.Served.IsZero()
	}
	resp, err := askCoordinator[*kmsg.DescribeShareGroupOffsetsResponse](c, key, &kmsg.DescribeShareGroupOffsetsRequest{
		Version: 1, Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: g.name}},
	})
	if err != nil {
		return err
	}
	world.Sleep(shareWait + newsTime) // a fetch that is under way may have made the last delivery
	c.stopIfReplaced()
	for _, t := range resp.Groups[0].Topics {
		if t.TopicID != g.topic.id || g.topic.kind == expiring { // one of an earlier era, or retention moves the start offset
			continue
		}
		for _, got := range t.Partitions {
			q := g.queue(c.s.partitionOf(g.topic, got.Partition))
			loaded := served[got.Partition] // after a loss, the leader lowers the start offset when it loads the state
			if r := q.Waiting(); loaded && got.ErrorCode == 0 && r != nil && r.Offset < got.StartOffset && r.MayRepeat.IsZero() && q.Certain(asked.Add(-newsTime)) && c.calmSince(asked) {
				c.s.failf("P29 left out: %s starts at offset %d of %s-%d, behind %v", g.name, got.StartOffset, t.Topic, got.Partition, r)
			}
		}
	}
	return c.expect(resp, resp.Groups[0].ErrorCode)
}

func (c *client) watchTransactions() error { return c.watchTransactionsAt(c.anyBroker()) }

// watchTransactionsAt wants no transaction of a healthy cluster to be open for much longer than its timeout.
func (c *client) watchTransactionsAt(broker int32, states ...string) error {
	list, err := ask[*kmsg.ListTransactionsResponse](c, broker, &kmsg.ListTransactionsRequest{Version: 1, StateFilters: states, DurationFilterMillis: -1})
	if err == nil {
		err = c.expect(list, list.ErrorCode)
	}
	if err != nil || len(list.TransactionStates) == 0 {
		return err
	}
	id, asked := pick(list.TransactionStates...).TransactionalID, time.Now()
	resp, err := ask[*kmsg.DescribeTransactionsResponse](c, broker, &kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{id}})
	if err != nil {
		return err
	}
	got := resp.TransactionStates[0]
	due := time.UnixMilli(got.StartTimestamp + int64(got.TimeoutMillis))
	if got.State == "Ongoing" && c.s.mustHaveAborted(coordinatorKey{ofTransaction, id}, due, asked) {
		c.s.failf("P26 LSO progress: the transaction of %s is open %v after its timeout", id, asked.Sub(due))
	}
	return c.expect(resp, got.ErrorCode, kerr.TransactionalIDNotFound)
}

// watchProducers wants a transaction that a leader reports as open to begin with a record of a transaction.
func (c *client) watchProducers() error {
	p := pick(c.s.partitions(plain, compacted)...)
	leader, err := c.leader(p)
	if err != nil {
		return err
	}
	resp, err := ask[*kmsg.DescribeProducersResponse](c, leader.broker, &kmsg.DescribeProducersRequest{
		Topics: []kmsg.DescribeProducersRequestTopic{{Topic: p.topic.name, Partitions: []int32{p.index}}},
	})
	if err != nil {
		return err
	}
	got := resp.Topics[0].Partitions[0]
	for _, producer := range got.ActiveProducers {
		if r := p.At(producer.CurrentTxnStartOffset); r != nil && r.Txn == nil && c.cluster().stillLeads(p, leader) {
			c.s.failf("P26 LSO progress: a transaction of producer %d is said to begin with %v of %v", producer.ProducerID, r, p)
		}
	}
	return c.expect(resp, got.ErrorCode)
}

// watchLogDirs wants a broker to have no partition twice, except for the copy of one that moves.
func (c *client) watchLogDirs() error {
	broker := c.anyBroker()
	resp, err := ask[*kmsg.DescribeLogDirsResponse](c, broker, &kmsg.DescribeLogDirsRequest{Version: 4})
	seen := map[string]bool{}
	for _, dir := range resp.Dirs {
		for _, t := range dir.Topics {
			for _, p := range t.Partitions {
				name := fmt.Sprint(t.Topic, "-", p.Partition, " future=", p.IsFuture)
				if seen[name] {
					c.s.failf("P1 inconsistent-offsets: broker %d has %s in two log directories", broker, name)
				}
				seen[name] = true
			}
		}
	}
	return err
}

package main

import (
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/link/follow"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/sim/internal/judge"
	"github.com/gregor-broker/gregor/sim/internal/world"
)

// loseSource ends the source with its clients, and switches with --now. Partitions then end at different moments, so
// the history cannot go on. What is left is judged once. Then new clients work on new topics, under the old names of
// groups and transactional ids.
func (m *migration) loseSource() {
	s := m.s
	m.prepare()
	copied := map[*partition]int64{}
	for _, p := range s.partitions(plain, compacted) {
		copied[p] = p.End()
	}
	m.letClientsWork()
	s.setCalm(false)
	for _, at := range shuffled(m.follower.brokers())[:pick(0, 1, 2)] { // some shadows fall behind the others
		s.separate(at.host, some(m.source.hosts())...)
		world.Sleep(world.UpTo(10 * time.Second))
	}
	s.tracef("FAULT the source is lost")
	s.era, s.working, s.goals, s.alarms = s.era+1, nil, nil, nil
	m.side.readersRest = true
	silently := oneIn(2)
	for _, at := range m.source.machines {
		if silently {
			s.separate(at.host, s.network.Hosts()...)
		}
		at.kill()
	}
	s.cluster, s.migration, s.choresRest = m.follower, nil, false
	s.inspector.era = s.era
	world.Sleep(world.UpTo(30 * time.Second))
	m.switchAmidStrikes(follow.SwitchRequest{Now: true})
	s.eventually(s.healthy)
	world.Sleep(newsTime)

	for p, least := range copied {
		s.within(serviceBound, "F4 switch", func() error { return m.judgeRemains(p, least) })
	}
	s.count("switches with --now and groups by %s", s.Link.Groups)
	s.topics, s.groups, s.shares = nil, nil, nil
	s.settledLevels = s.image().Features()
	s.startClients()
	s.settle()
}

// judgeRemains wants a partition to be a beginning of the source's, in which no transaction is open. No group is beyond its end.
func (m *migration) judgeRemains(p *partition, least int64) error {
	c := m.s.inspector
	end, err := c.listOffset(p, latestOffset)
	if err != nil {
		return err
	}
	if end.Offset < least {
		m.s.failf("P3 lost-write: %v ends at %d after the switch, and had been copied up to %d", p, end.Offset, least)
	}
	// The source may have compacted a record for a later one that never came.
	reading := judge.Reading{Sparse: p.topic.kind == compacted, Now: time.Now()}
	cut := m.s.image().Cut(metadata.PartitionID{Topic: p.topic.id, Partition: p.index})
	at := m.s.machines[m.s.image().TopicByID(p.topic.id).Partitions[p.index].ISR[0]-1]
	for _, name := range at.segments(p.String()) {
		if err := p.Read(&reading, batchesBelow(at.readFile(name), cut)); err != nil {
			return fmt.Errorf("%s of %v: %w", name, at, err)
		}
	}
	fetch := kmsg.NewPtrFetchRequest()
	wanted := kmsg.NewFetchRequestTopicPartition()
	wanted.Partition, wanted.FetchOffset = p.index, end.Offset
	fetch.Version, fetch.ReplicaID, fetch.IsolationLevel = fetchByID, -1, 1
	fetch.Topics = []kmsg.FetchRequestTopic{{TopicID: p.topic.id, Partitions: []kmsg.FetchRequestTopicPartition{wanted}}}
	resp, err := askLeader[*kmsg.FetchResponse](c, p, fetch)
	if err != nil {
		return err
	}
	got := resp.Topics[0].Partitions[0]
	if err := c.expect(resp, got.ErrorCode); err != nil {
		return err
	}
	if got.LastStableOffset < end.Offset {
		m.s.failf("F4 switch: a transaction is still open at offset %d of %v", got.LastStableOffset, p)
	}
	for _, g := range slices.DeleteFunc(slices.Clone(m.s.groups), func(g *group) bool { return g.topic != p.topic }) {
		committed, err := c.fetchOffset(g.name, p)
		if err != nil {
			return fmt.Errorf("%s: %w", g.name, err)
		}
		if committed.Offset > cut {
			m.s.failf("F4 switch: %s stands at offset %d of %v, which was cut at %d", g.name, committed.Offset, p, cut)
		}
	}
	return nil
}

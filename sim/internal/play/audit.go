package main

import (
	"fmt"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/sim/internal/judge"
)

// audit looks at all that a cluster holds, while nobody writes.
func (s *simulation) audit() {
	reader := &consumer{client: s.inspector, positions: map[*partition]int64{}, fetchLimits: fetchLimits{
		Version: fetchByID, Committed: true, MaxBytes: 1 << 20, PartitionBytes: 1 << 20,
	}}
	for _, p := range s.partitions() {
		s.eventually(func() error { return reader.readToEnd(p) })
		p.WasReadWhole()
		if p.topic.kind != expiring { // each replica expires records by its own clock
			s.eventually(func() error { return s.auditReplicas(p) })
		}
		if p.topic.kind == plain || p.topic.kind == transient {
			s.eventually(func() error { return s.auditSearches(p) })
		}
	}
	s.auditReplicaStates()
	for _, g := range s.groups {
		g.auditOffsets()
	}
	for _, m := range s.brokers() {
		s.eventually(func() error { return s.inspector.watchLag(m.id) })
		for _, name := range m.foreign {
			if _, err := m.disk.Files.Stat(name); err != nil {
				s.failf("foreign file: %v took away %s", m, name)
			}
		}
	}
}

func (g *group) auditOffsets() {
	for _, p := range g.topic.partitions {
		g.s.eventually(func() error {
			_, err := g.committedOffset(g.inspector(), p)
			return err
		})
	}
}

// readToEnd reads up to the high watermark, so every transaction has to end.
func (c *consumer) readToEnd(p *partition) error {
	end, err := c.listOffset(p, latestOffset)
	if err != nil {
		return err
	}
	if end.Offset < p.End() {
		return fmt.Errorf("P4 unseen: the latest offset of %v is %d, and it had records up to %d", p, end.Offset, p.End())
	}
	for c.positions[p] < max(end.Offset, p.End()) {
		before := c.positions[p]
		leader, err := c.leader(p)
		if err == nil {
			err = c.fetch(leader.broker, &fetchSession{}, map[*partition]leadership{p: leader})
		}
		if err != nil {
			return err
		}
		if c.positions[p] == before {
			for _, m := range c.cluster().brokers() { // no fault begins before the open transaction has timed out
				_ = c.watchTransactionsAt(m.id, "Ongoing") // the caller comes again
			}
			return fmt.Errorf("P4 unseen: %v can be read to offset %d, ends at %d, and had records up to %d", p, before, end.Offset, p.End())
		}
	}
	return nil
}

// auditReplicas reads the segment files of every replica.
func (c *cluster) auditReplicas(p *partition) error {
	for _, id := range c.image().TopicByID(p.topic.id).Partitions[p.index].ISR {
		m, reading := c.machines[id-1], judge.Reading{Position: p.DeleteBefore, Now: time.Now()}
		if key := c.image().Tier(p.topic.id, p.index); key.IsTiered() {
			reading.Position = max(reading.Position, key.End)
		}
		for _, name := range m.segments(p.String()) {
			if err := p.Read(&reading, batchesBelow(m.readFile(name), p.End())); err != nil {
				return fmt.Errorf("P19 log matching: %s of %v: %w", name, m, err)
			}
		}
		if r := p.Owed(reading.Position, math.MaxInt64); r != nil {
			return fmt.Errorf("P20 lost on disk: %v lacks %v of %v", m, r, p)
		}
	}
	return nil
}

// batchesBelow cuts off the part of a segment that may not be committed.
func batchesBelow(segment []byte, end int64) []byte {
	size := 0
	for batch := range protocol.Batches(segment) {
		if batch.BaseOffset() >= end {
			break
		}
		size += len(batch)
	}
	return segment[:size]
}

// auditSearches asks for offsets by time. Markers have timestamps too, so an answer may be better than the best record.
func (s *simulation) auditSearches(p *partition) error {
	var records []*judge.Record
	for offset := p.DeleteBefore; offset < p.End(); offset++ {
		if r := p.At(offset); r != nil {
			records = append(records, r)
		}
	}
	if len(records) == 0 {
		return nil
	}
	wanted := pick(records...).Timestamp
	first, err := s.inspector.listOffset(p, wanted)
	if err != nil {
		return err
	}
	newest, err := s.inspector.listOffset(p, maxTimestamp)
	if err != nil {
		return err
	}
	for _, r := range records {
		if r.Timestamp >= wanted && (first.Timestamp < wanted || first.Offset > r.Offset) {
			s.failf("hidden: the search for time %d in %v found offset %d, and not %v", wanted, p, first.Offset, r)
		}
		if r.Timestamp > newest.Timestamp {
			s.failf("hidden: the search for the greatest timestamp in %v found offset %d, and not %v", p, newest.Offset, r)
		}
	}
	return nil
}

// watchLag does what monitoring does: it fetches the offsets of all groups that a broker lists.
func (c *client) watchLag(broker int32) error {
	resp, err := ask[*kmsg.ListGroupsResponse](c, broker, &kmsg.ListGroupsRequest{Version: 4})
	if err != nil {
		return err
	}
	for _, g := range resp.Groups {
		if len(c.s.topics) == 0 { // a restore can leave no topic to judge
			break
		}
		if _, err := c.fetchOffset(g.Group, c.s.topics[0].partitions[0]); err != nil {
			return fmt.Errorf("group %s: %w", g.Group, err)
		}
	}
	return c.expect(resp, resp.ErrorCode)
}

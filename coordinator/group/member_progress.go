package group

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/coordinator/group/streams"
)

// memberProgress returns the committed offsets of the partitions that a member owns, or nil if there are none.
func (s *Shard) memberProgress(group, memberID string) *Progress {
	offsets := s.offsets[group]
	if offsets == nil {
		return nil
	}
	var committed map[string]map[int32]int64
	for _, tp := range s.partitionsOwnedBy(group, memberID) {
		if o, found := offsets.committed.get(tp); found {
			byPartition := committed[tp.Topic]
			put(&byPartition, tp.Partition, s.afterGaps(&o, s.topicID(tp.Topic), tp.Partition))
			put(&committed, tp.Topic, byPartition)
		}
	}
	if committed == nil {
		return nil
	}
	return &Progress{Group: group, Protocol: s.groups[group].kind(), Members: 1, Committed: committed}
}

// partitionsOwnedBy is empty for a share group, whose members own no partition.
func (s *Shard) partitionsOwnedBy(group, memberID string) (owned []topicPartition) {
	add := func(topic string, partition int32) {
		owned = append(owned, topicPartition{Topic: topic, Partition: partition})
	}
	switch g := s.groups[group].(type) {
	case *classicGroup:
		a := kmsg.NewConsumerMemberAssignment()
		if m := g.consumers()[memberID]; m == nil || a.ReadFrom(m.assignment) != nil {
			break
		}
		for _, t := range a.Topics {
			for _, p := range t.Partitions {
				add(t.Topic, p)
			}
		}
	case *consumerGroup:
		m, img := g.members[memberID], s.image()
		for p := range partitionsOf(m.assigned, m.revoking) {
			if t := img.TopicByID(p.Topic); t != nil {
				add(t.Name, p.Partition)
			}
		}
	case *streamsGroup:
		for _, t := range s.offsets[group].committed.topics {
			subtopology := g.reads(t.name)
			for _, slot := range t.slots {
				if g.members[memberID].runs(streams.TaskID{Subtopology: subtopology, Partition: slot.partition}) {
					add(t.name, slot.partition)
				}
			}
		}
	}
	return owned
}

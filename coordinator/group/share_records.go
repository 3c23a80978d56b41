package group

import (
	"fmt"
	"maps"
	"slices"

	"github.com/gregor-broker/gregor/coordinator/group/assignor"
	"github.com/gregor-broker/gregor/coordinator/records"
	"github.com/gregor-broker/gregor/coordinator/runtime"
)

// Record types of share groups (KIP-932).
const (
	typeShareMember      = records.TypeShareGroupMemberMetadata
	typeShareGroup       = records.TypeShareGroupMetadata
	typeShareTargetEpoch = records.TypeShareGroupTargetAssignmentMetadata
	typeShareTarget      = records.TypeShareGroupTargetAssignmentMember
	typeShareCurrent     = records.TypeShareGroupCurrentMemberAssignment
	typeSharePartitions  = records.TypeShareGroupStatePartitionMetadata
)

func shareMemberRecord(group string, m *shareMember) runtime.Record {
	return newRecord(&records.ShareGroupMemberMetadataValue{
		RackID: m.rackID, ClientID: m.client.ID, ClientHost: m.client.Host, SubscribedTopicNames: m.topics,
	}, typeShareMember, group, m.id)
}

func shareGroupRecord(group string, epoch int32, hash int64) runtime.Record {
	return newRecord(&records.ShareGroupMetadataValue{Epoch: epoch, MetadataHash: hash}, typeShareGroup, group)
}

func shareTargetEpochRecord(group string, epoch int32, timestamp int64) runtime.Record {
	v := &records.ShareGroupTargetAssignmentMetadataValue{AssignmentEpoch: epoch, AssignmentTimestamp: timestamp}
	return newRecord(v, typeShareTargetEpoch, group)
}

func shareTargetRecord(group, member string, a assignor.Assignment) runtime.Record {
	v := &records.ShareGroupTargetAssignmentMemberValue{TopicPartitions: storedAssignment[records.TopicPartition](a)}
	return newRecord(v, typeShareTarget, group, member)
}

func shareCurrentRecord(group string, m *shareMember) runtime.Record {
	return newRecord(&records.ShareGroupCurrentMemberAssignmentValue{
		MemberEpoch: m.epoch, PreviousMemberEpoch: m.previousEpoch, State: int8(memberStable), // there is no other state
		AssignedPartitions: storedAssignment[records.ShareCurrentTopicPartitions](m.assigned),
	}, typeShareCurrent, group, m.id)
}

func sharePartitionsRecord(group string, p sharePartitions) runtime.Record {
	stored := func(topics map[assignor.TopicID]topicPartitions) (out []records.TopicPartitionsInfo) {
		for _, id := range sortedIDs(topics) {
			out = append(out, records.TopicPartitionsInfo{TopicID: id, TopicName: topics[id].name, Partitions: topics[id].partitions})
		}
		return out
	}
	v := &records.ShareGroupStatePartitionMetadataValue{InitializingTopics: stored(p.making), InitializedTopics: stored(p.made)}
	for _, id := range sortedIDs(p.deleting) {
		v.DeletingTopics = append(v.DeletingTopics, records.ShareStatePartitionTopicInfo{TopicID: id, TopicName: p.deleting[id]})
	}
	return newRecord(v, typeSharePartitions, group)
}

// replayShare applies a record of a share group.
func (s *Shard) replayShare(kind int16, r runtime.Record) error {
	parts := 2
	if kind == typeShareGroup || kind == typeShareTargetEpoch || kind == typeSharePartitions {
		parts = 1
	}
	key, err := parseConsumerKey(r.Key, parts)
	if err != nil {
		return fmt.Errorf("key of a share group's record (type %d): %w", kind, err)
	}
	g := s.share(key[0])
	if g != nil && s.changes.noting {
		s.changes.note(g.before(key))
	}
	if r.Value == nil {
		if g != nil {
			s.replayShareTombstone(g, kind, key)
		}
		return nil
	}
	if g == nil {
		g = newShareGroup(key[0])
		s.groups[key[0]] = g
	}
	if err := g.replay(key, r); err != nil {
		return fmt.Errorf("share group %q, record of type %d: %w", key[0], kind, err)
	}
	return nil
}

func (g *shareGroup) replay(key []string, stored runtime.Record) error {
	r, err := records.Groups.Decode(stored.Key, stored.Value)
	if err != nil {
		return err
	}
	if r.Type != typeShareCurrent {
		g.fullyAssigned = 0
	}
	switch v := r.Value.(type) {
	case *records.ShareGroupMemberMetadataValue:
		m := g.memberOr(key[1])
		m.rackID, m.client, m.topics = v.RackID, Client{v.ClientID, v.ClientHost}, v.SubscribedTopicNames
	case *records.ShareGroupMetadataValue:
		g.epoch, g.hash = v.Epoch, v.MetadataHash
	case *records.ShareGroupTargetAssignmentMetadataValue:
		g.targetEpoch, g.assignedAt = v.AssignmentEpoch, v.AssignmentTimestamp
	case *records.ShareGroupTargetAssignmentMemberValue:
		g.target[key[1]] = loadedAssignment(v.TopicPartitions)
	case *records.ShareGroupCurrentMemberAssignmentValue:
		m := g.memberOr(key[1])
		m.epoch, m.previousEpoch, m.assigned = v.MemberEpoch, v.PreviousMemberEpoch, loadedAssignment(v.AssignedPartitions)
	case *records.ShareGroupStatePartitionMetadataValue:
		g.partitions = loadedSharePartitions(v)
	}
	return nil
}

func loadedSharePartitions(v *records.ShareGroupStatePartitionMetadataValue) sharePartitions {
	loaded := func(topics []records.TopicPartitionsInfo) map[assignor.TopicID]topicPartitions {
		out := make(map[assignor.TopicID]topicPartitions)
		for _, t := range topics {
			slices.Sort(t.Partitions)
			out[t.TopicID] = topicPartitions{t.TopicName, t.Partitions}
		}
		return out
	}
	p := sharePartitions{making: loaded(v.InitializingTopics), made: loaded(v.InitializedTopics), deleting: map[assignor.TopicID]string{}}
	for _, t := range v.DeletingTopics {
		// Earlier releases created states without finishing an interrupted deletion. Those are in use. STORED(0.3)
		if p.nameOf(t.TopicID) == "" {
			p.deleting[t.TopicID] = t.TopicName
		}
	}
	return p
}

func (g *shareGroup) memberOr(id string) *shareMember {
	m := g.members[id]
	if m == nil {
		m = &shareMember{id: id}
		g.members[id] = m
	}
	return m
}

func (s *Shard) replayShareTombstone(g *shareGroup, kind int16, key []string) {
	g.fullyAssigned = 0
	switch kind {
	case typeShareGroup:
		delete(s.groups, g.id)
	case typeShareMember:
		delete(g.members, key[1])
	case typeShareTargetEpoch:
		g.targetEpoch, g.assignedAt = 0, 0
	case typeShareTarget:
		delete(g.target, key[1])
	case typeShareCurrent:
		if m := g.members[key[1]]; m != nil {
			m.epoch, m.previousEpoch, m.assigned = epochLeave, epochLeave, nil
		}
	case typeSharePartitions:
		g.partitions = sharePartitions{}
	}
}

// with returns the partitions of both, by topic.
func with(a, b map[assignor.TopicID]topicPartitions) map[assignor.TopicID]topicPartitions {
	out := maps.Clone(a)
	if out == nil {
		out = make(map[assignor.TopicID]topicPartitions)
	}
	for id, t := range b {
		all := slices.Concat(out[id].partitions, t.partitions)
		slices.Sort(all)
		out[id] = topicPartitions{t.name, slices.Compact(all)}
	}
	return out
}

// without returns the partitions of a that b does not have. Those of b must be sorted.
func without(a, b map[assignor.TopicID]topicPartitions) map[assignor.TopicID]topicPartitions {
	out := make(map[assignor.TopicID]topicPartitions)
	for id, t := range a {
		left := slices.DeleteFunc(slices.Clone(t.partitions), func(p int32) bool {
			_, found := slices.BinarySearch(b[id].partitions, p)
			return found
		})
		if len(left) > 0 {
			out[id] = topicPartitions{t.name, left}
		}
	}
	return out
}

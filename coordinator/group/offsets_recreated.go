package group

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/coordinator/group/assignor"
)

// Before version 10, OffsetCommit names its topics. If a topic is deleted and created again between two heartbeats, a member commits its
// position in the deleted topic when it gives the partition up, and would skip as many records of the new topic. The coordinator treats
// such a commit as if it had arrived just before the deletion: the commit succeeds, and its offset is gone.

// ownerByName returns the member of a group with the consumer protocol that commits by topic names, or nil.
func (s *Shard) ownerByName(req *kmsg.OffsetCommitRequest) *consumerMember {
	g, ok := s.groups[req.Group].(*consumerGroup)
	if !ok || req.Version >= 10 {
		return nil
	}
	return g.members[req.MemberID]
}

// meansDeletedTopic says that a member does not own the partition that it names, but the same partition of a deleted topic. m may be nil.
func (s *Shard) meansDeletedTopic(m *consumerMember, tp topicPartition, leaderEpoch int32) bool {
	if m == nil {
		return false
	}
	if _, owned := m.since[topicIDPartition{Topic: s.topicID(tp.Topic), Partition: tp.Partition}]; owned {
		return false
	}
	if _, current := s.image().Topic(tp.Topic).LeaderOf(tp.Partition); leaderEpoch > 0 && leaderEpoch == current {
		return false // the member already reads the new topic, whose leader epochs are above those of the deleted topic
	}
	if m.regex == "" && !slices.Contains(m.topics, tp.Topic) {
		return false
	}
	for _, owned := range []assignor.Assignment{m.assigned, m.revoking} {
		for id, partitions := range owned {
			if s.image().TopicByID(id) == nil && slices.Contains(partitions, tp.Partition) {
				return true
			}
		}
	}
	return false
}

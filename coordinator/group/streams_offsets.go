package group

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/coordinator/group/streams"
)

func (g *streamsGroup) admitCommit(s *Shard, st *step, c committer) (func(topicIDPartition) error, error) {
	s.hear(st, g.id, c.memberID)
	return g.checkCommit(s, c.memberID, c.generation, c.knowsMemberEpochs)
}

// checkCommit tells whether a commit comes from a member, or from outside while the group is
// empty. A member that is behind its epoch may still commit for the tasks that it was given by
// then and has not lost since: the returned check, if there is one, tells for each partition.
func (g *streamsGroup) checkCommit(s *Shard, memberID string, epoch int32, knowsMemberEpochs bool) (func(topicIDPartition) error, error) {
	if epoch < 0 && len(g.members) == 0 {
		return nil, nil
	}
	m := g.members[memberID]
	switch {
	case m == nil:
		return nil, kerr.UnknownMemberID
	case !knowsMemberEpochs:
		return nil, kerr.UnsupportedVersion
	case epoch > m.epoch:
		return nil, kerr.StaleMemberEpoch
	case epoch == m.epoch:
		return nil, nil
	}
	return func(tp topicIDPartition) error {
		if t := s.image().TopicByID(tp.Topic); t != nil {
			task := streams.TaskID{Subtopology: g.reads(t.Name), Partition: tp.Partition}
			if since, runs := m.since[task]; runs && epoch >= since {
				return nil
			}
		}
		return kerr.StaleMemberEpoch
	}, nil
}

// reads is the sub-topology that reads a topic, "" if there is none.
func (g *streamsGroup) reads(topic string) string {
	if g.topology == nil {
		return ""
	}
	for i := range g.topology.Subtopologies {
		sub := &g.topology.Subtopologies[i]
		if slices.Contains(sub.SourceTopics, topic) ||
			slices.ContainsFunc(sub.RepartitionSources, func(t streams.InternalTopic) bool { return t.Name == topic }) {
			return sub.ID
		}
	}
	return ""
}

// admitTxnCommit lets a producer commit that says nothing about membership.
func (g *streamsGroup) admitTxnCommit(s *Shard, req *kmsg.TxnOffsetCommitRequest) error {
	if req.Generation == -1 && req.MemberID == "" && req.InstanceID == nil {
		return nil
	}
	stale, err := g.checkCommit(s, req.MemberID, req.Generation, true)
	if err != nil || stale == nil {
		return err
	}
	return s.anyStaleInTxn(req.Topics, stale)
}

// admitFetch lets a member read that gives its current epoch, and everybody who gives none.
func (g *streamsGroup) admitFetch(memberID *string, epoch int32) error {
	if memberID == nil && epoch < 0 {
		return nil
	}
	if memberID == nil || g.members[*memberID] == nil {
		return kerr.UnknownMemberID
	}
	if g.members[*memberID].epoch != epoch {
		return kerr.StaleMemberEpoch
	}
	return nil
}

// uses tells whether the application, while it runs, reads a topic.
func (g *streamsGroup) uses(topic string) bool { return len(g.members) > 0 && g.reads(topic) != "" }

func (g *streamsGroup) subscribed() (func(topic string) bool, error) { return g.uses, nil }

// expiry keeps the offsets of topics that the application reads, and all for the retention
// time after it ended.
func (g *streamsGroup) expiry() expiry {
	if len(g.members) == 0 {
		return outlivedSince(g.assignedAt)
	}
	return func(tp topicPartition, o offset, now, retention int64) bool {
		return outlived(tp, o, now, retention) && !g.uses(tp.Topic)
	}
}

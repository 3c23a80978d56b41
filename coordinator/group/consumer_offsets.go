package group

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func (g *consumerGroup) admitCommit(s *Shard, st *step, c committer) (func(topicIDPartition) error, error) {
	s.hear(st, g.id, c.memberID)
	return g.checkCommit(c.memberID, c.generation, c.knowsMemberEpochs)
}

// checkCommit tells whether a commit comes from a member, or from outside while
// the group is empty. A member that is behind its epoch may still commit what
// it was given by then and has not lost since: the returned check, if there is
// one, tells for each partition (KIP-1251).
func (g *consumerGroup) checkCommit(memberID string, epoch int32, knowsMemberEpochs bool) (func(topicIDPartition) error, error) {
	if epoch < 0 && len(g.members) == 0 {
		return nil, nil
	}
	m := g.members[memberID]
	switch {
	case m == nil:
		return nil, kerr.UnknownMemberID
	case m.classic == nil && !knowsMemberEpochs:
		return nil, kerr.UnsupportedVersion
	case epoch > m.epoch:
		return nil, m.staleEpoch()
	case epoch == m.epoch:
		return nil, nil
	}
	return func(tp topicIDPartition) error {
		if since, owned := m.since[tp]; !owned || epoch < since {
			return m.staleEpoch()
		}
		return nil
	}, nil
}

// staleEpoch is what a member is told whose epoch is not the current one, in
// the words of its protocol.
func (m *consumerMember) staleEpoch() error {
	if m.classic != nil {
		return kerr.IllegalGeneration
	}
	return kerr.StaleMemberEpoch
}

// admitFetch lets a member read that gives its current epoch, and everybody who gives none.
func (g *consumerGroup) admitFetch(memberID *string, epoch int32) error {
	if memberID == nil && epoch < 0 {
		return nil
	}
	if memberID == nil || g.members[*memberID] == nil {
		return kerr.UnknownMemberID
	}
	if m := g.members[*memberID]; m.epoch != epoch {
		return m.staleEpoch()
	}
	return nil
}

// admitTxnCommit lets a producer commit that says nothing about membership: KIP-447 came
// later than transactions.
func (g *consumerGroup) admitTxnCommit(s *Shard, req *kmsg.TxnOffsetCommitRequest) error {
	if req.Generation == -1 && req.MemberID == "" && req.InstanceID == nil {
		return nil
	}
	stale, err := g.checkCommit(req.MemberID, req.Generation, true)
	if err != nil || stale == nil {
		return err
	}
	return s.anyStaleInTxn(req.Topics, stale)
}

func (g *consumerGroup) subscribed() (func(topic string) bool, error) {
	topics := g.subscriptions()
	return func(topic string) bool { return topics[topic] }, nil
}

// expiry keeps the offsets of topics that a member subscribes to, and all for the retention
// time after the last member left.
func (g *consumerGroup) expiry() expiry {
	if len(g.members) == 0 {
		return outlivedSince(g.assignedAt)
	}
	var topics map[string]bool // found out only if an offset is old enough
	return func(tp topicPartition, o offset, now, retention int64) bool {
		if !outlived(tp, o, now, retention) {
			return false
		}
		if topics == nil {
			topics = g.subscriptions()
		}
		return !topics[tp.Topic]
	}
}

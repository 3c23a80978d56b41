package group

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// admitCommit checks the committer and, as a commit is a sign of life, keeps its session.
func (g *classicGroup) admitCommit(s *Shard, st *step, c committer) (func(topicIDPartition) error, error) {
	s.hear(st, g.id, c.memberID)
	if err := g.checkCommit(c.memberID, c.instanceID, c.generation, false); err != nil {
		return nil, err
	}
	if m := g.members[c.memberID]; m != nil && (g.state == stateStable || g.state == statePreparing) {
		s.watchSession(st, g, m)
	}
	return nil, nil
}

func (g *classicGroup) admitTxnCommit(_ *Shard, req *kmsg.TxnOffsetCommitRequest) error {
	return g.checkCommit(req.MemberID, req.InstanceID, req.Generation, true)
}

// admitFetch lets everybody read.
func (g *classicGroup) admitFetch(*string, int32) error { return nil }

// checkCommit tells whether a commit may take effect: whether it comes from a
// member of the current generation, or from outside while there are none.
func (g *classicGroup) checkCommit(memberID string, instanceID *string, generation int32, txn bool) error {
	if generation < 0 && g.state == stateEmpty {
		return nil
	}
	if generation >= 0 || memberID != "" || instanceID != nil {
		if _, err := g.check(memberID, instanceID); err != nil {
			return err
		}
		if generation != g.generation {
			return kerr.IllegalGeneration
		}
	} else if !txn {
		return kerr.UnknownMemberID
	}
	if !txn && g.state == stateCompleting {
		return kerr.RebalanceInProgress
	}
	return nil
}

// subscribed knows the topics of consumers only. A group of other clients must be empty
// before its offsets are deleted.
func (g *classicGroup) subscribed() (func(topic string) bool, error) {
	switch {
	case g.state == stateEmpty:
		return func(string) bool { return false }, nil
	case g.protocolType != consumerProtocol:
		return nil, kerr.NonEmptyGroup
	}
	topics := g.subscriptions()
	if topics == nil {
		return func(string) bool { return true }, nil
	}
	return func(topic string) bool { return topics[topic] }, nil
}

// subscriptions are the topics that the members' metadata names, nil if one
// cannot be read or the choice of protocol is not made.
func (g *classicGroup) subscriptions() map[string]bool {
	if !g.hasProtocol {
		return nil
	}
	topics := make(map[string]bool)
	for _, m := range g.members {
		own, readable := subscribedTopics(m.metadata(g.protocol))
		if !readable {
			return nil
		}
		for _, t := range own {
			topics[t] = true
		}
	}
	return topics
}

// subscribedTopics reads a consumer's metadata. All versions begin as version 0 does, which has the topics; what follows is not
// looked at, because there are clients that claim a later version and leave it out.
func subscribedTopics(metadata []byte) (_ []string, readable bool) {
	sub := kmsg.NewConsumerMemberMetadata()
	if len(metadata) < 2 || sub.ReadFrom(append([]byte{0, 0}, metadata[2:]...)) != nil {
		return nil, false
	}
	return sub.Topics, true
}

// expiry keeps offsets as long as the group has members that may want them, and for the
// retention time after that.
func (g *classicGroup) expiry() expiry {
	var topics map[string]bool
	asked := false
	// What members subscribe to is read once, and only if an offset is old enough.
	wanted := func(topic string) bool {
		if !asked {
			topics, asked = g.subscriptions(), true
		}
		return topics == nil || topics[topic]
	}
	return func(tp topicPartition, o offset, now, retention int64) bool {
		switch {
		case o.expireTimestamp >= 0:
			return g.state == stateEmpty && now >= o.expireTimestamp
		case g.isSimple():
			return outlived(tp, o, now, retention)
		case g.state == stateEmpty:
			return now >= max(g.since, o.commitTimestamp)+retention
		case g.protocolType == consumerProtocol && g.state == stateStable:
			return outlived(tp, o, now, retention) && !wanted(tp.Topic)
		}
		return false
	}
}

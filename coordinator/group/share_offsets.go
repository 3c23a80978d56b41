package group

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/coordinator/group/assignor"
	"github.com/gregor-broker/gregor/coordinator/runtime"
	"github.com/gregor-broker/gregor/metadata"
)

// What a share group has done with records is kept by the share coordinator. Administrators ask
// the group's coordinator, which knows the partitions and whether the group has members.

// ShareOffsets responds with the partitions whose state is initialized, by topic, as a
// map[metadata.ID][]int32.
func (s *Shard) ShareOffsets(_ time.Time, t runtime.Ticket, id string) runtime.Result {
	return runtime.Result{Replies: []runtime.Reply{{Ticket: t, Response: s.initializedShares(id)}}}
}

func (s *Shard) initializedShares(id string) (partitions map[metadata.ID][]int32) {
	if g := s.share(id); g != nil {
		for topic, ps := range g.partitions.made {
			put(&partitions, topic, slices.Clone(ps.partitions))
		}
	}
	return partitions
}

// emptyShare finds a share group without members.
func (s *Shard) emptyShare(id string) (*shareGroup, error) {
	g := s.share(id)
	switch {
	case g == nil:
		return nil, s.errNoGroup("share", id)
	case !g.isEmpty():
		return nil, kerr.NonEmptyGroup
	}
	return g, nil
}

// AlterShareOffsets prepares the reset of a group without members, and creates the group if it does
// not exist. It responds with the group's new epoch, an int32.
func (s *Shard) AlterShareOffsets(now time.Time, t runtime.Ticket, id string, states []ShareState) runtime.Result {
	return s.wholly(id, func() runtime.Result {
		st := &step{now: now}
		g, err := s.emptyShare(id)
		if s.groups[id] == nil {
			g, err = newShareGroup(id), nil
			s.groups[id] = g
		}
		if err != nil {
			return runtime.Result{Replies: []runtime.Reply{{Ticket: t, Err: err}}}
		}
		epoch := g.epoch + 1
		s.emit(st, shareGroupRecord(id, epoch, g.hash))
		s.emit(st, shareTargetEpochRecord(id, epoch, 0))
		var topics []metadata.ID
		for _, state := range states {
			topics = append(topics, state.Topic)
		}
		s.beginShareTopics(st, g, s.image(), slices.Compact(topics))
		st.reply(t, epoch)
		return st.Result
	})
}

// DeleteShareState prepares the deletion of the state of the given topics, or of all topics if
// topics is nil. It responds with the state that the share coordinator has to delete, as
// []ShareState; the caller must then call [Shard.ShareStateDeleted]. An interrupted deletion is
// requested again the next time.
func (s *Shard) DeleteShareState(now time.Time, t runtime.Ticket, id string, topics []metadata.ID) runtime.Result {
	return s.wholly(id, func() runtime.Result {
		st := &step{now: now}
		g, err := s.emptyShare(id)
		if err != nil {
			return runtime.Result{Replies: []runtime.Reply{{Ticket: t, Err: err}}}
		}
		has := with(g.partitions.made, g.partitions.making)
		for _, topic := range append(sortedIDs(has), sortedIDs(g.partitions.deleting)...) {
			// A partition that the topic got later may have a state that is not recorded yet.
			if mt := s.image().TopicByID(topic); mt != nil {
				has[topic] = allPartitions(mt)
			}
		}
		next := sharePartitions{making: with(g.partitions.making, nil), made: with(g.partitions.made, nil), deleting: map[assignor.TopicID]string{}}
		for topic, name := range g.partitions.deleting {
			next.deleting[topic] = name
		}
		out := []ShareState{}
		for _, topic := range sortedIDs(has) {
			if topics != nil && !slices.Contains(topics, topic) {
				continue
			}
			delete(next.making, topic)
			delete(next.made, topic)
			next.deleting[topic] = has[topic].name
			for _, p := range has[topic].partitions {
				out = append(out, ShareState{Topic: topic, Partition: p})
			}
		}
		if len(out) > 0 {
			g.round = nil
			s.emit(st, sharePartitionsRecord(id, next))
		}
		st.reply(t, out)
		return st.Result
	})
}

// ShareStateDeleted notes that the share coordinator has nothing of topics any more.
func (s *Shard) ShareStateDeleted(now time.Time, t runtime.Ticket, id string, topics []metadata.ID) runtime.Result {
	st := rejectable(now)
	st.reply(t, true)
	if g := s.share(id); g != nil {
		s.forgetShareTopics(st, g, topics)
	}
	return st.Result
}

// ForgetShareTopics drops what share groups know of topics that were deleted.
func (s *Shard) ForgetShareTopics(now time.Time, t runtime.Ticket, topics []metadata.ID) runtime.Result {
	st := rejectable(now)
	st.Divisible = true
	st.reply(t, true)
	for _, id := range sortedKeys(s.groups) {
		if g := s.share(id); g != nil {
			s.forgetShareTopics(st, g, topics)
		}
	}
	return st.Result
}

// forgetShareTopics drops what a group knows of topics that are gone or were being deleted. Of
// one that exists the state may have been made anew since.
func (s *Shard) forgetShareTopics(st *step, g *shareGroup, topics []metadata.ID) {
	next := sharePartitions{making: with(g.partitions.making, nil), made: with(g.partitions.made, nil), deleting: map[assignor.TopicID]string{}}
	changed := false
	for topic, name := range g.partitions.deleting {
		if slices.Contains(topics, topic) {
			changed = true
		} else {
			next.deleting[topic] = name
		}
	}
	for _, topic := range topics {
		if s.image().TopicByID(topic) != nil {
			continue
		}
		_, making := next.making[topic]
		_, made := next.made[topic]
		changed = changed || making || made
		delete(next.making, topic)
		delete(next.made, topic)
	}
	if changed {
		st.Records = append(st.Records, sharePartitionsRecord(g.id, next))
	}
}

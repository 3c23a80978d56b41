package group

import (
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/coordinator/runtime"
	"github.com/gregor-broker/gregor/metadata"
)

// A consumer without an offset begins where its auto.offset.reset says, by default at the end of the log. The coordinator does not know
// that setting, so it supplies an offset only in partitions that cannot have records from before the group's start:
//
//   - A partition was added after the group had committed in its topic. The offset 0 is stored when the topic grows. If the coordinator
//     misses that, it stores the offset at the next sample, or before the group's next commit replaces the old commit times.
//     Until then, OffsetFetch returns the same offset. After a cutover, Image.AddedAfter counts some more partitions as added.
//   - A sample has found a partition empty while the group read its topic. The end of the log is stored.
//   - A topic was created after one of its subscribers had joined. OffsetFetch returns 0, and nothing is stored.
//
// A group that never commits gets no offset, because it would read the same records after each restart. Neither does a group whose
// consumers assign their own partitions, because it may never want the others. offsets_delay.go has the rule for topics with a delay.

// LogBounds returns the log start offset and the end for consumers that a sample has found in a partition of the topic with t's id.
type LogBounds func(t *metadata.Topic, partition int32) (start, end int64, known bool)

// subscribes says that a group's members, present or past, get their partitions from the group.
func subscribes(g anyGroup) bool {
	c, isClassic := g.(*classicGroup)
	return g != nil && (!isClassic || c.protocolType == consumerProtocol)
}

// reading is what a group that subscribes has committed in one topic.
type reading struct {
	group   string
	img     *metadata.Image
	topic   *metadata.Topic
	offsets *groupOffsets
	// sinceMs is the commit time of the oldest offset.
	sinceMs int64
}

// readingOf finds nothing in a mirror topic, whose offsets are the source's. t may be nil.
func (s *Shard) readingOf(id string, t *metadata.Topic) (_ reading, found bool) {
	r := reading{group: id, img: s.image(), topic: t, offsets: s.offsets[id], sinceMs: math.MaxInt64}
	if t == nil || r.offsets == nil || !subscribes(s.groups[id]) || r.img.IsShadow(t) {
		return r, false
	}
	committed := r.offsets.committed.ofTopic(t.Name)
	for i := range committed.size() {
		if o := committed.at(i); o.isOf(t.ID) {
			r.sinceMs, found = min(r.sinceMs, o.commitTimestamp), true
		}
	}
	return r, found
}

// isAdded says that a partition is younger than the group's oldest offset.
func (r reading) isAdded(partition int32) bool {
	return r.img.AddedAfter(r.topic, partition, r.sinceMs)
}

// lacks is false while a transaction holds an offset, which a later record in the log would overrule.
func (r reading) lacks(partition int32) bool {
	tp := topicPartition{Topic: r.topic.Name, Partition: partition}
	o, has := r.offsets.committed.get(tp)
	return !(has && o.isOf(r.topic.ID)) && !r.offsets.isUnstable(tp)
}

// begin stores an offset that is as old as the group's oldest one, so that it delays no expiry.
func (r reading) begin(st *step, partition int32, at int64) {
	o := offset{offset: at, leaderEpoch: -1, commitTimestamp: r.sinceMs, expireTimestamp: -1, topicID: r.topic.ID}
	st.Records = append(st.Records, offsetRecord(r.group, topicPartition{Topic: r.topic.Name, Partition: partition}, o))
}

// beginAtZero stores the offset 0 in the chosen partitions that lack an offset.
func (r reading) beginAtZero(st *step, isChosen func(partition int32) bool) {
	for p := range int32(len(r.topic.Partitions)) {
		if isChosen(p) && r.lacks(p) {
			r.begin(st, p, 0)
		}
	}
}

// beginAdded must come before all records of a commit, which then replace its offsets.
func (s *Shard) beginAdded(st *step, id, topic string) {
	t, offsets := s.image().Topic(topic), s.offsets[id]
	if t == nil || len(t.Growth) == 0 && t.Link == "" || offsets == nil || offsets.committed.ofTopic(topic).size() == len(t.Partitions) {
		return
	}
	if r, found := s.readingOf(id, t); found {
		r.beginAtZero(st, r.isAdded)
	}
}

// BeginGrown stores offsets for the partitions that some changes have just added. It compares no times, so the clocks of the
// controller and the coordinator need not agree. A group that begins before a shard is told also gets the offsets.
func BeginGrown(grown []metadata.TopicDelta) runtime.Handler[*Shard] {
	return func(s *Shard, now time.Time, ticket runtime.Ticket) runtime.Result {
		st := rejectable(now)
		for _, id := range sortedKeys(s.offsets) {
			for _, t := range grown {
				if r, found := s.readingOf(id, t.New); found && s.topicID(t.New.Name) == t.New.ID {
					r.beginAtZero(st, func(p int32) bool { return int(p) >= len(t.Old.Partitions) })
				}
			}
		}
		return st.begun(ticket)
	}
}

// BeginSampled stores offsets for the empty partitions, and for the added partitions that BeginGrown has missed. The groups must have
// been sampled before the bounds.
func BeginSampled(groups []Progress, bounds LogBounds) runtime.Handler[*Shard] {
	return func(s *Shard, now time.Time, ticket runtime.Ticket) runtime.Result {
		st := rejectable(now)
		for _, g := range groups {
			if s.offsets[g.Group] == nil || s.misplaced(g.Group) {
				continue
			}
			for _, topic := range sortedKeys(g.Incomplete) {
				r, found := s.readingOf(g.Group, s.image().Topic(topic))
				if !found {
					r, found = s.firstReadingWithDelay(g.Group, topic, now)
				}
				if found {
					r.beginSampled(st, bounds, g.Members > 0 && s.reads(g.Group, topic))
				}
			}
		}
		return st.begun(ticket)
	}
}

func (r reading) beginSampled(st *step, bounds LogBounds, isRunning bool) {
	for p := range int32(len(r.topic.Partitions)) {
		if !r.lacks(p) {
			continue
		}
		// An offset below the log start is not stored, because it may just have expired.
		if start, end, known := bounds(r.topic, p); known && (isRunning && start == end || start == 0 && r.isAdded(p)) {
			r.begin(st, p, start)
		}
	}
}

func (s *Shard) reads(id, topic string) bool {
	subscribed, err := s.subscribed(id)
	return err == nil && subscribed(topic)
}

func (st *step) begun(t runtime.Ticket) runtime.Result {
	st.Divisible, st.Overview = true, len(st.Records) == 0
	st.reply(t, nil)
	return st.Result
}

// addFirstOffsets completes a response with the offsets that are not stored.
func (s *Shard) addFirstOffsets(id string, topic *kmsg.OffsetFetchResponseGroupTopic) {
	hasNone := func(p kmsg.OffsetFetchResponseGroupTopicPartition) bool { return p.Offset < 0 && p.ErrorCode == 0 }
	if !slices.ContainsFunc(topic.Partitions, hasNone) {
		return
	}
	beginsAtZero, end := s.beginsAtZero(id, topic.Topic)
	if end == 0 {
		return
	}
	var assigned map[int32]bool
	for i, p := range topic.Partitions {
		if p.Partition >= end && assigned == nil {
			assigned = s.assignedByLeader(id, topic.Topic)
		}
		if hasNone(p) && p.Partition >= 0 && (p.Partition < end && beginsAtZero(p.Partition) || p.Partition >= end && assigned[p.Partition]) {
			topic.Partitions[i].Offset = 0
		}
	}
}

// assignedByLeader returns the partitions that a classic group's members have of a topic. Their leader may have heard of added
// partitions sooner than this broker.
func (s *Shard) assignedByLeader(id, topic string) map[int32]bool {
	assigned := map[int32]bool{}
	if g := s.classic(id); g != nil {
		for _, m := range g.roster() {
			for _, partition := range m.Assigned[topic] {
				assigned[partition] = true
			}
		}
	}
	return assigned
}

// beginsAtZero says in which of a topic's partitions a group without an offset begins at 0. end is the number of
// partitions, or 0 if the group gets no offset in added partitions either.
func (s *Shard) beginsAtZero(id, topic string) (_ func(partition int32) bool, end int32) {
	t := s.image().Topic(topic)
	if t == nil || !s.hasCommitted(id) {
		return nil, 0
	}
	end = int32(len(t.Partitions))
	if t.BeganEmpty && wasAwaited(s.groups[id], t) {
		return func(int32) bool { return true }, end
	}
	if r, found := s.readingOf(id, t); found {
		return r.isAdded, end
	}
	return nil, 0
}

// hasCommitted also holds for a running group whose offsets went with their topic.
func (s *Shard) hasCommitted(id string) bool {
	if offsets := s.offsets[id]; offsets != nil && offsets.committed.count > 0 {
		return true
	}
	if g := s.groups[id]; g != nil {
		for m := range g.watchedMembers() {
			if m.lostOffsets {
				return true
			}
		}
	}
	return false
}

// wasAwaited says that a member subscribes to a topic that is younger than its membership.
func wasAwaited(group anyGroup, t *metadata.Topic) bool {
	switch g := group.(type) {
	case *classicGroup:
		for _, m := range g.consumers() {
			if m.presence.precedes(t) {
				if topics, _ := subscribedTopics(m.metadata(g.protocol)); slices.Contains(topics, t.Name) {
					return true
				}
			}
		}
	case *consumerGroup:
		for _, m := range g.members {
			if m.presence.precedes(t) && slices.Contains(g.subscribedNames(m), t.Name) {
				return true
			}
		}
	case *streamsGroup:
		for _, m := range g.members {
			if m.presence.precedes(t) {
				return g.uses(t.Name)
			}
		}
	}
	return false
}

package group

import (
	"time"

	"github.com/gregor-broker/gregor/coordinator/runtime"
	"github.com/gregor-broker/gregor/metadata"
)

// Adopted is an offset that comes with its topic, from another cluster or from a restore point.
type Adopted struct {
	Group   string
	TopicID metadata.ID
	Copied
}

// AdoptOffsets stores offsets where their groups have none, also for groups with members, and also before the topic is created. The
// offsets get the current time, so that they do not expire before their groups have had the chance to return.
func (s *Shard) AdoptOffsets(now time.Time, t runtime.Ticket, offsets []Adopted) runtime.Result {
	st := rejectable(now)
	st.Divisible = true
	for _, a := range offsets {
		if s.share(a.Group) == nil && !s.hasOffsetFor(a) {
			st.Records = append(st.Records, offsetRecord(a.Group, topicPartition{Topic: a.Topic, Partition: a.Partition}, offset{
				offset: a.Offset, leaderEpoch: a.LeaderEpoch, metadata: a.Metadata, commitTimestamp: now.UnixMilli(), expireTimestamp: -1, topicID: a.TopicID,
			}))
		}
	}
	st.reply(t, nil)
	return st.Result
}

// hasOffsetFor also counts an offset in another topic that has taken the name meanwhile, but none in a deleted topic.
func (s *Shard) hasOffsetFor(a Adopted) bool {
	g, tp := s.offsets[a.Group], topicPartition{Topic: a.Topic, Partition: a.Partition}
	if g == nil {
		return false
	}
	o, committed := g.committed.get(tp)
	present := s.image().Topic(a.Topic)
	return g.isUnstable(tp) || committed && (o.topicID == a.TopicID || present != nil && o.isOf(present.ID))
}

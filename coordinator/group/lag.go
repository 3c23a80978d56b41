package group

import (
	"slices"
	"time"

	"github.com/gregor-broker/gregor/coordinator/runtime"
)

// Progress is how far a group has read.
type Progress struct {
	Group, Protocol string
	Members         int
	// Committed has the offset of each partition, by topic.
	Committed map[string]map[int32]int64
}

// Progress responds with the []Progress of the shard's groups, including groups that have only
// offsets.
func (s *Shard) Progress(_ time.Time, t runtime.Ticket) runtime.Result {
	out := make([]Progress, 0, len(s.groups))
	for id, g := range s.groups {
		out = append(out, Progress{Group: id, Protocol: g.kind(), Members: memberCount(g), Committed: s.committed(id)})
	}
	for id := range s.offsets {
		if s.groups[id] == nil {
			out = append(out, Progress{Group: id, Protocol: "classic", Committed: s.committed(id)})
		}
	}
	out = slices.DeleteFunc(out, func(p Progress) bool { return s.misplaced(p.Group) })
	return runtime.Result{Overview: true, Replies: []runtime.Reply{{Ticket: t, Response: out}}}
}

func (s *Shard) committed(id string) map[string]map[int32]int64 {
	offsets := s.offsets[id]
	if offsets == nil {
		return nil
	}
	out := make(map[string]map[int32]int64)
	for tp, o := range offsets.byPartition {
		if out[tp.Topic] == nil {
			out[tp.Topic] = make(map[int32]int64)
		}
		out[tp.Topic][tp.Partition] = s.afterGaps(o, s.topicID(tp.Topic), tp.Partition).offset
	}
	return out
}

func memberCount(g anyGroup) int {
	if sized, ok := g.(interface{ size() int }); ok {
		return sized.size()
	}
	return 0
}

func (g *classicGroup) size() int  { return len(g.members) }
func (g *consumerGroup) size() int { return len(g.members) }
func (g *shareGroup) size() int    { return len(g.members) }
func (g *streamsGroup) size() int  { return len(g.members) }

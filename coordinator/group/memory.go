package group

import (
	"iter"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/coordinator/group/assignor"
)

// Gate watches the memory that groups take. All shards call it, and it must not block.
type Gate interface {
	// AdmitsGroup decides whether a client may create a group. Groups that come from the log or from a link need no admission.
	AdmitsGroup(id string) bool
	// NoteOffset reports that a group has an offset for one more partition.
	NoteOffset()
}

// errNoMemory is not retriable, because sarama drops a commit silently after COORDINATOR_LOAD_IN_PROGRESS.
var errNoMemory = reject(kerr.PolicyViolation, "The broker has no memory for more groups with such ids. Reuse a group.id, and run gregor doctor.")

// admitGroup comes before a client's request creates a group. A group that exists may always change its protocol.
func (s *Shard) admitGroup(id string) error {
	if s.cfg.Gate == nil || s.groups[id] != nil || s.cfg.Gate.AdmitsGroup(id) {
		return nil
	}
	return errNoMemory
}

// OffsetCounts yields the id of each group with the number of its committed offsets.
func (s *Shard) OffsetCounts() iter.Seq2[string, int] {
	return func(yield func(string, int) bool) {
		for id := range s.groups {
			count := 0
			if offsets := s.offsets[id]; offsets != nil {
				count = offsets.committed.count
			}
			if !yield(id, count) {
				return
			}
		}
	}
}

// put allocates a map at its first entry.
func put[K comparable, V any](m *map[K]V, key K, value V) {
	if *m == nil {
		*m = map[K]V{}
	}
	(*m)[key] = value
}

// shrink frees the maps of a group whose last member has left. The group stays for a week, and a map keeps the size that it once had.
func (g *classicGroup) shrink() {
	g.members, g.order, g.static, g.pendingSync = nil, nil, nil, nil
	if len(g.pending) == 0 {
		g.pending = nil
	}
}

// shrinkIfEmpty is like classicGroup.shrink. It must not run while a request can still be undone, which needs the same maps.
func (g *consumerGroup) shrinkIfEmpty() {
	if len(g.members)+len(g.target)+len(g.owners) == 0 {
		g.members = map[string]*consumerMember{}
		g.target = map[string]assignor.Assignment{}
		g.owners = map[topicIDPartition]string{}
	}
}

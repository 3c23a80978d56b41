package metadata

import (
	"slices"
	"strings"
)

// Applications may move to this cluster one at a time, before the cutover. The link then forwards their batches to the source, and lists
// the consumer groups that this cluster coordinates.

// GroupPlace says which cluster coordinates a consumer group before the cutover.
type GroupPlace string

const (
	// GroupAtSource is the place of every group that the link does not list. The link copies its offsets periodically.
	GroupAtSource GroupPlace = "source"
	// GroupArriving gets its last copy of the source's offsets. Neither clients nor the periodic copy may change the group here.
	GroupArriving GroupPlace = "arriving"
	// GroupMoved is coordinated by this cluster.
	GroupMoved GroupPlace = "moved"
	// GroupReturning has its offsets committed at the source. Neither clients nor the periodic copy may change the group here.
	GroupReturning GroupPlace = "returning"
)

// MovedGroup is a consumer group that has left the source, or is on its way in either direction.
type MovedGroup struct {
	Name  string     `json:"name"`
	Place GroupPlace `json:"place"`
	// SourceOffsetSum is the sum of the group's offsets at the source when the group moved. A higher sum reveals a later commit
	// there, whereas the expiry of these offsets only lowers the sum.
	SourceOffsetSum int64 `json:"sum,omitempty"`
}

// Group returns the link's entry for a consumer group.
func (l *Link) Group(name string) MovedGroup {
	if i, listed := l.findGroup(name); listed {
		return l.MovedGroups[i]
	}
	return MovedGroup{Name: name, Place: GroupAtSource}
}

// SetGroup replaces the entry for a consumer group. Copies of the link keep their list.
func (l *Link) SetGroup(g MovedGroup) {
	i, listed := l.findGroup(g.Name)
	l.MovedGroups = slices.Clone(l.MovedGroups)
	if listed {
		l.MovedGroups = slices.Delete(l.MovedGroups, i, i+1)
	}
	if g.Place != GroupAtSource {
		l.MovedGroups = slices.Insert(l.MovedGroups, i, g)
	}
}

func (l *Link) findGroup(name string) (int, bool) {
	return slices.BinarySearchFunc(l.MovedGroups, name, func(g MovedGroup, name string) int { return strings.Compare(g.Name, name) })
}

// Forwards reports whether forwarding is enabled, and no cutover has begun. l may be nil.
func (l *Link) Forwards() bool { return l != nil && l.Forward && l.State == LinkShadow }

// IsForwardable reports whether a link may write to a topic of the source. Only the source's coordinators and its schema registry
// write to the others.
func IsForwardable(topic string) bool { return !IsInternal(topic) && topic != SchemasTopic }

// MigratesInSteps reports whether applications move over the link one at a time. l may be nil.
func (l *Link) MigratesInSteps() bool {
	return l != nil && l.State != LinkOwn && (l.Forward || len(l.MovedGroups) > 0)
}

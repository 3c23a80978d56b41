package follow

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/gregor-broker/gregor/link/source"
	"github.com/gregor-broker/gregor/metadata"
)

// This file tells whether the topic of a new mirror is new, created again, undeleted or old. Consumers skip nothing of the first two
// (see replication/mirror_replaced.go), and read nothing of the others again.

const (
	// nameMemory is how long the link coordinator remembers the name of a mirror topic that no longer exists.
	nameMemory = 24 * time.Hour
	// timestampSlack allows for producers' clocks, and for a link coordinator that was down.
	timestampSlack = time.Hour
)

// mirroredName is the mirror topic that last had a name.
type mirroredName struct {
	id metadata.ID
	// predecessor is what the source's topic names if it is undeleted from this one.
	predecessor metadata.ID
	seen        time.Time
}

// rememberNames lets the link recognize a topic that is created again, also if the old mirror topic was deleted earlier.
func (d *linkCoordinator) rememberNames() {
	img, now := d.o.Cluster.Image(), time.Now()
	for _, t := range img.Topics() {
		if img.IsShadow(t) {
			d.mirrored[t.Name] = mirroredName{t.ID, t.PredecessorOfUndeleted(), now}
		}
	}
	maps.DeleteFunc(d.mirrored, func(_ string, m mirroredName) bool { return now.Sub(m.seen) > nameMemory })
}

// placeConsumers sets the fields that decide where running consumers begin in a new mirror topic.
func (d *linkCoordinator) placeConsumers(ctx context.Context, link *metadata.Link, view *source.View, want *metadata.SourceTopic) {
	partitions := partitionsOf(view, func(topic string) bool { return topic == want.Name })
	if former, known := d.mirrored[want.Name]; known && former.id != want.ID {
		want.BeganEmpty = true
		want.Replaces = !former.isContinuedBy(view.Topics[want.Name]) && startAtZero(d.source.Ends(ctx, partitions))
	} else if len(link.MovedGroups) > 0 {
		want.BeganEmpty = d.allTopics != nil && d.allTopics[want.ID] == nil || !d.hasOldRecords(ctx, partitions)
	}
}

// isContinuedBy reports whether positions in the mirror topic stay valid in a topic of the source. Without a predecessor they do not:
// consumers that start over read some records again, whereas a position from another topic would skip records.
func (m mirroredName) isContinuedBy(t *source.Topic) bool {
	return t.Predecessor != metadata.ID{} && t.Predecessor == m.predecessor
}

// startAtZero is false if a log starts above 0. A consumer that started over would be out of range again, and skip to the end.
func startAtZero(ends map[metadata.PartitionID]source.End) bool {
	for _, end := range ends {
		if end.Start > 0 {
			return false
		}
	}
	return true
}

// hasOldRecords recognizes a topic that is new only to the link, such as one that ACLs have hidden from it.
func (d *linkCoordinator) hasOldRecords(ctx context.Context, partitions []metadata.PartitionID) bool {
	return slices.ContainsFunc(d.source.FirstTimestamps(ctx, partitions), d.mirroredAt.Add(-timestampSlack).After)
}

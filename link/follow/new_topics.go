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
	// Each partition that gregor has undeleted has at least this log end and this leader epoch. A new partition begins with 0 for both.
	undeleteGap, undeleteEpoch = 1_000_000, 2
	// timestampSlack allows for producers' clocks, and for a link coordinator that was down.
	timestampSlack = time.Hour
)

// mirroredName is the mirror topic that last had a name.
type mirroredName struct {
	id   metadata.ID
	seen time.Time
}

// rememberNames lets the link recognize a topic that is created again, also if the old mirror topic was deleted earlier.
func (d *linkCoordinator) rememberNames() {
	img, now := d.o.Cluster.Image(), time.Now()
	for _, t := range img.Topics() {
		if img.IsShadow(t) {
			d.mirrored[t.Name] = mirroredName{t.ID, now}
		}
	}
	maps.DeleteFunc(d.mirrored, func(_ string, m mirroredName) bool { return now.Sub(m.seen) > nameMemory })
}

// placeConsumers sets the fields that decide where running consumers begin in a new mirror topic.
func (d *linkCoordinator) placeConsumers(ctx context.Context, link *metadata.Link, view *source.View, want *metadata.SourceTopic) {
	partitions := partitionsOfTopic(view, want.Name)
	if former, known := d.mirrored[want.Name]; known && former.id != want.ID {
		want.Replaces, want.BeganEmpty = offsetsBeginAgain(view, d.source.Ends(ctx, partitions)), true
	} else if len(link.MovedGroups) > 0 {
		want.BeganEmpty = d.allTopics != nil && d.allTopics[want.ID] == nil || !d.hasOldRecords(ctx, partitions)
	}
}

func partitionsOfTopic(view *source.View, name string) []metadata.PartitionID {
	return partitionsOf(view, func(topic string) bool { return topic == name })
}

// isUndeleted tells from the ends of a topic's partitions that positions in its predecessor stay valid.
func isUndeleted(view *source.View, ends map[metadata.PartitionID]source.End) bool {
	for id, end := range ends {
		if there, _ := partitionIn(view, id); end.End >= undeleteGap && there.LeaderEpoch >= undeleteEpoch {
			return true
		}
	}
	return false
}

// offsetsBeginAgain is also false if a log starts above 0. A consumer that started over would be out of range again, and skip to the end.
func offsetsBeginAgain(view *source.View, ends map[metadata.PartitionID]source.End) bool {
	for _, end := range ends {
		if end.Start > 0 {
			return false
		}
	}
	return !isUndeleted(view, ends)
}

// hasOldRecords recognizes a topic that is new only to the link, such as one that ACLs have hidden from it.
func (d *linkCoordinator) hasOldRecords(ctx context.Context, partitions []metadata.PartitionID) bool {
	return slices.ContainsFunc(d.source.FirstTimestamps(ctx, partitions), d.mirroredAt.Add(-timestampSlack).After)
}

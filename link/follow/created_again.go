package follow

import (
	"context"
	"maps"
	"time"

	"github.com/gregor-broker/gregor/link/source"
	"github.com/gregor-broker/gregor/metadata"
)

// This file recognizes a topic that the source has created again. replication/mirror_replaced.go makes its consumers start over.

// nameMemory is how long the link coordinator remembers the name of a mirror topic that no longer exists.
const nameMemory = 24 * time.Hour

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

// isCreatedAgain is false for a topic whose logs start above 0, as after an undelete. A consumer that started over would be out of
// range a second time, and skip to the end.
func (d *linkCoordinator) isCreatedAgain(ctx context.Context, view *source.View, t *source.Topic) bool {
	if former, known := d.mirrored[t.Name]; !known || former.id == t.ID {
		return false
	}
	for _, end := range d.source.Ends(ctx, partitionsOf(view, func(topic string) bool { return topic == t.Name })) {
		if end.Start > 0 {
			return false
		}
	}
	return true
}

package follow

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/gregor-broker/gregor/coordinator/logstate"
	"github.com/gregor-broker/gregor/link/source"
	"github.com/gregor-broker/gregor/metadata"
)

// An undelete brings back the offsets of the source's groups. Those of a moved group are here, and would end with the old mirror topic.

// endMirrors ends the mirror topics that the source has deleted, and passes the moved groups' offsets on to the undeleted topics.
func (d *linkCoordinator) endMirrors(ctx context.Context, link *metadata.Link, view *source.View, f *Findings) {
	ended := d.endedTopics(ctx, view, f)
	positions, err := d.movedPositions(ctx, link, d.undeletedTopics(view, ended))
	if err != nil {
		f.obstacle("", "An undeleted topic is not copied until the offsets of the moved groups can be read: %v", err)
		return
	}
	d.warnOfDroppedOffsets(ctx, link, view, ended)
	d.send(ctx, link, ended, f)
	for _, group := range slices.Sorted(maps.Keys(positions)) {
		_, behind := d.o.LocalGroup(ctx, group) // its coordinator must have seen the deletion, or it keeps the old offsets
		if err := errors.Join(behind, d.o.Adopt(ctx, positions[group])); err != nil {
			f.addProblem("", "The moved group %q may have lost its offsets in an undeleted topic, so check them: %v", group, err)
		}
	}
}

// warnOfDroppedOffsets names the moved groups of the topics that another has replaced. A source that does not name an undeleted topic's
// predecessor makes that look the same.
func (d *linkCoordinator) warnOfDroppedOffsets(ctx context.Context, link *metadata.Link, view *source.View, ended []metadata.SourceTopic) {
	for _, t := range ended {
		if !t.Replaced || d.mirrored[t.Name].isContinuedBy(view.Topics[t.Name]) {
			continue
		}
		positions, err := d.movedPositions(ctx, link, map[string]metadata.ID{t.Name: t.ID})
		if len(positions) > 0 || err != nil {
			d.o.Log.Warn().Err(err).Str("topic", t.Name).Strs("groups", slices.Sorted(maps.Keys(positions))).
				Msg("the source has replaced a topic, so each moved group loses its offsets in it; reset them if the topic was undeleted")
		}
	}
}

// undeletedTopics returns the ids of the topics that the source has undeleted under the names of ended mirror topics.
func (d *linkCoordinator) undeletedTopics(view *source.View, ended []metadata.SourceTopic) map[string]metadata.ID {
	undeleted := map[string]metadata.ID{}
	for _, t := range ended {
		if t.Replaced && d.mirrored[t.Name].isContinuedBy(view.Topics[t.Name]) {
			undeleted[t.Name] = view.Topics[t.Name].ID
		}
	}
	return undeleted
}

// movedPositions returns each moved group's offsets in some topics, under the given topic ids. The leader epochs are left out, because
// an offset may lie in the gap of the undelete.
func (d *linkCoordinator) movedPositions(ctx context.Context, link *metadata.Link, ids map[string]metadata.ID) (map[string][]logstate.Position, error) {
	positions := map[string][]logstate.Position{}
	for _, g := range link.MovedGroups {
		if len(ids) == 0 || g.Place != metadata.GroupMoved {
			continue
		}
		here, err := d.o.LocalGroup(ctx, g.Name)
		if err != nil {
			return nil, err
		}
		for _, o := range here.Offsets {
			if id, found := ids[o.Topic]; found {
				positions[g.Name] = append(positions[g.Name], logstate.Position{
					Group: g.Name, Topic: o.Topic, TopicID: id, Partition: o.Partition, Offset: o.Offset, LeaderEpoch: -1, Metadata: o.Metadata,
				})
			}
		}
	}
	return positions, nil
}

package follow

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/gregor-broker/gregor/link/source"
	"github.com/gregor-broker/gregor/metadata"
)

// followOffsets does what the link's mode asks for the source's current offsets. With metadata.GroupsByLog, they arrive as records.
func (d *linkCoordinator) followOffsets(ctx context.Context, link *metadata.Link, synced *source.View) (err error) {
	switch link.Groups {
	case metadata.GroupsByOffsets:
		err = d.copyOffsets(ctx, synced)
	case metadata.GroupsNone:
		_, err = d.readOffsets(ctx)
	}
	return err
}

// copyOffsets commits here what the source's groups have committed there, and deletes the groups that the source has deleted.
// synced is the source's metadata to which the mirror topics were last adapted.
func (d *linkCoordinator) copyOffsets(ctx context.Context, synced *source.View) error {
	there, unknown := d.readOffsets(ctx)
	if err := d.checkNoTopicVanished(ctx, synced); err != nil {
		return err
	}
	groups := make([]GroupOffsets, 0, len(there))
	for _, g := range there {
		if len(g.Offsets) == 0 {
			continue // a group without offsets counts as deleted, whether or not the source still lists the group
		}
		groups = append(groups, GroupOffsets{Group: g.Group, Share: g.Share, Offsets: offsetsOf(g)})
	}
	var deleted []GroupOffsets
	if unknown == nil {
		deleted, unknown = d.deletedGroups(ctx, groups) // first: coordinators that are made just now could not answer
	}
	var unconfirmed []metadata.PartitionID
	if len(groups)+len(deleted) > 0 {
		unconfirmed = d.unconfirmedMirrors(ctx)
	}
	if err := d.o.Coordinators.CopyOffsets(ctx, slices.Concat(groups, deleted), unconfirmed); err != nil {
		return fmt.Errorf("The offsets of groups cannot be stored: %w", err)
	}
	return cmp.Or(unknown, d.checkReservedNames(groups), checkAllCopied(d.o.Cluster.Image(), unconfirmed))
}

// readOffsets returns the offsets that the source tells, and remembers them for the status and for a failover.
func (d *linkCoordinator) readOffsets(ctx context.Context) ([]source.GroupOffsets, error) {
	there, unread := d.source.Offsets(ctx)
	if unread == nil || len(there) > len(d.sourceGroups) {
		d.sourceGroups = there
	}
	if unread != nil {
		return there, fmt.Errorf("The source does not tell the offsets of all groups: %w", unread)
	}
	return there, nil
}

func offsetsOf(g source.GroupOffsets) []Offset {
	offsets := make([]Offset, len(g.Offsets))
	for i, o := range g.Offsets {
		offsets[i] = Offset(o)
	}
	return offsets
}

// checkNoTopicVanished fails if the source may have deleted a topic, and so its offsets, just before it listed the offsets.
// The mirror topic keeps its offsets only after it is marked as gone.
func (d *linkCoordinator) checkNoTopicVanished(ctx context.Context, synced *source.View) error {
	now, err := d.source.Refresh(ctx)
	if err != nil {
		return fmt.Errorf("The source does not respond: %w", err)
	}
	img := d.o.Cluster.Image()
	for id, t := range synced.ByID {
		if now.ByID[id] == nil && img.IsShadow(img.TopicByID(id)) {
			return fmt.Errorf("The offsets of groups are not up to date yet, because the topic %s has just vanished at the source.", t.Name)
		}
	}
	return nil
}

// checkReservedNames fails if a group of the source has offsets that cannot be copied because of its name.
func (d *linkCoordinator) checkReservedNames(groups []GroupOffsets) error {
	var reserved []string
	for _, g := range groups {
		if strings.HasPrefix(g.Group, metadata.TrialPrefix) && slices.ContainsFunc(g.Offsets, func(o Offset) bool { return d.follows(o.Topic) }) {
			reserved = append(reserved, g.Group)
		}
	}
	if len(reserved) == 0 {
		return nil
	}
	return fmt.Errorf("The offsets of the source's groups %s are not copied, because names that begin with %q are reserved for trials here. Delete these groups at the source.",
		some(reserved), metadata.TrialPrefix)
}

// deletedGroups looks at the copied groups for which the source lists no offsets. Each is deleted, hidden or unknown.
// Only deleted groups are returned. The others are an error, because their members would continue from old offsets.
func (d *linkCoordinator) deletedGroups(ctx context.Context, listed []GroupOffsets) (deleted []GroupOffsets, _ error) {
	here, err := d.o.Coordinators.Own(ctx)
	if err != nil {
		return nil, fmt.Errorf("The groups here cannot be listed: %w", err)
	}
	accounted := make(map[string]bool, len(listed))
	for _, g := range listed {
		accounted[g.Group] = true
	}
	if _, link := d.link(); link != nil {
		for _, g := range link.MovedGroups {
			accounted[g.Name] = true
		}
	}
	unlisted := slices.DeleteFunc(here.Groups, func(name string) bool { return accounted[name] })
	if len(unlisted) == 0 {
		return nil, nil
	}
	gone, err := d.source.GroupsWithoutOffsets(ctx, unlisted)
	if err != nil {
		return nil, fmt.Errorf("The source does not say whether it has deleted the groups %s: %w", some(unlisted), err)
	}
	for _, name := range gone {
		deleted, accounted[name] = append(deleted, GroupOffsets{Group: name, Deleted: true}), true
	}
	if unlisted = slices.DeleteFunc(unlisted, func(name string) bool { return accounted[name] }); len(unlisted) == 0 {
		return deleted, nil
	}
	if hidden, err := d.source.HiddenGroups(ctx, unlisted); err == nil && len(hidden) > 0 {
		return deleted, fmt.Errorf("Copied offsets may be out of date: the link has lost DESCRIBE on the groups %s.", some(hidden))
	}
	return deleted, fmt.Errorf("Copied offsets may be out of date: the source neither lists the groups %s nor confirms that they are deleted.", some(unlisted))
}

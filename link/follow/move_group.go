package follow

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/link/source"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/storage"
)

// A group moves in three steps, in either direction: the link freezes the group here, its offsets are read and copied, and the link
// names its new place. The cluster that the group leaves is not changed. So an interrupted move can be repeated, or reversed by the
// opposite move.

const (
	// moveTimeout bounds a move, which continues if its command is interrupted.
	moveTimeout = time.Minute
	// maxGroupNameBytes is the longest string in the records of __consumer_offsets.
	maxGroupNameBytes = 1<<15 - 1
)

// groupMove is one MoveGroupRequest.
type groupMove struct {
	*Service
	link   *metadata.Link
	group  string
	source *source.Source
}

// movePlan is what a move reads from the cluster that the group leaves.
type movePlan struct {
	offsets  []Offset
	warnings []string
	// sourceOffsetSum is as in metadata.MovedGroup.
	sourceOffsetSum int64
}

// direction is one of the two ways in which a group moves.
type direction struct {
	from, frozen, to metadata.GroupPlace
	plan             func(context.Context) (*movePlan, error)
	write            func(context.Context, []Offset) error
}

// MoveGroup moves a consumer group without members to this cluster, or back to the source.
func (s *Service) MoveGroup(ctx context.Context, name string, r MoveGroupRequest) (*GroupMove, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), moveTimeout)
	defer cancel()
	_, link, err := s.named(ctx, name)
	if err != nil {
		return nil, err
	}
	if err := s.checkMovable(link, r); err != nil {
		return nil, err
	}
	access := *link
	if r.Properties != nil {
		access.Properties = r.Properties
	}
	from, err := s.connect(&access)
	if err != nil {
		return nil, reject(kerr.InvalidRequest, "The source's settings are not usable: %v", err)
	}
	defer from.Close()
	m := &groupMove{Service: s, link: link, group: r.Group, source: from}
	way := direction{metadata.GroupAtSource, metadata.GroupArriving, metadata.GroupMoved, m.planArrival, m.commitHere}
	if r.Back {
		way = direction{metadata.GroupMoved, metadata.GroupReturning, metadata.GroupAtSource, m.planReturn, m.commitAtSource}
	}
	if place := link.Group(r.Group).Place; place != way.from && place != way.frozen {
		return m.stay(ctx, way.to, r.DryRun)
	}
	// A group that cannot move must not be frozen, not even for a moment.
	plan, err := way.plan(ctx)
	if err == nil {
		err = m.checkNoneStopped(ctx, plan.offsets)
	}
	if err == nil && !r.DryRun {
		plan, err = m.run(ctx, way)
	}
	if err != nil {
		return nil, err
	}
	return plan.result(), nil
}

func (s *Service) checkMovable(link *metadata.Link, r MoveGroupRequest) error {
	if err := checkBeforeCutover(link); err != nil {
		return err
	}
	switch {
	case r.Group == "" || len(r.Group) > maxGroupNameBytes:
		return reject(kerr.InvalidRequest, "The name of a group has 1 to %d bytes.", maxGroupNameBytes)
	case link.Groups != metadata.GroupsByOffsets || s.o.LocalGroup == nil:
		return reject(kerr.PolicyViolation, "Single groups can move only over a link with --groups offsets, and this link has --groups %s. "+
			"To change that, remove the link and add it again, which copies all records again.", link.Groups)
	case strings.HasPrefix(r.Group, metadata.TrialPrefix):
		return reject(kerr.InvalidRequest, "Groups whose name begins with %q always belong to this cluster.", metadata.TrialPrefix)
	}
	return nil
}

func (m *groupMove) run(ctx context.Context, way direction) (*movePlan, error) {
	if err := m.setPlace(ctx, way.frozen, nil, way.from); err != nil {
		return nil, err
	}
	plan, err := way.plan(ctx)
	if err == nil {
		err = way.write(ctx, plan.offsets)
	}
	if err != nil {
		return nil, errors.Join(err, m.setPlace(ctx, way.from, nil, way.frozen))
	}
	if err := m.setPlace(ctx, way.to, &plan.sourceOffsetSum, way.frozen); err != nil {
		return nil, err
	}
	m.o.Log.Info().Str("link", m.link.Name).Str("group", m.group).Str("place", string(way.to)).Int("offsets", len(plan.offsets)).Msg("moved a consumer group")
	return plan, nil
}

// stay is the move of a group whose current offsets are at the destination already. It reverses an interrupted move, and accepts
// the commits that a moved group has made at the source.
func (m *groupMove) stay(ctx context.Context, place metadata.GroupPlace, dryRun bool) (*GroupMove, error) {
	result := &GroupMove{AlreadyThere: true, Offsets: []MovedOffset{}}
	entry := m.link.Group(m.group)
	sum := entry.SourceOffsetSum
	if place == metadata.GroupMoved {
		there, err := m.groupAtSource(ctx)
		switch {
		case err != nil:
			result.Warnings = append(result.Warnings, err.Error())
		case there.HasMembers:
			return nil, m.hasMembers("at the source")
		case offsetSum(there) > sum:
			sum = offsetSum(there)
			result.Warnings = append(result.Warnings, "The group has committed at the source since it moved. These commits are ignored, and no longer reported.")
		}
	}
	if dryRun {
		return result, nil
	}
	return result, m.setPlace(ctx, place, &sum, entry.Place)
}

// setPlace fails if another command has taken the group from the expected place. A nil sum keeps the stored sum.
func (m *groupMove) setPlace(ctx context.Context, place metadata.GroupPlace, sum *int64, expected metadata.GroupPlace) error {
	_, err := m.amend(ctx, m.link.ID, nil, func(_ *metadata.Image, l *metadata.Link) error {
		entry := l.Group(m.group)
		if entry.Place != expected && entry.Place != place {
			return reject(kerr.PolicyViolation, "Another command has moved the group meanwhile. Check `gregor follow status`.")
		}
		if entry.Place = place; sum != nil {
			entry.SourceOffsetSum = *sum
		}
		l.SetGroup(entry)
		return checkBeforeCutover(l)
	})
	return err
}

func (m *groupMove) groupAtSource(ctx context.Context) (source.GroupOffsets, error) {
	there, err := m.source.Group(ctx, m.group)
	switch {
	case lacksRight(err):
		return there, reject(kerr.PolicyViolation, "The user at the source lacks DESCRIBE on the group %q.", m.group)
	case err != nil:
		return there, reject(kerr.PolicyViolation, "The source does not describe the group %q: %v", m.group, err)
	}
	return there, nil
}

func (m *groupMove) hasMembers(where string) error {
	return reject(kerr.PolicyViolation, "The group %q has members %s. Stop its consumers there first. "+
		"A static member, or a consumer that was killed, stays in the group until its session timeout.", m.group, where)
}

func (m *groupMove) planArrival(ctx context.Context) (*movePlan, error) {
	there, err := m.groupAtSource(ctx)
	switch {
	case err != nil:
		return nil, err
	case there.Share:
		return nil, reject(kerr.PolicyViolation, "%q is a share group. Share groups move with the cutover.", m.group)
	case there.HasMembers:
		return nil, m.hasMembers("at the source")
	}
	plan := &movePlan{sourceOffsetSum: offsetSum(there)}
	others := plan.takeMirrored(m.o.Cluster.Image(), offsetsOf(there))
	follows, _ := m.link.Matcher() // it was checked before the link was stored
	if i := slices.IndexFunc(others, follows); i >= 0 {
		return nil, reject(kerr.PolicyViolation, "The group has offsets in partitions of %s that the link has not mirrored yet. Check `gregor follow status`.", others[i])
	}
	if len(others) > 0 {
		plan.warn("The link does not copy %s, so the group cannot read these topics here.", some(others))
	}
	if len(there.Offsets) == 0 {
		plan.warn("The source has no offsets for the group %q, so its consumers start where auto.offset.reset says. Check the name, unless the group is new.", m.group)
	}
	if m.link.Paused {
		plan.warn("The link is paused, so the group gets no new records here.")
	}
	return plan, nil
}

func (m *groupMove) planReturn(ctx context.Context) (*movePlan, error) {
	here, err := m.o.LocalGroup(ctx, m.group)
	switch {
	case err != nil:
		return nil, fmt.Errorf("the group's coordinator does not respond: %w", err)
	case here.Share:
		return nil, reject(kerr.PolicyViolation, "%q is a share group here, whose state cannot move. Delete the group here first.", m.group)
	case here.HasMembers:
		return nil, m.hasMembers("in this cluster")
	}
	there, err := m.groupAtSource(ctx)
	if err != nil {
		return nil, err
	}
	if there.HasMembers {
		return nil, m.hasMembers("at the source")
	}
	plan := &movePlan{}
	if others := plan.takeMirrored(m.o.Cluster.Image(), here.Offsets); len(others) > 0 {
		plan.warn("The source does not have %s, so the group's offsets in these topics stay here.", some(others))
	}
	// The sum may also have fallen, if the old offsets had expired before the group returned.
	if offsetSum(there) != m.link.Group(m.group).SourceOffsetSum && plan.keepHigher(offsetsOf(there)) {
		plan.warn("The group has read further at the source since it moved, so each partition keeps the higher of its two offsets.")
	}
	return plan, nil
}

func (m *groupMove) commitHere(ctx context.Context, offsets []Offset) error {
	if err := m.o.Coordinators.CopyOffsets(ctx, []GroupOffsets{{Group: m.group, Offsets: offsets, Arriving: true}}, nil); err != nil {
		return fmt.Errorf("the group stays at the source, because its offsets cannot be stored here: %w", err)
	}
	return nil
}

func (m *groupMove) commitAtSource(ctx context.Context, offsets []Offset) error {
	if len(offsets) == 0 {
		return nil
	}
	commits := make([]source.Offset, len(offsets))
	for i, o := range offsets {
		commits[i] = source.Offset(o)
		// A consumer may have committed this cluster's leader epoch. It would then ignore the source's metadata, whose epochs are lower.
		commits[i].LeaderEpoch = -1
	}
	switch err := m.source.Commit(ctx, m.group, commits); {
	case lacksRight(err):
		return reject(kerr.PolicyViolation, "The group stays here, because committing its offsets at the source needs READ on the group and on its topics. "+
			"Pass the client properties of such a user with --source-config.")
	case err != nil:
		return reject(kerr.PolicyViolation, "The group stays here, because the source has not stored its offsets: %v", err)
	}
	return nil
}

// takeMirrored adds the offsets in partitions that both clusters have, and returns the topics of the other offsets.
func (p *movePlan) takeMirrored(img *metadata.Image, offsets []Offset) (others []string) {
	skipped := map[string]bool{}
	for _, o := range offsets {
		if t := img.Topic(o.Topic); img.IsShadow(t) && !t.Gone && img.HasPartition(o.Topic, o.Partition) {
			p.offsets = append(p.offsets, o)
		} else {
			skipped[o.Topic] = true
		}
	}
	return slices.Sorted(maps.Keys(skipped))
}

// keepHigher replaces the offsets that are lower than those of the destination, and reports whether there were any.
func (p *movePlan) keepHigher(atDestination []Offset) (replaced bool) {
	byPartition := make(map[storage.TopicPartition]Offset, len(atDestination))
	for _, o := range atDestination {
		byPartition[storage.TopicPartition{Topic: o.Topic, Partition: o.Partition}] = o
	}
	for i, o := range p.offsets {
		if there, found := byPartition[storage.TopicPartition{Topic: o.Topic, Partition: o.Partition}]; found && there.Offset > o.Offset {
			p.offsets[i], replaced = there, true
		}
	}
	return replaced
}

func (p *movePlan) warn(format string, args ...any) {
	p.warnings = append(p.warnings, fmt.Sprintf(format, args...))
}

func (p *movePlan) result() *GroupMove {
	result := &GroupMove{Offsets: []MovedOffset{}, Warnings: p.warnings}
	for _, o := range p.offsets {
		result.Offsets = append(result.Offsets, MovedOffset{o.Topic, o.Partition, o.Offset})
	}
	slices.SortFunc(result.Offsets, func(a, b MovedOffset) int {
		return cmp.Or(strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return result
}

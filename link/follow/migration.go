package follow

import (
	"cmp"
	"slices"
	"strings"

	"github.com/gregor-broker/gregor/link/source"
	"github.com/gregor-broker/gregor/metadata"
)

// This file has the part of the status that says which applications have moved.

func offsetSum(g source.GroupOffsets) (sum int64) {
	for _, o := range g.Offsets {
		sum += o.Offset
	}
	return sum
}

const chooseOffsets = "Records may be processed twice. Stop its consumers there. Then run `gregor follow move-group` with --back to keep " +
	"its progress at the source, or without --back to ignore that progress."

// reportGroups lists the groups that are still at the source. A moved group that is in use there stops the cutover, which would
// discard its commits.
func (f *Findings) reportGroups(link *metadata.Link, atSource []source.GroupOffsets) {
	if !link.MigratesInSteps() {
		return
	}
	for _, g := range atSource {
		entry := link.Group(g.Group)
		switch moved := entry.Place == metadata.GroupMoved; {
		case moved && g.HasMembers:
			f.obstacle("", "The moved group %q has members at the source. %s", g.Group, chooseOffsets)
		case moved && offsetSum(g) > entry.SourceOffsetSum:
			f.obstacle("", "The moved group %q has committed at the source. %s", g.Group, chooseOffsets)
		case moved:
		case g.HasMembers:
			f.ActiveGroups = append(f.ActiveGroups, g.Group)
		case len(g.Offsets) > 0:
			f.IdleGroups = append(f.IdleGroups, g.Group)
		}
	}
}

// unfinishedMoves stop a cutover, because the link does not keep the offsets of these groups up to date.
func unfinishedMoves(link *metadata.Link) []Trouble {
	var f Findings
	for _, g := range link.MovedGroups {
		switch {
		case link.State == metadata.LinkOwn:
		case g.Place == metadata.GroupArriving:
			f.obstacle("", "The group %q has not finished moving here. Repeat `gregor follow move-group`, or undo it with --back.", g.Name)
		case g.Place == metadata.GroupReturning:
			f.obstacle("", "The group %q has not finished moving back. Repeat `gregor follow move-group --back`, or undo it without --back.", g.Name)
		}
	}
	return f.Obstacles
}

func migrationOf(img *metadata.Image, r *reports) *Migration {
	link := img.Link()
	if !link.MigratesInSteps() {
		return nil
	}
	// The findings may be older than the last move.
	stillAtSource := func(groups []string) []string {
		return slices.DeleteFunc(append([]string{}, groups...), func(name string) bool { return link.Group(name).Place == metadata.GroupMoved })
	}
	m := &Migration{
		Forward: link.Forward, AcceptedRisks: link.AcceptedRisks, TopicsWrittenAtSource: []string{}, MovedGroups: []string{}, TopicsOnlyHere: []string{},
		ActiveGroupsAtSource: stillAtSource(r.findings.ActiveGroups), IdleGroupsAtSource: stillAtSource(r.findings.IdleGroups),
		ForwardedProducers: append([]ForwardedProducer{}, r.forwarding.Producers...),
	}
	slices.SortFunc(m.ForwardedProducers, func(a, b ForwardedProducer) int {
		return cmp.Or(strings.Compare(a.Principal, b.Principal), strings.Compare(a.ClientID, b.ClientID), strings.Compare(a.Topic, b.Topic))
	})
	m.ForwardedProducers = slices.Compact(m.ForwardedProducers)
	for _, g := range link.MovedGroups {
		if g.Place == metadata.GroupMoved {
			m.MovedGroups = append(m.MovedGroups, g.Name)
		}
	}
	for t, id := range eachMirror(img) {
		if s, reported := r.mirrors[id]; reported && activityOf(s) == activityWritten {
			m.TopicsWrittenAtSource = append(m.TopicsWrittenAtSource, t.Name)
		}
	}
	for _, t := range img.Topics() {
		if !img.IsShadow(t) && metadata.IsForwardable(t.Name) {
			m.TopicsOnlyHere = append(m.TopicsOnlyHere, t.Name)
		}
	}
	slices.Sort(m.TopicsWrittenAtSource)
	m.TopicsWrittenAtSource = slices.Compact(m.TopicsWrittenAtSource)
	return m
}

// add merges the report of another broker.
func (r *forwardingReport) add(other forwardingReport) {
	r.Busy = r.Busy || other.Busy
	r.Producers = append(r.Producers, other.Producers...)
	for _, t := range other.Troubles {
		if len(r.Troubles) < maxProblems && !slices.Contains(r.Troubles, t) {
			r.Troubles = append(r.Troubles, t)
		}
	}
}

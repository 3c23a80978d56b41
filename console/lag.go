package console

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/gregor-broker/gregor/admin/grouplag"
	"github.com/gregor-broker/gregor/admin/requests"
	"github.com/gregor-broker/gregor/broker/lag"
	"github.com/gregor-broker/gregor/internal/overlap"
)

// waiting is how long the first unread record has waited.
type waiting struct {
	age   time.Duration
	known bool
	// atMost says that the record is the first one of a partition without an offset.
	atMost bool
}

// IsBound says that the group may be less far behind.
func (w waiting) IsBound() bool { return w.atMost && w.known && w.age > 0 }

func (w waiting) String() string {
	switch {
	case !w.known:
		return "–"
	case w.age == 0:
		return "0 s"
	}
	return ago(w.age)
}

// groupLine is one partition that a group reads.
type groupLine struct {
	partition
	place
	Span   span
	Lag    grouplag.Lag
	Behind waiting
	// Known and HasLag say whether Span and Lag mean anything.
	Known, HasLag bool
	// Reader is the member that has the partition, nil if none has.
	Reader *member
}

// Committed says whether Offset means anything.
func (l *groupLine) Committed() bool { return l.Offset != grouplag.NoOffset }

func (l *groupLine) firstUnread() lag.Position {
	offset := max(l.Offset, l.Span.Start)
	if l.ShareLag >= 0 && l.Known { // a share group's start offset can stay behind its finished records
		offset = l.Span.Due() - l.Lag.Records
	}
	return lag.Position{Topic: l.Topic, Partition: l.ID, Offset: offset}
}

// linesOf has a line for each partition that a group has an offset for, is assigned, or subscribes to, as gregor group lag has.
func (v *visit) linesOf(d *requests.Group, committed map[partition]place) []*groupLine {
	lines := map[partition]*groupLine{}
	line := func(p partition) *groupLine {
		if lines[p] == nil {
			lines[p] = &groupLine{partition: p, place: place{grouplag.NoOffset, -1}}
		}
		return lines[p]
	}
	var withOffsets []string
	for p, at := range committed {
		line(p).place, withOffsets = at, append(withOffsets, p.Topic)
	}
	for _, m := range d.Members {
		reader := &member{m}
		for _, p := range m.Assigned {
			if v.img.HasPartition(p.Topic, p.Partition) && (v.sees == nil || v.sees(p.Topic)) {
				line(partition{p.Topic, p.Partition}).Reader = reader
			}
		}
	}
	for _, name := range d.WholeTopics(withOffsets) {
		if t, err := v.topic(name); err == nil {
			for _, p := range partitionsOf(t) {
				line(p)
			}
		}
	}
	return slices.SortedFunc(maps.Values(lines), func(a, b *groupLine) int { return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.ID, b.ID)) })
}

// addLags completes the rows of a list with their members and their lag in one topic, or with an empty name in all topics.
func (v *visit) addLags(rows []groupRow, committed map[string]map[partition]place, topic string) {
	const atOnce = 16
	descriptions := make([]*requests.Group, len(rows))
	overlap.Limited(atOnce, rows, func(i int, g groupRow) {
		descriptions[i] = &requests.Group{}
		if !g.Active() {
			descriptions[i].Subscribes = g.Kind == "streams" || g.Kind == "share" || g.Protocol == "consumer"
			return
		}
		if d, err := v.describeAs(g.Kind, &g); err == nil { // the request for the offsets has reported a coordinator that fails
			descriptions[i] = d
		}
	})
	for i, d := range descriptions {
		rows[i].MemberCount = len(d.Members)
		rows[i].lines = slices.DeleteFunc(v.linesOf(d, committed[rows[i].Name]), func(l *groupLine) bool { return topic != "" && l.Topic != topic })
	}
	v.countUnread(rows)
}

// countUnread completes groups and their lines with the lag in records.
func (v *visit) countUnread(rows []groupRow) {
	all := map[partition]bool{}
	for _, g := range rows {
		for _, l := range g.lines {
			all[l.partition] = true
		}
	}
	spans := v.spans(slices.Collect(maps.Keys(all)))
	for i := range rows {
		g := &rows[i]
		for _, l := range g.lines {
			l.Span, l.Known = spans[l.partition]
			l.Lag, l.HasLag = grouplag.Of(l.Offset, l.Span.Start, l.Span.Due()), l.Known
			if l.ShareLag >= 0 {
				l.Lag = l.Lag.OfShareGroup(l.ShareLag, l.Span.Waiting)
			}
			g.Lag.Add(l.Lag)
			g.HasLag = g.HasLag || l.HasLag
		}
	}
}

// timeUnread adds the lag in time after countUnread. The lines have only topics that the viewer may describe.
func (v *visit) timeUnread(rows []groupRow) {
	var positions []lag.Position
	for _, g := range rows {
		for _, l := range g.lines {
			positions = append(positions, l.firstUnread())
		}
	}
	ctx, cancel := context.WithTimeout(v.Context(), graphTimeout)
	defer cancel()
	found := v.cluster().Unread(ctx, positions)
	for i, g := range rows {
		longest, allKnown := waiting{}, len(g.lines) > 0
		for _, l := range g.lines {
			if unread, ok := found[l.firstUnread()]; ok {
				age, known := unread.Age(v.site.o.Now())
				l.Behind = waiting{age, known, !l.Committed()}
			}
			if l.Behind.age > longest.age {
				longest = l.Behind
			}
			allKnown = allKnown && l.Behind.known
		}
		longest.known = allKnown
		rows[i].Behind = longest
	}
}

package console

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gregor-broker/gregor/admin/offsetreset"
	"github.com/gregor-broker/gregor/admin/requests"
	"github.com/gregor-broker/gregor/internal/delayed"
	"github.com/gregor-broker/gregor/internal/text"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
)

// resetForm says where a group is to read on.
type resetForm struct {
	ID    string
	Topic string
	// PartitionList is a list such as "0, 3-5", or empty for all partitions.
	PartitionList string
	// To is start, end, time, offset or shift; Value is the time, the offset or by how many.
	To, Value string
	// Zone is that of a time in Value.
	Zone string
}

// resetLine is one partition before and after.
type resetLine = offsetreset.Change

type resetTargets = map[protocol.TopicPartition]offsetreset.Target

type resetBody struct {
	resetForm
	groupRow
	Topics []string
	Lines  []resetLine
	// Shown says that lines were asked for, Members that the group has some.
	Shown   bool
	Members int
}

// Distance is the number of records by which the group's offset moves forward or back.
func (*resetBody) Distance(l resetLine) int64 { return l.New - l.Old }

// previewFormat has the topic, the partition, the old offset and the new offset.
const previewFormat = "%s %d %d %d"

// Preview is the plan as the form sends it back.
func (b *resetBody) Preview() string { return preview(b.Lines) }

func preview(lines []resetLine) string {
	items := make([]string, len(lines))
	for i, l := range lines {
		items[i] = fmt.Sprintf(previewFormat, l.Partition.Topic, l.Partition.Partition, l.Old, l.New)
	}
	return strings.Join(items, ",")
}

func (v *visit) resetForm() resetForm {
	return resetForm{
		ID: v.FormValue("id"), Topic: v.trimmed("topic"), PartitionList: v.trimmed("partitions"),
		To: v.FormValue("to"), Value: v.trimmed("value"), Zone: v.FormValue("zone"),
	}
}

// group finds a group by its name.
func (v *visit) group(name string) (groupRow, *requests.Group, error) {
	row := groupRow{Name: name, Coordinator: v.coordinator(metadata.OffsetsTopic, name)}
	if row.Coordinator < 0 {
		return row, nil, &failure{http.StatusNotFound, "No broker coordinates this group."}
	}
	d, err := v.describe(&row)
	return row, d, err
}

// showReset is the form to move a group's offsets, with what would become of them.
func showReset(v *visit) (*view, error) {
	b := &resetBody{resetForm: v.resetForm()}
	row, d, err := v.group(b.ID)
	if err != nil {
		return nil, err
	}
	b.groupRow, b.Members = row, len(d.Members)
	for p := range v.committed([]groupRow{row}, nil)[row.Name] {
		if !slices.Contains(b.Topics, p.Topic) {
			b.Topics = append(b.Topics, p.Topic)
		}
	}
	slices.Sort(b.Topics)
	if b.To != "" {
		b.Shown = true
		if b.Lines, err = v.plan(row, v.formTargets); err != nil {
			v.notice("%s", reason(err))
		}
		now := v.site.o.Now()
		to, _ := b.target(now) // an invalid target has no lines
		if warning := offsetreset.Warning(b.Lines, to, now); warning != "" {
			v.notice("%s", warning)
		}
	}
	return &view{template: "reset", Title: "Reset " + row.Name, Section: "groups", Body: b}, nil
}

// plan finds the new offsets of a group. choose gets the partitions in which the group has offsets.
func (v *visit) plan(g groupRow, choose func(read []protocol.TopicPartition) (resetTargets, error)) ([]resetLine, error) {
	places, err := v.fetchOffsets([]groupRow{g}, nil)
	if err != nil {
		return nil, err
	}
	r := offsetreset.Request{Committed: map[protocol.TopicPartition]int64{}, ShareLag: map[protocol.TopicPartition]int64{}}
	for p, at := range places[g.Name] {
		tp := protocol.TopicPartition{Topic: p.Topic, Partition: p.ID}
		r.Committed[tp] = at.Offset
		if g.Kind == "share" {
			r.ShareLag[tp] = at.ShareLag
		}
	}
	if r.Targets, err = choose(slices.Collect(maps.Keys(r.Committed))); err != nil {
		return nil, err
	}
	delays := map[protocol.TopicPartition]delayed.State{}
	r.DelayOf = func(p protocol.TopicPartition) delayed.State { return delays[p] }
	return r.Plan(func(partitions []protocol.TopicPartition, timestamp int64) (map[protocol.TopicPartition]int64, error) {
		times, found := map[partition]int64{}, map[protocol.TopicPartition]int64{}
		for _, p := range partitions {
			times[partition{p.Topic, p.Partition}] = timestamp
		}
		v.list(times, func(p partition, o requests.Offset) {
			tp := protocol.TopicPartition{Topic: p.Topic, Partition: p.ID}
			if found[tp] = o.Offset; timestamp == requests.Latest {
				delays[tp] = delayed.StateOf(&o.ListOffsetsResponseTopicPartition)
			}
		})
		return found, nil
	})
}

// formTargets has all partitions that the group reads, or partitions of one topic, which may be new to the group.
func (v *visit) formTargets(read []protocol.TopicPartition) (resetTargets, error) {
	f := v.resetForm()
	to, err := f.target(v.site.o.Now())
	switch {
	case err != nil:
		return nil, err
	case f.Topic == "" && f.PartitionList != "":
		return nil, errors.New("Name the topic of the partitions.")
	case f.Topic == "" && len(read) == 0:
		return nil, errors.New("The group has no offsets yet. Name a topic.")
	case f.Topic == "":
		return offsetreset.All(read, to), nil
	}
	t, err := v.topic(f.Topic)
	if err != nil {
		return nil, err
	}
	chosen, err := parsePartitions(cmp.Or(f.PartitionList, "0-"+strconv.Itoa(len(t.Partitions)-1)), len(t.Partitions))
	targets := resetTargets{}
	for _, id := range chosen {
		targets[protocol.TopicPartition{Topic: t.Name, Partition: id}] = to
	}
	return targets, err
}

var resetKinds = map[string]offsetreset.Kind{
	"start": offsetreset.Earliest, "end": offsetreset.Latest, "offset": offsetreset.Offset, "shift": offsetreset.Shift, "time": offsetreset.Time,
}

func (f resetForm) target(now time.Time) (offsetreset.Target, error) {
	kind, ok := resetKinds[f.To]
	n, numberErr := text.ParseNumber(f.Value, 64)
	now, zoneErr := inZone(now, f.Zone)
	at, timeErr := parseTime(f.Value, now)
	var err error
	switch {
	case kind == offsetreset.Time && zoneErr != nil:
		err = zoneErr
	case !ok:
		err = errors.New("Choose the new offsets of the group.")
	case kind == offsetreset.Shift && numberErr != nil:
		err = fmt.Errorf("“%s” is no number.", f.Value)
	case kind == offsetreset.Offset && (numberErr != nil || n < 0):
		err = fmt.Errorf("“%s” is no offset.", f.Value)
	case kind == offsetreset.Time && (timeErr != nil || numberErr == nil && n < leastTimestamp):
		err = fmt.Errorf("“%s” is no time. It looks like 2026-01-31 13:45, 13:45 or 10m, which is ten minutes ago. Times are %v.", f.Value, now.Location())
	}
	return offsetreset.Target{Kind: kind, N: n, At: at}, err
}

// previewTargets has the offsets that the viewer saw.
func (v *visit) previewTargets([]protocol.TopicPartition) (resetTargets, error) {
	targets := resetTargets{}
	for item := range strings.SplitSeq(v.FormValue("preview"), ",") {
		var l resetLine
		if _, err := fmt.Sscanf(item, previewFormat, &l.Partition.Topic, &l.Partition.Partition, &l.Old, &l.New); err != nil {
			return nil, fmt.Errorf("The form could not be read: %w", err)
		}
		if _, err := v.topic(l.Partition.Topic); err != nil {
			return nil, err
		}
		targets[l.Partition] = offsetreset.Target{Kind: offsetreset.Offset, N: l.New}
	}
	return targets, nil
}

// confirmedPlan is the plan that the viewer saw, if it still applies. A program may send the form without a preview.
func (v *visit) confirmedPlan(g groupRow) ([]resetLine, error) {
	if !v.Form.Has("preview") {
		return v.plan(g, v.formTargets)
	}
	lines, err := v.plan(g, v.previewTargets)
	if err == nil && preview(lines) != v.FormValue("preview") {
		return nil, errors.New("The offsets have changed since the preview. Check the new preview below.")
	}
	return lines, err
}

func groupURL(name, more string) string { return "/ui/group?id=" + url.QueryEscape(name) + more }

func resetGroup(v *visit) (string, error) {
	f := v.resetForm()
	g, d, err := v.group(f.ID)
	if err != nil {
		return "", err
	}
	if len(d.Members) > 0 {
		return "", &failure{http.StatusConflict, "The group has members, which would overwrite the offsets. Stop them first."}
	}
	lines, err := v.confirmedPlan(g)
	if err != nil {
		return "", err
	}
	group := requests.IdleGroup{ID: g.Name, Share: g.Kind == "share", Coordinator: requestor{v, g.Coordinator}}
	return groupURL(g.Name, "&done=reset"), group.Commit(v.Context(), offsetreset.NewOffsets(lines))
}

func deleteGroup(v *visit) (string, error) {
	name := v.FormValue("id")
	coordinator := requestor{v, v.coordinator(metadata.OffsetsTopic, name)}
	return "/ui/groups?done=group-deleted", requests.DeleteGroups(v.Context(), coordinator, name)[name].Err
}

package console

import (
	"cmp"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/internal/diagnosis"
	"github.com/gregor-broker/gregor/metadata"
)

// member is one of a group, of whatever kind.
type member struct {
	ID, Instance, Client, Host, Rack string
	Epoch                            int32
	// Partitions are those that it has. Tasks are a Streams member's.
	Partitions []partition
	Tasks      []string
	// Subscribed is set in a classic group.
	Subscribed []string
}

// described is what a coordinator says of a group.
type described struct {
	State, Assignor string
	Members         []member
}

// groupLine is one partition that a group reads.
type groupLine struct {
	partition
	At, End, Lag int64
	Behind       waiting
	// Committed, Known and HasLag say whether At, End and Lag mean anything.
	Committed, Known, HasLag bool
	// Reader is the member that has the partition, nil if none has.
	Reader *member
}

type groupBody struct {
	groupRow
	Assignor string
	Members  []member
	Lines    []groupLine
	Pager    pager
	// History has the newest event first.
	History diagnosis.History
}

func showGroup(v *visit) (*view, error) {
	name := v.FormValue("id")
	coordinator := v.coordinator(metadata.OffsetsTopic, name)
	if coordinator < 0 {
		return nil, &failure{http.StatusNotFound, "No broker coordinates this group."}
	}
	row := groupRow{Name: name, Coordinator: coordinator}
	d, err := v.describe(&row)
	if err != nil {
		return nil, err
	}
	b := &groupBody{groupRow: row, Assignor: d.Assignor, Members: d.Members}
	if history := v.site.o.GroupHistory; history != nil {
		b.History = history(v.Context(), v.who, name)
		slices.Reverse(b.History.Events)
	}
	lines := map[partition]*groupLine{}
	line := func(p partition) *groupLine {
		if lines[p] == nil {
			lines[p] = &groupLine{partition: p}
		}
		return lines[p]
	}
	committed := v.committed([]groupRow{row}, nil)[name]
	places := v.unassigned(d, committed)
	maps.Copy(places, committed)
	for p, at := range places {
		l := line(p)
		l.At, l.Lag, l.Committed = at.Offset, at.Lag, hasKey(committed, p)
	}
	for i := range d.Members {
		for _, p := range d.Members[i].Partitions {
			line(p).Reader = &d.Members[i]
		}
	}
	ends := map[partition]int64{}
	for p := range lines {
		ends[p] = atEnd
	}
	ends = v.offsetsAt(ends)
	for p, l := range lines {
		l.End, l.Known = ends[p], hasKey(ends, p)
		if hasKey(places, p) {
			b.add(places[p], l.End, l.Known)
			l.Lag, l.HasLag = places[p].behind(l.End, l.Known)
		}
		b.Lines = append(b.Lines, *l)
	}
	slices.SortFunc(b.Lines, func(x, y groupLine) int { return cmp.Or(cmp.Compare(x.Topic, y.Topic), cmp.Compare(x.ID, y.ID)) })
	b.Lines, b.Pager = cut(v, b.Lines)
	v.timeGroup(b, places)
	return &view{template: "group", Title: "Group " + name, Section: "groups", Body: b}, nil
}

// describe asks the coordinator for a group, whose kind has to be found out first.
func (v *visit) describe(g *groupRow) (described, error) {
	for _, kind := range []struct {
		name string
		ask  func(*groupRow) (described, error)
	}{
		{"consumer", v.describeConsumer}, {"share", v.describeShare}, {"streams", v.describeStreams}, {"classic", v.describeClassic},
	} {
		d, err := kind.ask(g)
		if err == nil {
			g.Kind, g.State = kind.name, d.State
			return d, nil
		}
		if kind.name == "classic" || !otherKind(err) {
			return d, err
		}
	}
	return described{}, kerr.GroupIDNotFound // not reached: the last kind returns
}

// otherKind says that an error may mean that the group is of another kind.
func otherKind(err error) bool { return isError(err, kerr.GroupIDNotFound, kerr.UnsupportedVersion) }

func (v *visit) describeClassic(g *groupRow) (described, error) {
	req := kmsg.NewPtrDescribeGroupsRequest()
	req.Version, req.Groups = 6, []string{g.Name}
	resp, err := ask[*kmsg.DescribeGroupsResponse](v, g.Coordinator, req)
	if err != nil || len(resp.Groups) == 0 {
		return described{}, err
	}
	of := resp.Groups[0]
	if err := failed(of.ErrorCode, nil); err != nil {
		return described{}, err
	}
	g.Protocol = of.ProtocolType
	d := described{State: of.State, Assignor: of.Protocol}
	for _, m := range of.Members {
		one := member{ID: m.MemberID, Client: m.ClientID, Host: host(m.ClientHost), Instance: text(m.InstanceID)}
		var wants kmsg.ConsumerMemberMetadata
		if of.ProtocolType == "consumer" && wants.ReadFrom(m.ProtocolMetadata) == nil {
			one.Subscribed = wants.Topics
		}
		var has kmsg.ConsumerMemberAssignment
		if of.ProtocolType == "consumer" && has.ReadFrom(m.MemberAssignment) == nil {
			for _, t := range has.Topics {
				one.add(t.Topic, t.Partitions)
			}
		}
		d.Members = append(d.Members, one)
	}
	return d, nil
}

func (m *member) add(topic string, ids []int32) {
	for _, id := range ids {
		m.Partitions = append(m.Partitions, partition{topic, id})
	}
}

// host is an address without the slash that Java's has.
func host(s string) string { return strings.TrimPrefix(s, "/") }

func text(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}

func (v *visit) describeConsumer(g *groupRow) (described, error) {
	req := kmsg.NewPtrConsumerGroupDescribeRequest()
	req.Groups = []string{g.Name}
	resp, err := ask[*kmsg.ConsumerGroupDescribeResponse](v, g.Coordinator, req)
	if err != nil || len(resp.Groups) == 0 {
		return described{}, err
	}
	of := resp.Groups[0]
	if err := failed(of.ErrorCode, nil); err != nil {
		return described{}, err
	}
	d := described{State: of.State, Assignor: of.AssignorName}
	for _, m := range of.Members {
		one := member{ID: m.MemberID, Client: m.ClientID, Host: host(m.ClientHost), Instance: text(m.InstanceID), Rack: text(m.RackID), Epoch: m.MemberEpoch}
		for _, t := range m.Assignment.TopicPartitions {
			one.add(t.Topic, t.Partitions)
		}
		d.Members = append(d.Members, one)
	}
	return d, nil
}

func (v *visit) describeShare(g *groupRow) (described, error) {
	req := kmsg.NewPtrShareGroupDescribeRequest()
	req.Version, req.GroupIDs = 1, []string{g.Name}
	resp, err := ask[*kmsg.ShareGroupDescribeResponse](v, g.Coordinator, req)
	if err != nil || len(resp.Groups) == 0 {
		return described{}, err
	}
	of := resp.Groups[0]
	if err := failed(of.ErrorCode, nil); err != nil {
		return described{}, err
	}
	d := described{State: of.GroupState, Assignor: of.Assignor}
	for _, m := range of.Members {
		one := member{ID: m.MemberID, Client: m.ClientID, Host: host(m.ClientHost), Rack: text(m.RackID), Epoch: m.MemberEpoch}
		for _, t := range m.Assignment.TopicPartitions {
			one.add(t.Topic, t.Partitions)
		}
		d.Members = append(d.Members, one)
	}
	return d, nil
}

func (v *visit) describeStreams(g *groupRow) (described, error) {
	req := kmsg.NewPtrStreamsGroupDescribeRequest()
	req.Groups = []string{g.Name}
	resp, err := ask[*kmsg.StreamsGroupDescribeResponse](v, g.Coordinator, req)
	if err != nil || len(resp.Groups) == 0 {
		return described{}, err
	}
	of := resp.Groups[0]
	if err := failed(of.ErrorCode, nil); err != nil {
		return described{}, err
	}
	d := described{State: of.State}
	for _, m := range of.Members {
		one := member{ID: m.MemberID, Client: m.ClientID, Host: host(m.ClientHost), Instance: text(m.InstanceID), Rack: text(m.RackID), Epoch: m.MemberEpoch}
		for _, kind := range []struct {
			name  string
			tasks []kmsg.TaskIDs
		}{{"", m.Assignment.ActiveTasks}, {" standby", m.Assignment.StandbyTasks}, {" warm-up", m.Assignment.WarmupTasks}} {
			for _, t := range kind.tasks {
				for _, p := range t.Partitions {
					one.Tasks = append(one.Tasks, t.SubtopologyID+"_"+strconv.Itoa(int(p))+kind.name)
				}
			}
		}
		d.Members = append(d.Members, one)
	}
	return d, nil
}

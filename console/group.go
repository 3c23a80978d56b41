package console

import (
	"cmp"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/admin/grouplag"
	"github.com/gregor-broker/gregor/doctor/diagnosis"
	"github.com/gregor-broker/gregor/metadata"
)

// member is one of a group, of whatever kind.
type member struct {
	ID, Instance, Client, Host, Rack string
	Epoch                            int32
	// Partitions are those that it has. Tasks are a Streams member's.
	Partitions []partition
	Tasks      []string
	// Subscribed has the topics that the member reads by name.
	Subscribed []string
}

// described is what a coordinator says of a group.
type described struct {
	State, Assignor string
	Members         []member
}

var groupLineKeys = []sortKey[*groupLine]{
	ascending("topic", func(r *groupLine) string { return r.Topic }).byDefault(),
	ascending("partition", func(r *groupLine) int32 { return r.ID }),
	descending("offset", func(r *groupLine) int64 { return r.Offset }),
	descending("end", func(r *groupLine) int64 { return r.Span.End }),
	descending("lag", func(r *groupLine) int64 { return r.Lag.Records }),
	descending("behind", func(r *groupLine) time.Duration { return r.Behind.age }),
	ascending("reader", func(r *groupLine) string { return cmp.Or(r.Reader, &member{}).Client }),
}

type groupBody struct {
	groupRow
	Assignor string
	Members  []member
	Lines    []*groupLine
	Findings []shownFinding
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
	report := v.startDiagnosis()
	b := &groupBody{Assignor: d.Assignor, Members: d.Members}
	if history := v.site.o.GroupHistory; history != nil {
		b.History = history(v.Context(), v.who, name)
		slices.Reverse(b.History.Events)
	}
	rows := []groupRow{row}
	rows[0].lines = v.linesOf(d, v.committed(rows, nil)[name])
	v.countUnread(rows)
	v.timeUnread(rows)
	v.chartGroups(rows, "")
	applyVerdicts(rows, report())
	b.groupRow = rows[0]
	b.Lines, b.Pager = sortedPage(v, "from", b.lines, groupLineKeys)
	b.Findings = v.findingsWhere(report(), func(f diagnosis.Finding) bool { return f.Group == name && name != "" })
	return &view{template: "group", Title: "Group " + name, Section: "groups", Body: b}, nil
}

var describers = map[string]func(*visit, *groupRow) (described, error){
	"consumer": (*visit).describeConsumer, "share": (*visit).describeShare, "streams": (*visit).describeStreams, "classic": (*visit).describeClassic,
}

// describe asks the coordinator for a group, whose kind has to be found out first.
func (v *visit) describe(g *groupRow) (described, error) {
	for _, kind := range []string{"consumer", "share", "streams", "classic"} {
		d, err := describers[kind](v, g)
		if err == nil {
			g.Kind, g.State = kind, d.State
			return d, nil
		}
		if kind == "classic" || !otherKind(err) {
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
		one := member{ID: m.MemberID, Client: m.ClientID, Host: host(m.ClientHost), Instance: orEmpty(m.InstanceID)}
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

func orEmpty(s *string) string {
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
		one := member{ID: m.MemberID, Client: m.ClientID, Host: host(m.ClientHost), Instance: orEmpty(m.InstanceID), Rack: orEmpty(m.RackID), Epoch: m.MemberEpoch}
		one.Subscribed = m.SubscribedTopics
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
		one := member{ID: m.MemberID, Client: m.ClientID, Host: host(m.ClientHost), Rack: orEmpty(m.RackID), Epoch: m.MemberEpoch}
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
		one := member{ID: m.MemberID, Client: m.ClientID, Host: host(m.ClientHost), Instance: orEmpty(m.InstanceID), Rack: orEmpty(m.RackID), Epoch: m.MemberEpoch}
		for topic, partitions := range grouplag.TaskInputs(of.Topology, m.Assignment.ActiveTasks) {
			one.add(topic, partitions)
		}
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

package console

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/admin/records"
	"github.com/gregor-broker/gregor/admin/requests"
	"github.com/gregor-broker/gregor/metadata"
)

// groupRow is one group in a list.
type groupRow struct {
	Name string
	// Kind is classic, consumer, share or streams.
	Kind, State string
	// Protocol is what members of a classic group call what they do: "consumer", "connect".
	Protocol    string
	Coordinator int32
	MemberCount figure
	lines       []*groupLine
	// hasAllLines says that the coordinator has told the members and the offsets.
	hasAllLines bool
	// Lag is the sum of the lines.
	Lag    lagFigure
	Behind waiting
	Chart  *chart
	// verdict is empty if the doctor has found nothing, or has not judged the group.
	verdict status
	judged  bool
}

// Active says that the group has members.
func (g groupRow) Active() bool { return g.State != "Empty" && g.State != "Dead" }

// Partitions counts the partitions that the group reads.
func (g groupRow) Partitions() figure { return figure{int64(len(g.lines)), g.hasAllLines} }

// Special says that members of a classic group do something else than to consume.
func (g groupRow) Special() bool {
	return g.Kind == "classic" && !requests.OfConsumers(g.Protocol)
}

// Status is the doctor's verdict, or else the state.
func (g groupRow) Status() status {
	const farBehind = 2 * time.Minute
	switch {
	case g.verdict.Text != "":
		return g.verdict
	case g.State == "Stable" && !g.Lag.Complete:
		return status{"Stable, lag unknown", "off"}
	case g.State == "Stable" && g.Behind.age > farBehind && !g.Behind.atMost: // the doctor reports no lag that shrinks
		return status{"Stable, behind", "off"}
	case g.State == "Stable":
		return status{g.State, "ok"}
	case !g.Active():
		return status{g.State, "off"}
	}
	return status{g.State, "warn"}
}

// rank puts the groups with a verdict first, even if that is only a note so far.
func (g groupRow) rank() string {
	if g.verdict.Text != "" {
		return g.verdict.rank()
	}
	return "~" + g.Status().rank()
}

// groups lists those of all coordinators that the viewer may see, by name.
func (v *visit) groups() records.List[groupRow] {
	v.coversGroups()
	if v.img.Topic(metadata.OffsetsTopic) == nil {
		return records.List[groupRow]{Complete: !v.outdated()} // nobody has joined one yet
	}
	var all []groupRow
	complete := true
	askAll(v, toAll(v, requests.GroupFilter{}), requests.ListGroups, func(id int32, groups []requests.ListedGroup, err error) {
		if err != nil {
			v.notice("Groups of broker %d are missing: %s", id, reason(err))
			complete = false
			return
		}
		for _, g := range groups {
			all = append(all, groupRow{Name: g.Group, Kind: strings.ToLower(g.GroupType), State: g.GroupState, Protocol: g.ProtocolType, Coordinator: id})
		}
	})
	slices.SortFunc(all, func(a, b groupRow) int { return cmp.Compare(a.Name, b.Name) })
	return records.List[groupRow]{Rows: all, Complete: v.coordinatorsRespond(metadata.OffsetsTopic, "groups") && complete}
}

// place is how far a group has come in a partition. Only a share group's coordinator tells the lag, so ShareLag is -1 for other groups.
type place struct{ Offset, ShareLag int64 }

// committed asks how far groups have come: in one topic, or with nil in all. The result has nil for a group whose offsets are unknown.
func (v *visit) committed(groups []groupRow, topics []kmsg.OffsetFetchRequestGroupTopic) map[string]map[partition]place {
	found, _ := v.fetchOffsets(groups, topics)
	return found
}

// fetchOffsets is committed, and also returns an error if a group's offsets are unknown.
func (v *visit) fetchOffsets(groups []groupRow, topics []kmsg.OffsetFetchRequestGroupTopic) (_ map[string]map[partition]place, err error) {
	others, shares := map[int32][]string{}, map[int32][]string{}
	for _, g := range groups {
		if g.Kind == "share" {
			shares[g.Coordinator] = append(shares[g.Coordinator], g.Name)
		} else {
			others[g.Coordinator] = append(others[g.Coordinator], g.Name)
		}
	}
	found := map[string]map[partition]place{}
	collect := func(_ int32, results requests.Results[[]requests.Committed], _ error) {
		for id, r := range results {
			places, failure := map[partition]place{}, r.Err
			for _, o := range r.Value {
				if failure = cmp.Or(failure, o.Err); o.At >= 0 {
					places[partition{o.Topic, o.Partition}] = place{o.At, *cmp.Or(o.ShareLag, new(int64(-1)))}
				}
			}
			if err = cmp.Or(err, failure); failure == nil {
				found[id] = places
			}
		}
	}
	askAll(v, others, func(ctx context.Context, c requests.Client, ids []string) (requests.Results[[]requests.Committed], error) {
		return requests.CommittedOffsets(ctx, c, topics, ids...), nil
	}, collect)
	askAll(v, shares, func(ctx context.Context, c requests.Client, ids []string) (requests.Results[[]requests.Committed], error) {
		return requests.OffsetsOfShareGroups(ctx, c, topics, ids...), nil
	}, collect)
	if len(found) < len(groups) {
		err = cmp.Or(err, errors.New("The group’s offsets are unknown now."))
	}
	return found, err
}

var groupKeys = []sortKey[groupRow]{
	ascending("name", func(r groupRow) string { return r.Name }).byDefault(),
	ascending("kind", func(r groupRow) string { return r.Kind }),
	ascending("state", func(r groupRow) string { return r.rank() }),
	descending("members", func(r groupRow) int64 { return r.MemberCount.N }),
	descending("lag", func(r groupRow) int64 { return r.Lag.N }),
	descending("behind", func(r groupRow) time.Duration { return r.Behind.age }),
	descending("partitions", func(r groupRow) int { return len(r.lines) }),
}

// pageOfGroups completes groups with their lag in one topic, or with an empty name in all topics.
func (v *visit) pageOfGroups(all records.List[groupRow], topic string, offsets func([]groupRow) map[string]map[partition]place) ([]groupRow, pager) {
	addLags := func(rows []groupRow) { v.addLags(rows, offsets(rows), topic) }
	rows, p := sortedPage(v, "from", all, groupKeys,
		lookup[groupRow]{addLags, []string{"state", "members", "lag", "behind", "partitions"}, mostSorted},
		lookup[groupRow]{v.timeUnread, []string{"state", "behind"}, mostSorted},
		lookup[groupRow]{func(rows []groupRow) { v.judgeGroups(rows) }, []string{"state"}, mostSorted})
	v.chartGroups(rows, topic)
	return rows, p
}

type groupsBody struct {
	Query, Kind, State string
	Kinds, States      []string
	Rows               []groupRow
	Pager              pager
}

func listGroups(v *visit) (*view, error) {
	b := &groupsBody{Query: strings.TrimSpace(v.FormValue("q")), Kind: v.FormValue("kind"), State: v.FormValue("state"), Kinds: []string{"classic", "consumer", "share", "streams"}}
	all := v.groups()
	b.States = slices.Collect(maps.Values(groupVerdicts))
	for _, g := range all.Rows {
		b.States = append(b.States, g.State)
	}
	b.States = slices.Compact(slices.Sorted(slices.Values(b.States)))
	all = all.Without(func(g groupRow) bool { return !contains(g.Name, b.Query) || b.Kind != "" && g.Kind != b.Kind })
	if b.State != "" {
		all.Complete = v.judgeGroups(all.Rows) && all.Complete
		all = all.Without(func(g groupRow) bool { return cmp.Or(g.verdict.Text, g.State) != b.State })
	}
	b.Rows, b.Pager = v.pageOfGroups(all, "", func(rows []groupRow) map[string]map[partition]place { return v.committed(rows, nil) })
	return &view{template: "groups", Title: "Groups", Section: "groups", Body: b}, nil
}

// readers are the groups with offsets in a topic.
type readersBody struct {
	Head  topicHead
	Rows  []groupRow
	Pager pager
	// Asked of All groups were looked at.
	Asked, All int
}

// mostAsked bounds how many offsets one page asks for, groups times partitions.
const mostAsked = 100_000

func showReaders(v *visit) (*view, error) {
	head, err := v.topicHead("groups")
	if err != nil {
		return nil, err
	}
	listed := v.groups()
	groups := listed.Rows
	b := &readersBody{Head: head, All: len(groups)}
	b.Asked = min(len(groups), max(1, mostAsked/max(1, len(head.Partitions))))
	of := kmsg.NewOffsetFetchRequestGroupTopic()
	of.Topic = head.Name
	for id := range head.Partitions {
		of.Partitions = append(of.Partitions, int32(id))
	}
	committed := v.committed(groups[:b.Asked], []kmsg.OffsetFetchRequestGroupTopic{of})
	asked := records.List[groupRow]{Rows: groups[:b.Asked], Complete: listed.Complete && len(committed) == len(groups)}
	reading := asked.Without(func(g groupRow) bool { return len(committed[g.Name]) == 0 })
	b.Rows, b.Pager = v.pageOfGroups(reading, head.Name, func([]groupRow) map[string]map[partition]place { return committed })
	return &view{template: "readers", Title: head.Name + " groups", Section: "topics", Body: b}, nil
}

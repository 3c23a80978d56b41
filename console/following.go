package console

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/gregor-broker/gregor/console/curves"
	"github.com/gregor-broker/gregor/metadata"
)

// Links describes the source cluster of this cluster's link, as far as a viewer's permissions allow.
// Both methods fail with CLUSTER_AUTHORIZATION_FAILED for a viewer who may not describe the cluster.
type Links interface {
	// LinkStatus is nil where there is no link.
	LinkStatus(ctx context.Context, who Viewer) (*LinkStatus, error)
	Strays(ctx context.Context, who Viewer, link string) ([]Stray, []LinkTrouble, error)
}

// LinkStatus is how a link stands. It has no secrets.
type LinkStatus struct {
	Name, Cluster string
	Servers       []string
	State         metadata.LinkState
	Paused        bool
	Groups        metadata.LinkGroups
	// Rate is the limit of each broker, BytesPerSecond what all copy.
	Rate, BytesPerSecond int64
	LinkLag
	Topics   []LinkTopic
	Parts    []LinkPart
	Troubles []LinkTrouble
	Switch   metadata.LinkSwitch
	Awaited  string
	Strays   int
	// Migration is nil unless applications move one at a time.
	Migration *LinkMigration
}

// LinkLag is how far some partitions are behind the source.
type LinkLag struct {
	Partitions    int
	RecordsBehind int64
	SecondsBehind float64
}

// Behind is SecondsBehind for a page.
func (l LinkLag) Behind() string { return ago(time.Duration(l.SecondsBehind * float64(time.Second))) }

// LinkTopic is a topic that a link has made. Gone says that the source has deleted it.
type LinkTopic struct {
	Name string
	LinkLag
	Gone bool
}

// LinkPart is one kind of thing that a source has. Note says what of it is not followed, and why.
type LinkPart struct {
	Name     string
	Followed bool
	Note     string
}

// LinkTrouble has no Topic if it is the link's, and the Partition -1 if it is a topic's.
type LinkTrouble struct {
	Topic     string
	Partition int32
	What      string
}

// Stray is a record that the source got after the switch.
type Stray struct {
	Topic       string
	Partition   int32
	Offset      int64
	TimestampMs int64
	Key, Value  []byte
}

type followingBody struct {
	*LinkStatus
	Status status
	Own    bool
	Chart  *chart
	Steps  []switchStep
	Query  string
	Rows   []LinkTopic
	Pager  pager
	// StrayRows are the first that the viewer may read.
	StrayRows []lateWriteRow
	// Sides are the applications at the source, and those that have moved.
	Sides []migrationSide
}

// switchStep is one line of the switch. At is zero where the time is not kept.
type switchStep struct {
	Name, What string
	Status     status
	At         time.Time
}

type lateWriteRow struct {
	Stray
	Time                 time.Time
	ShownKey, ShownValue content
}

var errNoLink = &failure{http.StatusNotFound, "This cluster follows no other. gregor follow add makes a link."}

var linkTopicKeys = []sortKey[LinkTopic]{
	ascending("name", func(r LinkTopic) string { return r.Name }),
	descending("partitions", func(r LinkTopic) int { return r.Partitions }),
	descending("behind", func(r LinkTopic) float64 { return r.SecondsBehind }),
	descending("records", func(r LinkTopic) int64 { return r.RecordsBehind }).byDefault(),
}

func showFollowing(v *visit) (*view, error) {
	if v.site.o.Links == nil {
		return nil, errNoLink
	}
	s, err := v.site.o.Links.LinkStatus(v.Context(), v.who)
	if err != nil {
		return nil, err
	}
	if s == nil {
		return nil, errNoLink
	}
	b := &followingBody{LinkStatus: s, Status: linkStatus(s), Own: s.State == metadata.LinkOwn, Steps: switchSteps(s), Query: v.trimmed("q")}
	matching := slices.DeleteFunc(slices.Clone(s.Topics), func(t LinkTopic) bool { return !contains(t.Name, b.Query) })
	slices.SortFunc(matching, func(a, b LinkTopic) int {
		return cmp.Or(cmp.Compare(b.RecordsBehind, a.RecordsBehind), cmp.Compare(a.Name, b.Name))
	})
	b.Rows, b.Pager = sortedPage(v, "from", matching, linkTopicKeys)
	if !b.Own {
		b.Chart = v.graphs(curves.Question{Topics: []string{""}}).chart(curves.Key{Measure: curves.LinkLag})
	}
	if s.Migration != nil {
		b.Sides = migrationSides(s.Migration)
	}
	if s.Strays > 0 {
		v.addLateWrites(b)
	}
	return &view{template: "following", Title: "Following", Section: "following", Body: b, Reloads: !b.Own && s.State != metadata.LinkShadow}, nil
}

func linkStatus(s *LinkStatus) status {
	switch {
	case s.State == metadata.LinkOwn:
		return status{Level: "ok", Text: "Switched"}
	case s.State != metadata.LinkShadow:
		return status{Level: "warn", Text: "Switching"}
	case s.Paused:
		return status{Level: "off", Text: "Paused"}
	case len(s.Troubles) > 0:
		return status{Level: "warn", Text: "Copying, with errors"}
	}
	return status{Level: "ok", Text: "Copying"}
}

func switchSteps(s *LinkStatus) []switchStep {
	steps := []switchStep{
		{Name: "Look", What: "The source has no writers, or its clients are being disconnected."},
		{Name: "Close", What: "Clients wait here until writes to the source have stopped and all records are copied."},
		{Name: "Compare", What: "Copying has stopped. The ends of all logs are compared once more."},
		{Name: "Own", What: "Topics, groups and transactions become this cluster's. There is no way back."},
		{Name: "Watch", What: "The source is watched for records that come late."},
	}
	at := map[metadata.LinkState]int{metadata.LinkClosing: 1, metadata.LinkFrozen: 2, metadata.LinkSettling: 3, metadata.LinkOwn: 4}[s.State]
	for i, ms := range []int64{0, s.Switch.AskedMs, s.Switch.FrozenMs, s.Switch.OwnMs, 0} {
		switch {
		case i < at:
			steps[i].Status = status{Level: "ok", Text: "Done"}
		case i > at || at == 0:
			steps[i].Status = status{Level: "off", Text: "To come"}
			continue
		case s.State != metadata.LinkOwn:
			steps[i].Status = status{Level: "warn", Text: "Under way"}
		case s.Strays > 0:
			steps[i].Status = status{Level: "bad", Text: plural(s.Strays, "stray", "strays")}
		default:
			steps[i].Status = status{Level: "ok", Text: "None found"}
		}
		if ms > 0 {
			steps[i].At = time.UnixMilli(ms)
		}
	}
	return steps
}

func (v *visit) addLateWrites(b *followingBody) {
	lateWrites, problems, err := v.site.o.Links.Strays(v.Context(), v.who, b.Name)
	if err != nil {
		v.notice("The strays could not be read: %s", reason(err))
	}
	for _, t := range problems {
		v.notice("Strays may be missing: %s %s", t.Topic, t.What)
	}
	for _, s := range lateWrites[:min(len(lateWrites), pageSize)] {
		b.StrayRows = append(b.StrayRows, lateWriteRow{s, time.UnixMilli(s.TimestampMs), read(s.Key, "", previewBytes), read(s.Value, "", previewBytes)})
	}
}

package follow

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/link/source"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/service"
)

// lookEvery is how often the source's topics, settings, ACLs and offsets are copied.
const lookEvery = 5 * time.Second

// Findings is what the link coordinator knows in addition to the state of the mirror partitions.
type Findings struct {
	// Looked is false until it has asked the source once.
	Looked bool
	Parts  []Part
	// Obstacles are the errors that prevent a cutover. Troubles are all other errors and warnings.
	Obstacles, Troubles []Trouble
	// Ends are the source's, for shadows that do not hear them themselves.
	Ends []metadata.Cut
	// Unmirrored is the lag of the source's partitions that have no shadow.
	Unmirrored Lag `json:",omitzero"`
	// UnmirroredTopics names the topics that Unmirrored counts.
	UnmirroredTopics string `json:",omitempty"`
	Awaited          string
	Strays           int
	// MoreStrays and StraysUnknown are as in Status.
	MoreStrays    bool   `json:",omitempty"`
	StraysUnknown string `json:",omitempty"`
	// ActiveGroups and IdleGroups are still at the source; see Migration.
	ActiveGroups []string `json:"ActiveGroups,omitempty"`
	IdleGroups   []string `json:"IdleGroups,omitempty"`
	// ReplacedOffsets names the groups and mirror topics in which the cutover replaces offsets that were committed here.
	ReplacedOffsets string `json:"ReplacedOffsets,omitempty"`
}

func (f *Findings) obstacle(topic string, format string, args ...any) {
	f.Obstacles = append(f.Obstacles, Trouble{Topic: topic, Partition: -1, What: fmt.Sprintf(format, args...)})
}

func (f *Findings) addProblem(topic string, format string, args ...any) {
	f.Troubles = append(f.Troubles, Trouble{Topic: topic, Partition: -1, What: fmt.Sprintf(format, args...)})
}

// linkCoordinatorID returns the broker that is the link coordinator, or -1 if no broker is active.
func linkCoordinatorID(img *metadata.Image) int32 { return service.Choose(img, service.Any) }

// linkCoordinator is the state of the goroutine that does the work for the whole link, on one broker at a time.
type linkCoordinator struct {
	*session
	// found is what it has published last.
	found Findings
	// cutoverDeadline ends the cutover that was requested at askedMs. It is measured here, because the clock of the
	// requesting broker may differ.
	askedMs         int64
	cutoverDeadline time.Time
	// aborted and lowered count the transactions and the offsets that all attempts of finishCutover have changed.
	aborted, lowered int
	// clean has the offsets up to which the source's partitions are known to have no late writes.
	clean map[metadata.PartitionID]metadata.Cut
	// compared is as in search.
	compared map[metadata.PartitionID]resumption
	// sourceTopics are all topics that the source showed last, including those that the link does not copy.
	sourceTopics map[metadata.ID]*source.Topic
	// allTopics are the source's topics at the last sync, or nil if it may have hidden some.
	allTopics map[metadata.ID]*source.Topic
	// mirrored has the names of the present and recent mirror topics.
	mirrored map[string]mirroredName
	// sourceGroups are the groups that the source showed last.
	sourceGroups []source.GroupOffsets
	// acceptedAt is when the link coordinator first saw metadata.Link.AcceptsLoss.
	acceptedAt time.Time
	// mirroredAt is when every record of the source last had a shadow to be copied to.
	mirroredAt time.Time
	// ofLastSync are the obstacles of the last complete sync. A failover must still name them when the source is down.
	ofLastSync  []Trouble
	usersListed usersListing
}

func (n *session) runLinkCoordinator(ctx context.Context) {
	mine := func(img *metadata.Image) bool { return linkCoordinatorID(img) == n.o.NodeID }
	service.RunWhile(ctx, n.o.Cluster, mine, func(held context.Context) {
		d := &linkCoordinator{
			session: n, mirroredAt: time.Now(), mirrored: map[string]mirroredName{},
			clean: map[metadata.PartitionID]metadata.Cut{}, compared: map[metadata.PartitionID]resumption{},
		}
		d.publish(Findings{})
		for held.Err() == nil {
			d.turn(held)
		}
		n.findings.Store(nil)
	})
}

// turn does what the link's state asks for. It returns when there may be more to do.
func (d *linkCoordinator) turn(ctx context.Context) {
	_, link := d.link()
	if link == nil {
		<-ctx.Done()
		return
	}
	if link.Switching() {
		d.switchOver(ctx, link)
		return
	}
	unchanged, cancel := service.While(ctx, d.o.Cluster, func(img *metadata.Image) bool { return img.Link() != nil && img.Link().Revision == link.Revision })
	defer cancel()
	if link.State == metadata.LinkOwn {
		d.watchLateWrites(unchanged, link)
		return
	}
	d.expireAcceptance(ctx, link)
	// Other changes only bring the next look forward. If they ended this one, frequent changes would starve the link.
	valid, stop := service.While(ctx, d.o.Cluster, func(img *metadata.Image) bool {
		return img.Link() != nil && img.Link().State == link.State && img.Link().Paused == link.Paused
	})
	defer stop()
	next := time.Now().Add(lookEvery)
	if found := d.look(valid, link); valid.Err() == nil {
		d.publish(found)
	}
	_ = backoff.Sleep(unchanged, max(time.Until(next), lookEvery/5))
}

// publish replaces the findings, and logs the troubles that are new.
func (d *linkCoordinator) publish(f Findings) {
	known := map[Trouble]bool{}
	for _, t := range slices.Concat(d.found.Obstacles, d.found.Troubles) {
		known[t] = true
	}
	fresh := slices.DeleteFunc(slices.Concat(f.Obstacles, f.Troubles), func(t Trouble) bool { return known[t] })
	if len(fresh) > 0 {
		d.log.Warn().Str("topic", fresh[0].Topic).Str("trouble", fresh[0].What).Int("others", len(fresh)-1).Msg("see `gregor follow status`")
	}
	d.found = f
	d.findings.Store(&f)
}

// look makes this cluster what the source is, but for the records. A paused link only looks.
func (d *linkCoordinator) look(ctx context.Context, link *metadata.Link) Findings {
	f := Findings{Looked: true, Parts: d.found.Parts, Ends: d.found.Ends, Unmirrored: d.found.Unmirrored, UnmirroredTopics: d.found.UnmirroredTopics}
	f.reportLoss(link)
	f.reportDivergence(link)
	if err := d.lookAtSource(ctx, link, &f); err != nil {
		f.obstacle("", "%v", err)
	}
	f.Obstacles = append(f.Obstacles, d.ofLastSync...)
	f.reportRestored(d.o.Cluster.Image())
	f.reportGroups(link, d.sourceGroups)
	d.reportOverlaps(ctx, link, &f)
	return f
}

func (d *linkCoordinator) lookAtSource(ctx context.Context, link *metadata.Link, f *Findings) error {
	view, err := d.source.Refresh(ctx)
	if err != nil {
		return fmt.Errorf("The source does not respond: %w", err)
	}
	token(d.reroute)
	if link.Copies() {
		if err := d.checkSource(ctx, view); err != nil {
			return err
		}
		synced := d.sync(ctx, link, view)
		if f.Parts, f.Troubles = synced.Parts, append(f.Troubles, synced.Troubles...); ctx.Err() != nil {
			return fmt.Errorf("The source does not respond: %w", ctx.Err())
		}
		d.ofLastSync = synced.Obstacles
	}
	if !link.Switching() {
		d.measureLag(ctx, view, f)
	}
	return nil
}

// sync copies the source's ACLs, topics, settings and offsets.
func (d *linkCoordinator) sync(ctx context.Context, link *metadata.Link, view *source.View) (f Findings) {
	began := time.Now()
	in := d.inspect(ctx, link, d.source, view)
	f.Parts = in.parts
	d.syncAccess(ctx, link, in, &f) // first: a topic may be open to all until its ACLs are here
	d.publishACLs(link, in, began, d.checkUsers(link, in, began, &f))
	d.syncTopics(ctx, link, in, &f)
	in.checkClosed(d.o.Cluster.Image())
	f.Obstacles = append(f.Obstacles, in.obstacles...)
	if !link.Switching() {
		if err := d.followOffsets(ctx, link, view); err != nil {
			f.obstacle("", "%v", err)
		}
	}
	return f
}

// measureLag finds what the shadows cannot tell themselves.
func (d *linkCoordinator) measureLag(ctx context.Context, view *source.View, f *Findings) {
	f.Ends, f.Unmirrored = nil, Lag{}
	img, unmirrored := d.o.Cluster.Image(), map[string]bool{}
	for id, end := range d.source.Ends(ctx, partitionsOf(view, d.follows)) {
		if end.Err != nil {
			continue
		}
		f.Ends = append(f.Ends, metadata.Cut{PartitionID: id, Offset: end.End})
		if t := img.TopicByID(id.Topic); end.End > end.Start && (!img.IsShadow(t) || id.Partition >= t.Followed()) {
			f.Unmirrored.RecordsBehind += end.End - end.Start
			unmirrored[view.ByID[id.Topic].Name] = true
		}
	}
	f.UnmirroredTopics = first(maxProblems, slices.Collect(maps.Keys(unmirrored)))
	if f.Unmirrored.RecordsBehind == 0 {
		d.mirroredAt = time.Now()
	} else {
		f.Unmirrored.SecondsBehind = time.Since(d.mirroredAt).Round(time.Millisecond).Seconds()
	}
}

// partitionsOf lists the source's partitions of some topics.
func partitionsOf(view *source.View, chosen func(topic string) bool) (ids []metadata.PartitionID) {
	for _, t := range topicsOf(view, chosen) {
		for n := range t.Partitions {
			ids = append(ids, metadata.PartitionID{Topic: t.ID, Partition: int32(n)})
		}
	}
	return ids
}

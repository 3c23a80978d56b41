package follow

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/replication"
)

const (
	// A source counts as in use if it got a record within lately.
	lately = time.Minute
	// mostLag is how far behind a link may be when a switch begins without SwitchRequest.Wait.
	mostLag = 5 * time.Second
	// The timeout of a cutover has to cover quietFor.
	minCutoverTimeout  = 2 * time.Second
	maxCutoverTimeout  = time.Hour
	briefGatherTimeout = 200 * time.Millisecond
	maxWriters         = 100
)

// Switch requests the cutover, and returns when the link has switched (metadata.LinkOwn) or is back in its previous
// state. If ctx ends first, the cutover continues.
func (s *Service) Switch(ctx context.Context, name string, r SwitchRequest) (*SwitchResult, error) {
	if r.Cancel && (r.Wait || r.Now) {
		return nil, reject(kerr.InvalidRequest, "--cancel cannot be combined with --wait or --now.")
	}
	r.PatienceMs = cmp.Or(r.PatienceMs, DefaultPatience.Milliseconds())
	if r.PatienceMs < minCutoverTimeout.Milliseconds() || r.PatienceMs > maxCutoverTimeout.Milliseconds() {
		return nil, reject(kerr.InvalidRequest, "--patience must be between %v and %v.", minCutoverTimeout, maxCutoverTimeout)
	}
	img, link, err := s.named(ctx, name)
	if err != nil {
		return nil, err
	}
	if r.Cancel {
		return s.cancelSwitch(ctx, link.ID)
	}
	var before *reports
	asked := link.Switch.AskedMs
	if begins(link, r) {
		before = s.gatherBeforeCutover(ctx, img, r)
		if !r.Wait && !r.Now {
			// The reports may come from a look at the source that has created shadows meanwhile. These need the checks too.
			if img, _, err = s.named(ctx, name); err != nil {
				return nil, err
			}
		}
		rejectedResult := reasonAgainst(img, before, r)
		if rejectedResult == nil && link.Forwards() && r.Wait && !r.Now {
			rejectedResult = s.awaitReadiness(ctx, link, time.Duration(r.PatienceMs)*time.Millisecond)
		}
		if rejectedResult != nil {
			rejectedResult.GaveUp, rejectedResult.StillForwards = link.GaveUp(), link.Forwards() && !link.Paused
			return rejectedResult, nil
		}
		asked = max(s.o.Now().UnixMilli(), asked+1)
		if err := s.beginSwitch(ctx, link, r, asked); err != nil {
			return nil, err
		}
	}
	var end *metadata.Image
	if err := s.o.Cluster.Await(ctx, func(img *metadata.Image) bool {
		end = img
		return !img.Link().Switching()
	}); err != nil {
		return nil, fmt.Errorf("the cutover continues: %w", err)
	}
	now := end.Link()
	if now == nil || now.ID != link.ID {
		return nil, reject(kerr.ResourceNotFound, "The link was removed meanwhile.")
	}
	result := &SwitchResult{Switched: now.State == metadata.LinkOwn, Refusal: now.Switch.Failure, GaveUp: now.GaveUp(), Switch: now.Switch}
	if result.Switched {
		s.gather(ctx, end, false) // so that all brokers take records when the asker hears of it
	}
	if result.Switched && r.Now && before != nil {
		result.Missing = missing(img, end, before, asked)
		addLosses(img, before)
	}
	if result.Switched && before != nil {
		result.Warnings = append(leftBehind(&before.findings, r.Now), returnedWarnings(img, before)...)
	}
	if result.Switched && s.o.Authorizes {
		result.Warnings = append(result.Warnings, closedWarnings(end)...)
	}
	return result, nil
}

// reversible says whether a switch is in progress that can still end without a change.
func reversible(l *metadata.Link) bool {
	return l != nil && (l.State == metadata.LinkClosing || l.State == metadata.LinkFrozen)
}

// begins says whether a request starts a switch. Otherwise the request waits for the switch in progress.
// A request with Now replaces a switch that waits for the source.
func begins(l *metadata.Link, r SwitchRequest) bool {
	return l.State == metadata.LinkShadow || r.Now && reversible(l) && !l.Switch.Now
}

func (s *Service) beginSwitch(ctx context.Context, link *metadata.Link, r SwitchRequest, askedMs int64) error {
	begin := func(_ *metadata.Image, l *metadata.Link) error {
		if begins(l, r) {
			l.State, l.Switch = metadata.LinkClosing, metadata.LinkSwitch{AskedMs: max(askedMs, l.Switch.AskedMs+1), PatienceMs: r.PatienceMs, Now: r.Now}
		}
		return nil
	}
	if link.Switching() { // the switch that is replaced changes the link all the time
		_, err := s.amend(ctx, link.ID, nil, begin)
		return err
	}
	next := *link
	_ = begin(nil, &next)
	return meanwhile(decided(s.o.Cluster.ChangeLink(ctx, next, nil)))
}

// cancelSwitch gives a switch up. It does so also if none is in progress, because the clients may have been
// moved for a switch that never began.
func (s *Service) cancelSwitch(ctx context.Context, link string) (*SwitchResult, error) {
	img, err := s.amend(ctx, link, nil, func(_ *metadata.Image, l *metadata.Link) error {
		if l.State != metadata.LinkShadow && !reversible(l) {
			return reject(kerr.PolicyViolation, "It is too late to cancel: the link is in the state %s, and the topics belong to this cluster.", l.State)
		}
		if !l.GaveUp() {
			l.State, l.Switch.Failure, l.Switch.FrozenMs = metadata.LinkShadow, "The cutover was cancelled.", 0
		} else if l.Forward {
			l.Switch.AskedMs++ // any change of the link ends a command in awaitReadiness
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	l := img.Link()
	return &SwitchResult{Refusal: l.Switch.Failure, GaveUp: l.GaveUp(), Switch: l.Switch}, nil
}

// gatherBeforeCutover gathers the brokers' reports before a cutover. With Wait it has a short timeout, because the clients
// are already waiting, and the cutover itself checks everything.
func (s *Service) gatherBeforeCutover(ctx context.Context, img *metadata.Image, r SwitchRequest) *reports {
	if r.Wait && !r.Now {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, briefGatherTimeout)
		defer cancel()
	}
	return s.gather(ctx, img, r.Now)
}

// addLosses puts what the brokers report, and the gone topics, first among the obstacles. The findings lack it while the source is down.
func addLosses(img *metadata.Image, r *reports) {
	_, losses := hashRules(img, r, &Findings{})
	var pruned []Trouble
	var gone []string
	for t, id := range eachMirror(img) {
		if s := r.mirrors[id]; t.Name == metadata.ShareStateTopic && s.Start > 0 && s.NeverCaughtUp {
			pruned = append(pruned, Trouble{Topic: t.Name, Partition: id.Partition, What: "Its copy is not known to be complete, so share groups may have lost " +
				"their start offsets. Check these with `gregor kafka-share-groups --describe` before the consumers start."})
		}
	}
	if lost := lostAtSource(img, r); lost != "" {
		losses = append(losses, Trouble{Partition: -1, What: lost + " Groups may read these records again."})
	}
	if r.unverified != "" && img.Link().Diverged == "" {
		losses = append(losses, Trouble{Partition: -1, What: r.unverified + " If the source was started from disk snapshots, `strays` may miss records."})
	}
	for _, t := range img.Topics() {
		if img.IsShadow(t) && t.Gone {
			gone = append(gone, t.Name)
		}
	}
	if len(gone) > 0 {
		losses = append(losses, Trouble{Partition: -1, What: "These topics were gone at the source, and lack the records and committed offsets of any later topic with their name: " + some(gone) + "."})
		if img.Link().Groups == metadata.GroupsByLog {
			losses = append(losses, Trouble{Partition: -1, What: "The source has deleted the committed offsets in the gone topics. Reset these before the consumers start."})
		}
	}
	losses = append(losses, folded(pruned)...)
	others := slices.DeleteFunc(slices.Clone(r.findings.Obstacles), func(t Trouble) bool { return slices.Contains(losses, t) })
	r.findings.Obstacles = slices.Concat(losses, others)
}

// leftBehind warns of what did not stop a switch. Users without a password are no obstacle, because the
// source's own brokers and people who have left are among them.
func leftBehind(f *Findings, ignoredObstacles bool) (warnings []string) {
	for _, p := range f.Parts {
		switch {
		case p.Note == "":
		case p.Name == passwordsPart:
			warnings = append(warnings, "Users of the source cannot authenticate here until they have a password: "+p.Note+".")
		case p.Name == recordsPart:
			warnings = append(warnings, "Topics may have been left behind: "+p.Note+".")
		case (p.Name == aclsPart || p.Name == quotasPart) && !p.Followed && p.Note != noACLsNote:
			warnings = append(warnings, fmt.Sprintf("The source's %s were NOT copied (%s). Add them here before you give up the source.", p.Name, p.Note))
		}
	}
	if f.ReplacedOffsets != "" {
		warnings = append(warnings, "The source's offsets have replaced those that groups had committed in mirror topics here: "+f.ReplacedOffsets+".")
	}
	if ignoredObstacles {
		if f.UnmirroredTopics != "" {
			warnings = append(warnings, "These topics have records at the source in partitions that were never copied: "+f.UnmirroredTopics+".")
		}
		for _, t := range f.Obstacles[:min(len(f.Obstacles), maxProblems)] {
			warnings = append(warnings, t.String())
		}
	}
	return warnings
}

// reasonAgainst is the first step of a switch: it looks, and changes nothing.
func reasonAgainst(img *metadata.Image, r *reports, request SwitchRequest) *SwitchResult {
	switch {
	case request.Now:
		return nil
	case img.Link().SourceLoss != "":
		return &SwitchResult{Refusal: img.Link().SourceLoss + " The link has paused itself: see `gregor follow status`."}
	case img.Link().Paused:
		return &SwitchResult{Refusal: "The link is paused. Resume it, and let it catch up."}
	case lostAtSource(img, r) != "":
		return &SwitchResult{Refusal: lostAtSource(img, r) + " " + howToContinue(img.Link().Name)}
	case len(unfinishedMoves(img.Link())) > 0:
		return &SwitchResult{Refusal: unfinishedMoves(img.Link())[0].What}
	case request.Wait:
		return nil
	case len(r.findings.Obstacles) > 0:
		return &SwitchResult{Refusal: r.findings.Obstacles[0].String()}
	case !r.findings.Looked:
		return &SwitchResult{Refusal: notInspectedYet}
	case r.slowToVerify != "":
		return &SwitchResult{Refusal: r.slowToVerify}
	}
	var writers []Writer
	var unwatched *SwitchResult
	ends := r.sourceEnds()
	for t, id := range eachMirror(img) {
		s, told := r.mirrors[id]
		switch lag := lagOf(s, ends[id]); {
		case !told:
			return &SwitchResult{Refusal: fmt.Sprintf("%s-%d has no leader here that responds.", t.Name, id.Partition)}
		case t.Gone:
		case s.Trouble != "":
			return &SwitchResult{Refusal: problemsOf(t, s)[0].String()}
		case lag.SecondsBehind > mostLag.Seconds():
			return &SwitchResult{Refusal: fmt.Sprintf("%s-%d is %.0f s behind. Let the link catch up.", t.Name, id.Partition, lag.SecondsBehind)}
		case activityOf(s) == activityUnknown:
			unwatched = cmp.Or(unwatched, &SwitchResult{Refusal: fmt.Sprintf("It is unknown whether the source was written to in the last minute: %s-%d has been "+
				"watched for only %.0f s. Try again in a minute, or disconnect the clients from the source and add --wait.", t.Name, id.Partition, s.Watched.Seconds())})
			unwatched.RetryAfterMs = max(unwatched.RetryAfterMs, (lately-s.Watched).Milliseconds()+1)
		case activityOf(s) == activityWritten:
			writers = append(writers, Writer{Topic: t.Name, Partition: id.Partition, ProducerID: s.Writer, SecondsAgo: s.SinceWritten.Round(time.Millisecond).Seconds()})
		}
	}
	if len(writers) == 0 {
		return unwatched
	}
	slices.SortStableFunc(writers, func(a, b Writer) int { return cmp.Compare(a.SecondsAgo, b.SecondsAgo) })
	return &SwitchResult{Refusal: "The source was written to in the last minute.", Writers: writers[:min(len(writers), maxWriters)]}
}

// activity says whether the source's partition was written to lately.
type activity int

const (
	// activityUnknown is the answer while the shadow's leader is new: it sees only the writes since it began to copy.
	activityUnknown activity = iota
	activityWritten
	activityIdle
)

func activityOf(s replication.Shadow) activity {
	switch {
	case s.SinceWritten >= 0 && s.SinceWritten < lately:
		return activityWritten
	case s.Watched >= lately || s.SourceEnd == 0:
		return activityIdle
	}
	return activityUnknown
}

// missing lists the partitions that were not known to be whole when a switch with Now was asked for.
func missing(before, after *metadata.Image, r *reports, askedMs int64) (all []Missing) {
	ends := r.sourceEnds()
	for t, id := range eachMirror(before) {
		if t.Internal {
			continue // what groups and transactions lack is told as aborted and lowered
		}
		s, cutoverOffset := r.mirrors[id], after.Cut(id)
		m := Missing{Topic: t.Name, Partition: id.Partition, From: cutoverOffset, Records: max(0, max(ends[id], s.SourceEnd)-cutoverOffset), SinceMs: askedMs - s.SinceCaughtUp.Milliseconds()}
		if _, told := r.mirrors[id]; !told || s.NeverCaughtUp {
			m.SinceMs = 0
		}
		if !t.Gone && (m.Records > 0 || s.Trouble != "" || s.SinceCaughtUp >= idleLag || len(r.findings.Obstacles) > 0 || activityOf(s) != activityIdle) {
			all = append(all, m)
		}
	}
	return all
}

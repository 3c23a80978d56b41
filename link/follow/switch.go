package follow

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/link/source"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/service"
)

// The switch is right because of the order of its steps. The shadows are frozen first, and then the
// source is asked where its logs end. If that is where the shadows end, the source had exactly these
// records at the moment of the freeze: all partitions and coordinators are cut at one moment. The write
// that makes them ours names the frozen link, so it fails if anybody has let them copy since.

const (
	// quietFor is how long the source's logs have to stand still. It tells whether the writers are cut off.
	quietFor = time.Second
	// pollEvery is the pause between two questions while a switch waits.
	pollEvery = 50 * time.Millisecond
	// lastMoments is the end of the patience in which open transactions are no longer waited for. It
	// grows with the time that the source takes to respond.
	lastMoments = 3 * time.Second
	// abortTime is how long an attempt may take from its decision to abort transactions, even beyond the
	// patience. Such an attempt has used up the patience by waiting, so a longer patience would not help it.
	abortTime = 30 * time.Second
)

// errStop says that waiting does not help.
type errStop struct{ error }

// switchOver takes the link on by at least one step, or lets a moment pass.
func (d *linkCoordinator) switchOver(ctx context.Context, link *metadata.Link) {
	if link.Switch.AskedMs != d.askedMs {
		d.askedMs, d.cutoverDeadline = link.Switch.AskedMs, time.Now().Add(time.Duration(link.Switch.PatienceMs)*time.Millisecond)
		d.found.Awaited = ""
	}
	var err error
	if link.State == metadata.LinkSettling {
		err = d.finishCutover(ctx, link)
	} else {
		// A switch that was cancelled or replaced must stop waiting at once.
		same, cancel := service.While(ctx, d.o.Cluster, func(img *metadata.Image) bool {
			return img.Link().Switching() && img.Link().Switch.AskedMs == link.Switch.AskedMs
		})
		err = d.tryInTime(ctx, same, link)
		cancel()
	}
	if err != nil && ctx.Err() == nil {
		d.await(err)
		_ = backoff.Sleep(ctx, pollEvery)
	}
}

// tryInTime makes one attempt. If that fails for good, everything becomes as before.
// same ends when the link no longer shows this switch.
func (d *linkCoordinator) tryInTime(ctx, same context.Context, link *metadata.Link) error {
	inTime, cancel := context.WithDeadline(same, d.cutoverDeadline)
	defer cancel()
	err := inTime.Err()
	if err == nil {
		err = d.attempt(inTime, same, link)
	}
	var why string
	switch _, stops := errors.AsType[errStop](err); {
	case err == nil || same.Err() != nil:
		return nil
	case ended(inTime):
		why = "The timeout (--patience) has expired. " + cmp.Or(d.found.Awaited, "The source has not responded.")
	case stops:
		why = err.Error()
	default:
		return err
	}
	// A step whose outcome is unknown either came before this one and makes it fail, or fails itself.
	_, now := d.link()
	if !reversible(now) || now.Switch.AskedMs != link.Switch.AskedMs {
		return nil
	}
	back := *now
	back.Switch.Failure, back.Switch.FrozenMs = why, 0
	if _, err = d.step(ctx, back, metadata.LinkShadow, nil); err == nil {
		d.log.Warn().Str("why", why).Msg("the cutover was given up; the link copies again, and the source's clients are sent back to their bootstrap address")
	}
	return err
}

// await publishes what the switch waits for.
func (d *linkCoordinator) await(what error) {
	f := d.found
	f.Awaited = what.Error()
	d.publish(f)
}

// step moves the link to a state, and returns the image that shows it.
func (d *linkCoordinator) step(ctx context.Context, link metadata.Link, to metadata.LinkState, cutoverOffsets []metadata.Cut) (*metadata.Image, error) {
	switch link.State = to; to {
	case metadata.LinkFrozen:
		link.Switch.FrozenMs = d.o.Now().UnixMilli()
	case metadata.LinkOwn:
		link.Switch.OwnMs, link.Paused, link.SourceLoss = d.o.Now().UnixMilli(), false, "" // so that strays are watched for
	}
	if err := decided(d.o.Cluster.ChangeLink(ctx, link, cutoverOffsets)); err != nil {
		return nil, err
	}
	img, now := d.link()
	if now == nil || now.State != to {
		return nil, errors.New("The link was changed meanwhile.")
	}
	if to == metadata.LinkOwn {
		d.log.Info().Msg("switched: the topics are this cluster's own")
	}
	return img, nil
}

// attempt goes from closing to own, or to settling. A link that it finds frozen copies again first.
// ctx ends with the patience, and overtime does not.
func (d *linkCoordinator) attempt(ctx, overtime context.Context, link *metadata.Link) error {
	var quiet standstill
	var err error
	switch {
	case link.Switch.Now:
	case link.State == metadata.LinkFrozen:
		_, err = d.step(ctx, *link, metadata.LinkClosing, nil)
		return err
	default:
		if quiet, err = d.awaitQuiet(ctx, link); err != nil {
			return err
		}
	}
	img, now := d.link()
	if now == nil || now.Revision != link.Revision {
		return nil
	}
	if quiet.aborts {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(overtime, abortTime)
		defer cancel()
	}
	if link.State != metadata.LinkFrozen {
		if img, err = d.step(ctx, *link, metadata.LinkFrozen, nil); err != nil {
			return err
		}
	}
	if link = img.Link(); link.Switch.Now {
		return d.cutOverAsIs(ctx, img)
	}
	return d.cutOverExactly(ctx, img, quiet)
}

// standstill is where the source's logs have stopped, and whether transactions that are open there are aborted.
type standstill struct {
	ends   map[metadata.PartitionID]int64
	aborts bool
}

// awaitQuiet returns the source's ends once they have stood still for quietFor, and the shadows have reached them.
func (d *linkCoordinator) awaitQuiet(ctx context.Context, link *metadata.Link) (standstill, error) {
	var last map[metadata.PartitionID]int64
	var since time.Time
	looked := false
	for ; ; _ = backoff.Sleep(ctx, pollEvery) {
		began := time.Now()
		view, ends, err := d.sourceEnds(ctx)
		switch {
		case ended(ctx):
			return standstill{}, ctx.Err()
		case err != nil:
			d.await(err)
			continue
		case last == nil:
			last, since = ends, time.Now()
		case !maps.Equal(ends, last):
			d.await(stillWritten(view, last, ends))
			last, since, looked = ends, time.Now(), false
			continue
		}
		if !looked { // within the quiet time, where it costs the clients nothing
			found := d.look(ctx, link)
			if looked = len(found.Obstacles) == 0; !ended(ctx) {
				found.Awaited = d.found.Awaited
				d.publish(found)
			}
			if !looked && !ended(ctx) {
				d.await(errors.New(found.Obstacles[0].String()))
			}
			continue
		}
		img, now := d.link()
		if now == nil || now.Revision != link.Revision {
			return standstill{}, errors.New("The link was changed meanwhile.")
		}
		if left := quietFor - time.Since(since); left > 0 {
			_ = backoff.Sleep(ctx, left-pollEvery) // logs only grow, so two looks tell
			continue
		}
		r := d.gather(ctx, img, true)
		err = matches(img, view, ends, r, false)
		// The next round may come too late if it is slower than this one.
		if errors.Is(err, errOpenTransaction) && time.Until(d.cutoverDeadline) <= lastMoments+2*time.Since(began) {
			return standstill{ends, true}, nil
		} else if err == nil {
			return standstill{ends, false}, nil
		}
		if !ended(ctx) {
			d.await(err)
		}
		looked = !errors.Is(err, errLooks)
	}
}

// ended says whether ctx has ended. A socket meets the deadline a moment before its context does, and
// that error must not pass for the reason why the switch has waited.
func ended(ctx context.Context) bool {
	if deadline, has := ctx.Deadline(); has && !time.Now().Before(deadline) {
		<-ctx.Done()
	}
	return ctx.Err() != nil
}

// sourceEnds asks where all of the source's logs end.
func (d *linkCoordinator) sourceEnds(ctx context.Context) (*source.View, map[metadata.PartitionID]int64, error) {
	view, err := d.source.Refresh(ctx)
	if err != nil {
		return nil, nil, fmt.Errorf("The source does not respond: %w", err)
	}
	ids := partitionsOf(view, d.follows)
	told, ends := d.source.WrittenEnds(ctx, ids), make(map[metadata.PartitionID]int64, len(ids))
	for _, id := range ids {
		end, responded := told[id]
		if !responded || end.Err != nil {
			if t := d.o.Cluster.Image().TopicByID(id.Topic); t != nil && t.Source.LostPartitions {
				return nil, nil, fmt.Errorf("%s: %s", t.Name, lostPartitions)
			}
			return nil, nil, fmt.Errorf("The source does not say where %s-%d ends: %w", view.ByID[id.Topic].Name, id.Partition, cmp.Or(end.Err, ctx.Err(), errors.New("no response")))
		}
		ends[id] = end.End
	}
	return view, ends, nil
}

func stillWritten(view *source.View, before, now map[metadata.PartitionID]int64) error {
	var names []string
	for id, end := range now {
		if was, known := before[id]; !known || was != end {
			names = append(names, fmt.Sprintf("%s-%d", view.ByID[id.Topic].Name, id.Partition))
		}
	}
	if len(names) == 0 {
		return errors.New("Topics are still deleted at the source.")
	}
	return fmt.Errorf("The source is still written to: %s.", some(names))
}

// errLooks is in the errors that a look at the source mends.
var errLooks = errors.New("it is not as at the source yet")

// errOpenTransaction is in the error of matches if only open transactions are in the way.
var errOpenTransaction = errors.New("a transaction is open, and the link cannot carry it over")

// matches says why the shadows cannot become ours now, nil if they can.
func matches(img *metadata.Image, view *source.View, ends map[metadata.PartitionID]int64, r *reports, aborts bool) error {
	for id := range ends {
		if t := img.TopicByID(id.Topic); !img.IsShadow(t) || t.Gone || id.Partition >= t.Followed() {
			return fmt.Errorf("%s: %w", view.ByID[id.Topic].Name, errLooks)
		}
	}
	waitsForTransactions := img.Link().Groups != metadata.GroupsByLog && !aborts
	var open error
	for t, id := range eachMirror(img) {
		s, told := r.mirrors[id]
		there, _ := partitionIn(view, id)
		end, known := ends[id]
		var err error
		switch {
		case !told || !s.Replicated:
			err = notReplicated(t.Partitions[id.Partition], told)
		case t.Gone:
		case s.LostAtSource > 0: // the source may have as many other records by now
			err = errors.New(stoppedBy(t, s).What)
		case !known || s.LeaderEpoch <= there.LeaderEpoch:
			err = errLooks
		case s.End != end:
			err = fmt.Errorf("it ends at %d here and at %d at the source. %s", s.End, end, s.Trouble)
		case r.standbyShards[id].Loss != "":
			err = errors.New(r.standbyShards[id].Loss)
		case t.Internal:
			if err = replayed(r.standbyShards[id], end); err == nil && hasMisplaced(t, r.standbyShards[id]) {
				err = errLooks
			}
		case s.Stable < end && waitsForTransactions && open == nil:
			open = fmt.Errorf("%s-%d: %w", t.Name, id.Partition, errOpenTransaction)
		}
		if err != nil {
			return fmt.Errorf("%s-%d: %w", t.Name, id.Partition, err)
		}
	}
	if r.forwarding.Busy { // such a batch could become a late write
		return errors.New("Forwarded batches are still waiting for the source.")
	}
	if r.unverified != "" {
		return errors.New(r.unverified)
	}
	return open
}

func notReplicated(p *metadata.Partition, told bool) error {
	switch {
	case p.Leader == metadata.NoLeader:
		return errors.New("it has no leader here. " + howToElect)
	case !told:
		return errors.New("it has no leader here that responds")
	case len(p.ISR) < len(p.Replicas):
		return errors.New("too few replicas here have all of it. Start its brokers, reassign it, or pause the link and lower min.insync.replicas.")
	}
	return errors.New("too few replicas here have all of it")
}

// replayed says why a coordinator's shard cannot take over from the source's.
func replayed(s Sleeper, end int64) error {
	switch {
	case s.Trouble != "":
		return errors.New(s.Trouble)
	case s.Topic == "" || s.Replayed < end:
		return errors.New("its coordinator here has not read all of it")
	}
	return nil
}

// hasMisplaced says whether a shard has a key that the topic's rule puts into another shard.
func hasMisplaced(t *metadata.Topic, s Sleeper) bool {
	return t.Unsigned && s.NotUnsigned != "" || !t.Unsigned && s.NotAsKafka != ""
}

// cutOverExactly completes the cutover if the frozen mirror partitions have all records of the source.
func (d *linkCoordinator) cutOverExactly(ctx context.Context, img *metadata.Image, quiet standstill) error {
	link := img.Link()
	r := d.gather(ctx, img, true)
	if err := d.followOffsets(ctx, link, cmp.Or(d.source.View(), &source.View{})); err != nil {
		return err
	}
	var moved Findings // a moved group may have committed at the source since the last look
	if moved.reportGroups(link, d.sourceGroups); len(moved.Obstacles) > 0 {
		return errors.New(moved.Obstacles[0].String())
	}
	view, ends, err := d.sourceEnds(ctx)
	switch {
	case err != nil:
		return err
	case !maps.Equal(ends, quiet.ends):
		return stillWritten(view, quiet.ends, ends)
	}
	if err := matches(img, view, ends, r, quiet.aborts); err != nil {
		return err
	}
	if err := d.adoptOffsets(ctx, img, r); err != nil {
		return err
	}
	cutoverOffsets, stranded := cutoverOffsetsOf(img, r)
	next := metadata.LinkOwn
	if stranded {
		next = metadata.LinkSettling
	}
	_, err = d.step(ctx, *link, next, cutoverOffsets)
	return err
}

// cutOverAsIs completes the cutover with the records that the frozen mirror partitions have.
func (d *linkCoordinator) cutOverAsIs(ctx context.Context, img *metadata.Image) error {
	r := d.gather(ctx, img, true)
	var found Findings
	unsigned, losses := hashRules(img, r, &found)
	if len(found.Obstacles) > 0 {
		return errStop{errors.New(found.Obstacles[0].String())}
	}
	for t, id := range eachMirror(img) {
		s, told := r.mirrors[id]
		var err error
		switch {
		case !told || !s.Replicated:
			err = notReplicated(t.Partitions[id.Partition], told)
		case t.Internal && unsigned[t.Name] != t.Unsigned:
			return d.learnHashRule(ctx, img.Link(), t)
		case t.Internal:
			err = replayed(r.standbyShards[id], s.End)
		}
		if err != nil {
			return fmt.Errorf("%s-%d: %w", t.Name, id.Partition, err)
		}
	}
	if err := d.checkOwnOffsets(img); err != nil {
		return err
	}
	if err := d.adoptOffsets(ctx, img, r); err != nil {
		return err
	}
	for _, loss := range losses {
		d.log.Warn().Stringer("what", loss).Msg("the cutover leaves state of the source's coordinators behind")
	}
	cutoverOffsets, _ := cutoverOffsetsOf(img, r)
	_, err := d.step(ctx, *img.Link(), metadata.LinkSettling, cutoverOffsets)
	return err
}

// checkOwnOffsets says why settling could not write the offsets of groups, whose partitions need not be mirrors.
// It is asked beforehand, because settling cannot be cancelled.
func (d *linkCoordinator) checkOwnOffsets(img *metadata.Image) error {
	for _, name := range []string{metadata.OffsetsTopic, metadata.ShareStateTopic} {
		t := img.Topic(name)
		if t == nil || !img.Link().HoldsGroups() {
			continue
		}
		minISR := int(d.o.Config.Topic(t.Configs).MinInsyncReplicas)
		for n, p := range t.Partitions {
			if p.Leader == metadata.NoLeader || len(p.ISR) < p.RequiredISR(minISR) {
				return fmt.Errorf("%s-%d: %w", name, n, notReplicated(p, true))
			}
		}
	}
	return nil
}

// learnHashRule gives a coordinator's topic the other rule, where the source died before that was done.
func (d *linkCoordinator) learnHashRule(ctx context.Context, link *metadata.Link, t *metadata.Topic) error {
	if _, err := d.step(ctx, *link, metadata.LinkClosing, nil); err != nil {
		return err
	}
	var f Findings
	if d.send(ctx, link, []metadata.SourceTopic{{Name: t.Name, ID: t.ID, Configs: t.Configs, Unsigned: !t.Unsigned}}, &f); len(f.Obstacles) > 0 {
		return errors.New(f.Obstacles[0].String())
	}
	return nil
}

// cutoverOffsetsOf returns where the mirror partitions end, and whether one of them has an open transaction that no
// coordinator will end. The source's coordinators write no markers to a topic after its deletion.
func cutoverOffsetsOf(img *metadata.Image, r *reports) (cutoverOffsets []metadata.Cut, stranded bool) {
	cutoverOffsets = []metadata.Cut{}
	for t, id := range eachMirror(img) {
		s := r.mirrors[id]
		cutoverOffsets = append(cutoverOffsets, metadata.Cut{PartitionID: id, Offset: s.End, EpochsBelow: s.EpochsBelow})
		stranded = stranded || s.Stable < s.End && (t.Gone || img.Link().Groups != metadata.GroupsByLog)
	}
	return cutoverOffsets, stranded
}

// finishCutover ends the transactions that cannot continue, and admits the clients. It has no timeout, because the cutover
// can no longer be undone.
func (d *linkCoordinator) finishCutover(ctx context.Context, link *metadata.Link) error {
	img := d.o.Cluster.Image()
	var ends []metadata.Cut
	r := d.gather(ctx, img, false)
	for t, id := range eachMirror(img) {
		s, told := r.mirrors[id]
		if !told {
			return fmt.Errorf("Transactions and offsets are not settled yet: %s-%d has no leader here that responds", t.Name, id.Partition)
		}
		end := metadata.Cut{PartitionID: id, Offset: img.Cut(id), Start: logStart(img, s)}
		if link.Groups == metadata.GroupsByLog {
			end.Fork = forkOf(s, end.Start, end.Offset, img.EpochAtCut(id)+1)
		}
		ends = append(ends, end)
	}
	aborted, lowered, err := d.o.Coordinators.Settle(ctx, ends)
	// A later attempt finds some of the same transactions again, but no offset that was lowered.
	d.aborted, d.lowered = max(d.aborted, aborted), d.lowered+lowered
	if err != nil {
		return fmt.Errorf("Transactions and offsets are not settled yet: %w", err)
	}
	next := *link
	next.Switch.Aborted, next.Switch.Lowered = d.aborted, d.lowered
	_, err = d.step(ctx, next, metadata.LinkOwn, nil)
	return err
}

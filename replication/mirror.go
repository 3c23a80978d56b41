package replication

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage"
)

// A shadow is a partition whose leader follows another cluster, the source. To its followers and
// consumers it is a leader like any other, but its log has only the source's leader epochs. Each of
// those had one leader there, so our replicas compare their logs by them. An epoch of our own
// begins at the switch (rule F2 of design/invariants.md).

// ErrShadow is in the error with which a shadow (mirror topic) rejects records, together with NOT_ENOUGH_REPLICAS. Producers retry.
var ErrShadow = errors.New("it takes records after the switch")

var errAwaitsEpoch = errors.New("the partition waits for a new leader epoch")

// copying is what the leader of a shadow knows of the source. It is under Partition.mu, and begins
// anew with each tenure.
type copying struct {
	// sourceStart and sourceEnd are the source's log start and high watermark as it told them last.
	sourceStart, sourceEnd int64
	// endAtStart is sourceEnd as it was when sourceStart last changed; see mirror_pruned.go.
	endAtStart int64
	// caughtUp is when the log last had all that the source had told of, by environment.elapsed.
	caughtUp time.Duration
	// firstEnd is the first sourceEnd. A batch beyond it was written since this broker leads: written is when
	// the last such came, and writer its producer id. Forwarded batches do not count.
	firstEnd, writer int64
	written          time.Duration
	// watchedFrom is when the source told firstEnd. Nothing is known about earlier writes.
	watchedFrom time.Duration
	// wantsEpoch is the leader epoch below which nothing more is appended.
	wantsEpoch int32
	// truncatedAt is the offset to which the log was last truncated, or Unknown if it was not truncated.
	truncatedAt int64
	// truncatedRecords counts the records that the source has truncated. missed counts the records that the source deleted
	// before they were copied.
	truncatedRecords, missed int64
	// lostAtSource counts the last records of the log that the source has lost. Nothing is copied unless it is 0; see mirror_loss.go.
	lostAtSource int64
	// returned counts the records below the log start that the source had deleted, and has again.
	returned int64
	// recopies counts how often the log started empty again; see mirror_removals.go.
	recopies int
	// startsOver is set while the log is emptied for that purpose.
	startsOver bool
	// wasWhole says that the log has caught up with the source since it was last empty.
	wasWhole bool
	// firstCatchUp is closed, and becomes nil, when the log catches up for the first time.
	firstCatchUp chan struct{}
	// forwarded counts the batches that were forwarded to the source, and have no outcome yet.
	forwarded map[forwardedKey]int
	// emptyUntil is when the copy may begin, by environment.elapsed; see mirror_replaced.go.
	emptyUntil time.Duration
	// acknowledgements is that of the link. The counts start again when it changes.
	acknowledgements int
}

// linkOf is the link that a partition follows in an image, nil if it is no shadow.
func linkOf(img *metadata.Image, id storage.TopicID, index int32) *metadata.Link {
	if img.Link() == nil {
		return nil
	}
	if t := img.TopicByID(metadata.ID(id)); img.IsShadow(t) && index < t.Followed() {
		return img.Link()
	}
	return nil
}

// ofSource says whether the log has nothing but the source's records, and may get nothing else.
func (s *state) ofSource() bool { return s.link != nil && s.link.State != metadata.LinkSettling }

// followLink is the part of lead for shadows. The caller holds role exclusively, and mu.
func (l *leadership) followLink() {
	link := l.state.link
	if link == nil {
		l.copying = nil
		return
	}
	if l.copying == nil {
		l.copying = &copying{sourceEnd: Unknown, firstEnd: Unknown, written: Unknown, truncatedAt: Unknown, caughtUp: l.env.elapsed()}
		l.copying.firstCatchUp = make(chan struct{})
		if l.state.replacesMirror && l.log.Load().LogEndOffset() == 0 {
			l.copying.emptyUntil = l.env.elapsed() + emptyTime
		}
	}
	if link.AcceptsLoss {
		l.copying.lostAtSource = 0
	}
	if c := l.copying; c.acknowledgements != link.Acknowledgements {
		c.acknowledgements, c.truncatedRecords, c.missed, c.returned, c.recopies = link.Acknowledgements, 0, 0, 0, 0
	}
}

// beginOwnEpoch is the part of lead for the switch, which keeps the leader epoch and so the leadership. The caller holds role
// exclusively, and mu.
func (l *leadership) beginOwnEpoch() {
	l.epochStart = l.log.Load().LogEndOffset()
	if l.logEnd != l.epochStart { // continueTier has set the log aside
		l.adoptLogEnd()
		l.forgetFollowers()
	}
}

// announceSwitch tells readers and listeners that nothing more comes from the source. A consumer may be waiting beyond the log
// end. The caller holds mu.
func (p *Partition) announceSwitch() {
	p.wakeAll()
	p.tellReaders()
	for _, l := range p.listeners {
		l.fn(p.watermark.Load())
	}
}

// OfSource says whether the partition is a shadow whose log only the source may write. When
// that ends, the listeners of OnHighWatermark are called.
func (p *Partition) OfSource() bool {
	p.role.RLock()
	defer p.role.RUnlock()
	return p.state.ofSource()
}

// AwaitSwitch waits while the partition's link is switching, at most until ctx ends. It reports
// whether the partition is no shadow any more.
func (p *Partition) AwaitSwitch(ctx context.Context) bool {
	p.awaitRole(ctx, func() bool { return !p.state.link.Switching() })
	p.role.RLock()
	defer p.role.RUnlock()
	return p.state.link == nil
}

// checkMirrorAppend returns the error for an append to a mirror partition. Coordinators write markers before clients may
// write. The caller holds role.
func (l *leadership) checkMirrorAppend(origin storage.Origin) error {
	if s := &l.state; s.ofSource() || origin == storage.Client {
		return fmt.Errorf("%w: %s follows the link %s: %w", kerr.NotEnoughReplicas, l.topic, s.link.Name, ErrShadow)
	}
	return nil
}

// copiesIn reports whether this broker leads a shadow that takes records from the source now, and in which epoch.
func (p *Partition) copiesIn() (epoch int32, ok bool) {
	p.role.RLock()
	defer p.role.RUnlock()
	l, err := p.leads()
	return p.state.leaderEpoch, err == nil && p.state.link.Copies() && !p.keepsLostRecords() && !l.staysEmpty()
}

// takeFromSource is take for the leader of a shadow. The caller holds role.
func (l *leadership) takeFromSource(log *storage.Log, f *Fetched, realigned bool) error {
	if err := l.staysAbove(highestEpoch(f.Records)); err != nil {
		return err
	}
	if _, _, err := protocol.NextBatch(f.Records); !protocol.IsBatchShort(err) && len(f.Records) > 0 {
		if !realigned && log.LatestEpoch() == NoEpoch && !l.followersAreEmpty() { // realign has waited already
			return errAwaitsFollowers
		}
		if log.LatestEpoch() == NoEpoch && log.Config().Compact {
			if err := l.newOrigin(log); err != nil {
				return err
			}
		}
		res, err := l.appendCopy(log, f)
		if err != nil {
			return err
		}
		l.env.source.throttle.record(len(f.Records))
		l.mu.Lock()
		if l.copying.firstEnd != Unknown { // before the commit, which ends the forwarded batches
			l.copying.noteWriters(f.Records, l.env.elapsed())
		}
		l.appended(res.LastOffset+1, int64(len(f.Records)))
		l.mu.Unlock()
	}
	start := l.tierStart(log)
	l.mu.Lock()
	c := l.copying
	if f.LogStart != c.sourceStart {
		c.endAtStart = f.HighWatermark
	}
	// A start that only rises must not undo an acknowledgement.
	if returned := max(0, start-f.LogStart); f.LogStart >= 0 && (f.LogStart < c.sourceStart || c.sourceEnd == Unknown || returned < c.returned) {
		c.returned = returned
	}
	c.sourceStart, c.sourceEnd = f.LogStart, f.HighWatermark
	if c.firstEnd == Unknown {
		c.firstEnd, c.watchedFrom = c.sourceEnd, l.env.elapsed()
	}
	if l.logEnd >= c.sourceEnd {
		c.noteCaughtUp(l.env.elapsed())
	}
	l.mu.Unlock()
	return l.followSourceStart(log)
}

// highestEpoch returns the highest leader epoch of some batches.
func highestEpoch(records []byte) (highest int32) {
	highest = NoEpoch
	for b := range protocol.Batches(records) {
		highest = max(highest, b.LeaderEpoch())
	}
	return highest
}

// staysAbove fails while our leader epoch has to be raised before a batch of that epoch is appended. The caller holds role.
func (l *leadership) staysAbove(highest int32) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	s, c := &l.state, l.copying
	if metadata.EpochIsClose(s.leaderEpoch, highest) {
		c.wantsEpoch = max(c.wantsEpoch, s.link.EpochAbove(highest))
	} else if c.wantsEpoch <= s.leaderEpoch {
		return nil
	}
	l.env.source.tell()
	return errAwaitsEpoch
}

// followSourceStart deletes what the source has deleted, as far as it is committed here. The caller holds role.
func (l *leadership) followSourceStart(log *storage.Log) error {
	l.mu.Lock()
	start := min(l.copying.sourceStart, l.watermark.Load())
	lacksSnapshots := l.isShareState() && l.watermark.Load() < l.copying.endAtStart
	l.mu.Unlock()
	if start <= l.tierStart(log) || lacksSnapshots && log.Full() == nil {
		return nil
	}
	if err := l.raiseStart(log, start); err != nil || l.startsInKey(log) {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for n := l.watches; n != nil; n = n.next {
		n.w.push(n, 0, false) // the next response carries the new log start
	}
	return nil
}

// noteMirrorTruncation is the rest of shortenLog for the leader of a mirror partition, whose log began at start and ended at
// end. Consumers check for a truncation only in a new leader epoch, so no records are appended before that epoch. The caller
// holds role exclusively, and mu.
func (l *leadership) noteMirrorTruncation(start, end int64) {
	s, c := &l.state, l.copying
	l.epochStart = min(l.epochStart, l.logEnd)
	l.noteTruncation(l.logEnd)
	l.forgetFollowers()
	l.dismissDegraded()
	switch lost := end - max(l.logEnd, start); {
	case c.startsOver:
	case lost > 0:
		c.truncatedAt, c.wantsEpoch = l.logEnd, max(c.wantsEpoch, s.leaderEpoch+1)
		c.truncatedRecords += lost
		l.env.source.truncatedRecords.Add(lost)
		l.env.source.tell()
	case l.isShareState() && l.logEnd > end:
		c.wasWhole = false
	case end > 0 && l.logEnd > end:
		c.missed += l.logEnd - end
		l.env.source.missed.Add(l.logEnd - end)
	}
}

// lowerSourceEnd takes the high watermark of a response that has reported a divergence. A fetch session does not repeat it, so the shadow
// would count as behind until somebody writes to the source.
func (p *Partition) lowerSourceEnd(highWatermark int64) {
	p.role.RLock()
	defer p.role.RUnlock()
	p.mu.Lock()
	defer p.mu.Unlock()
	if l := p.leadership.Load(); l != nil && l.copying != nil && highWatermark >= 0 {
		l.copying.sourceEnd = min(l.copying.sourceEnd, highWatermark)
	}
}

// notEnded is the end of an epoch that may still go on at the source.
const notEnded = math.MaxInt64

// epochEnd answers a consumer. One that comes from the source may be ahead of a shadow, and
// would read records twice if it were told that its epoch ends where the shadow does. The caller holds role.
func (p *Partition) epochEnd(log *storage.Log, epoch int32) (end EpochEnd) {
	latest, logEnd := log.LatestEpoch(), log.LogEndOffset()
	if !p.state.ofSource() || epoch < max(latest, 0) {
		end.Epoch, end.EndOffset = log.EndOffsetForEpoch(epoch)
		return end
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if l := p.leadership.Load(); l != nil && l.copying != nil && l.copying.truncatedAt == logEnd && latest != NoEpoch {
		return EpochEnd{latest, logEnd}
	}
	return EpochEnd{epoch, notEnded}
}

// epochEndForReplica answers a follower. In a shadow that may know a later epoch than its leader, from
// when it led itself. The caller holds role.
func (p *Partition) epochEndForReplica(log *storage.Log, epoch int32, offset int64) (end EpochEnd) {
	switch latest := log.LatestEpoch(); {
	case !p.state.ofSource() || epoch <= latest:
	case latest != NoEpoch:
		return EpochEnd{latest, log.LogEndOffset()}
	case offset == log.LogEndOffset():
		return EpochEnd{epoch, offset} // the source has deleted all that the follower has
	}
	end.Epoch, end.EndOffset = log.EpochEndForReplica(epoch)
	return end
}

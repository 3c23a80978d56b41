package replication

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/protocol"
)

// The leader of a mirror partition may forward a producer's batch to the source, and acknowledges the batch when the mirror has
// committed it (rule F8 of design/invariants.md). A batch that fails after it was forwarded is a duplicate when its producer
// sends it again. So the leader admits a batch only if it expects to commit the batch soon, and a handover waits for admitted batches.

const (
	// maxForwardingLag is for how long a mirror partition may have been behind its source.
	maxForwardingLag = 5 * time.Second
	// firstFetchTime is how long producers wait for a new leader to catch up. It covers a connection and a long poll.
	firstFetchTime = 2 * time.Second
)

var (
	// ErrMirrorBehind rejects a batch that the mirror partition would not copy back in time.
	ErrMirrorBehind = fmt.Errorf("%w: the mirror partition is behind its source", kerr.NotEnoughReplicas)
	// ErrMirrorStopped rejects a batch for a mirror partition that keeps records which the source has lost.
	ErrMirrorStopped = fmt.Errorf("%w: %w", kerr.NotEnoughReplicas, errSourceLostRecords)

	errNotForwarding = fmt.Errorf("%w: the link does not forward now", kerr.NotEnoughReplicas)
)

// forwardedKey recognizes a forwarded batch among the source's batches, well enough for the link's status. It has only fields that the
// source keeps when it recompresses a batch or sets its time.
type forwardedKey struct {
	producerID, baseTimestamp int64
	lastOffsetDelta           int32
}

func forwardedKeyOf(b protocol.Batch) forwardedKey {
	if b.ProducerID() >= 0 {
		return forwardedKey{producerID: b.ProducerID()}
	}
	return forwardedKey{producerID: -1, baseTimestamp: b.BaseTimestamp(), lastOffsetDelta: b.LastOffsetDelta()}
}

// noteWriters records the last batch that a client has written directly to the source. The caller holds mu.
func (c *copying) noteWriters(records []byte, now time.Duration) {
	for b := range protocol.Batches(records) {
		if !b.IsControl() && b.Count() > 0 && b.LastOffset() >= c.firstEnd && c.forwarded[forwardedKeyOf(b)] == 0 {
			c.written, c.writer = now, b.ProducerID()
		}
	}
}

// noteCaughtUp records that the log has all records that the source has reported. The caller holds mu.
func (c *copying) noteCaughtUp(now time.Duration) {
	c.caughtUp, c.wasWhole = now, true
	if c.firstCatchUp != nil {
		close(c.firstCatchUp)
		c.firstCatchUp = nil
	}
}

// hasForwarded reports whether a forwarded batch has no outcome yet. The caller holds mu.
func (l *leadership) hasForwarded() bool { return l.copying != nil && len(l.copying.forwarded) > 0 }

// AwaitForwarding waits for the two short states in which BeginForward would reject a batch although nothing is wrong: a handover, and
// the first fetch of a new leader.
func (p *Partition) AwaitForwarding(ctx context.Context) {
	if p.Stalled() {
		return
	}
	sealed, firstCatchUp, left := p.forwardingDelays()
	if sealed {
		p.AwaitHandover(ctx)
		return
	}
	if firstCatchUp == nil || left <= 0 {
		return
	}
	select {
	case <-firstCatchUp:
	case <-time.After(left):
	case <-ctx.Done():
	}
}

func (p *Partition) forwardingDelays() (sealed bool, firstCatchUp <-chan struct{}, left time.Duration) {
	p.role.RLock()
	defer p.role.RUnlock()
	l, err := p.leads()
	if err != nil || l.copying == nil {
		return false, nil, 0
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return l.isSealed(), l.copying.firstCatchUp, max(l.copying.caughtUp, l.copying.emptyUntil) + firstFetchTime - p.env.elapsed()
}

// HasProducer reports whether the log has a batch of a producer's epoch. The source of a mirror partition then checks that producer's
// sequence numbers.
func (p *Partition) HasProducer(id int64, epoch int16) bool {
	log := p.log.Load()
	if log == nil || p.Stalled() {
		return false
	}
	state := log.Producer(id)
	return state.ProducerEpoch == epoch && state.LastSequence >= 0
}

// Forwarded is a batch that the leader of a mirror partition has admitted for forwarding.
type Forwarded struct {
	p       *Partition
	tenure  *tenure
	copying *copying
	key     forwardedKey
}

// BeginForward admits a batch, or returns the error for its producer. The caller must call End.
func (p *Partition) BeginForward(batch protocol.Batch) (*Forwarded, error) {
	if p.Stalled() {
		return nil, errStalled
	}
	p.role.RLock()
	defer p.role.RUnlock()
	l, err := p.leads()
	if err != nil {
		return nil, err
	}
	if err := l.checkForwarding(); err != nil {
		return nil, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	c := l.copying
	if err := c.checkLag(p.env.elapsed()); err != nil {
		return nil, err
	}
	if c.forwarded == nil {
		c.forwarded = map[forwardedKey]int{}
	}
	f := &Forwarded{p: p, tenure: l.tenure, copying: c, key: forwardedKeyOf(batch)}
	c.forwarded[f.key]++
	return f, nil
}

// Recheck repeats the checks of BeginForward for a batch that has not been sent yet.
func (f *Forwarded) Recheck() error {
	p := f.p
	if p.Stalled() {
		return errStalled
	}
	p.role.RLock()
	defer p.role.RUnlock()
	l, err := p.leads()
	if err != nil || l.tenure != f.tenure {
		return kerr.NotLeaderForPartition
	}
	if err := l.checkForwarding(); err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return f.copying.checkLag(p.env.elapsed())
}

// checkLag fails if a forwarded batch would not be copied back soon. The caller holds mu.
func (c *copying) checkLag(now time.Duration) error {
	if c.lostAtSource > 0 {
		return ErrMirrorStopped
	}
	if !c.wasWhole || now-c.caughtUp > maxForwardingLag {
		return ErrMirrorBehind
	}
	return nil
}

// checkForwarding makes the checks of an append with acks=all. The caller holds role.
func (l *leadership) checkForwarding() error {
	switch {
	case !l.state.link.Forwards() || l.state.link.Paused:
		return errNotForwarding
	case l.isSealed():
		return ErrHandover
	case l.losesMinISR():
		return errLosesMinISR
	case l.rejectsUnconfirmed(-1):
		return errUnconfirmed
	}
	if err := l.checkSpaceForCopy(l.log.Load(), nil); err != nil {
		return err
	}
	return l.state.enoughInSync()
}

// EndingAt is the argument of ProduceWait.AddAppended, if the source has appended the batch just below end.
func (f *Forwarded) EndingAt(end int64) Appended { return Appended{p: f.p, tenure: f.tenure, end: end} }

// ReadCommitted returns the first committed batch that overlaps the offsets from base to below end, and the log's latest leader epoch.
// The batch is nil if compaction or retention has removed these offsets. Call it through InEachDir.
func (f *Forwarded) ReadCommitted(base, end int64) (_ protocol.Batch, latestEpoch int32, _ error) {
	p := f.p
	p.role.RLock() // excludes a truncation
	defer p.role.RUnlock()
	log, err := p.usable()
	if err != nil {
		return nil, NoEpoch, err
	}
	committed := p.watermark.Load()
	if committed < end {
		return nil, NoEpoch, fmt.Errorf("the mirror partition was truncated to offset %d", committed)
	}
	from := max(base, log.LogStartOffset())
	if from >= end {
		return nil, log.LatestEpoch(), nil
	}
	slice, err := log.Read(from, 1, committed, true)
	if err != nil {
		return nil, NoEpoch, err
	}
	defer slice.Release()
	records, err := slice.AppendTo(nil)
	if err != nil || len(records) == 0 {
		return nil, log.LatestEpoch(), err
	}
	batch, _, err := protocol.NextBatch(records)
	if err != nil || batch.BaseOffset() >= end {
		return nil, log.LatestEpoch(), err
	}
	return batch, log.LatestEpoch(), nil
}

// End tells the leader that the batch has its outcome.
func (f *Forwarded) End() {
	p, inFlight := f.p, f.copying.forwarded
	p.mu.Lock()
	if inFlight[f.key]--; inFlight[f.key] == 0 {
		delete(inFlight, f.key)
	}
	drained := len(inFlight) == 0
	p.mu.Unlock()
	if h := p.lastHandover.Load(); drained && h != nil && h.active.Load() && p.env.mayGrow != nil {
		p.env.mayGrow(p)
	}
}

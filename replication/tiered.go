package replication

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/storage"
)

// This file is what a replica does with the tier key of its partition. tiered_leader.go is what the copier sees of a leader.

// Tiering connects the replicas with the copier (replication/tier).
type Tiering interface {
	// Wake asks the copier to look at a partition soon. It does not block.
	Wake(p *Partition)
	// Trouble says why records cannot be copied to the bucket now, or returns nil. It does not block.
	Trouble() error
	// LeadersProducers asks a leader for Partition.ProducersAtStart.
	LeadersProducers(ctx context.Context, leader int32, req ProducersRequest) ([]byte, error)
}

// ProducersRequest asks a leader for the state of the producers at its local log start.
type ProducersRequest struct {
	PartitionID
	LeaderEpoch int32
	Start       int64
}

// tierState is the part of a Partition that concerns the bucket. Its zero value is right for a cluster without a bucket.
type tierState struct {
	// givenUp has the offsets that reads from the bucket skip; see metadata.Gap.Lost.
	givenUp atomic.Pointer[[]metadata.Gap]

	key   atomic.Pointer[metadata.Tier]
	times coldTimes
	// removalsFrom points to the offset from which a new series still needs tombstones and markers.
	removalsFrom atomic.Pointer[int64]
	// recovery is nil unless the replica has begun again at the end of the bucket; see tiered_producers.go.
	recovery atomic.Pointer[producerRecovery]
	// telling orders the calls of Log.SetCopied, and guards unverified; see Partition.DoubtTier.
	telling    sync.Mutex
	unverified bool
}

// Tier returns the tier key as this replica has applied it, or nil if the partition has none.
func (p *Partition) Tier() *metadata.Tier { return p.tier.key.Load() }

// tierStart is the log start that clients are told. Followers are told the start of the local log.
func (p *Partition) tierStart(log *storage.Log) int64 {
	key := p.Tier()
	if !key.IsTiered() {
		return log.LogStartOffset()
	}
	// A follower's high watermark can be below the key's start.
	return min(key.Start, max(p.highWatermark(), log.LogStartOffset()))
}

// setTier gives the replica its tier key. The files below the start of a tiered log are deleted by the next retention.
func (p *Partition) setTier(key *metadata.Tier) error {
	old := p.tier.key.Swap(key)
	if old == key {
		return nil
	}
	p.role.RLock()
	defer p.role.RUnlock()
	log, err := p.usable()
	if err != nil {
		return nil // a replica that is offline has nothing to update
	}
	if key == nil {
		p.tellCopied(log)
		return nil
	}
	p.tier.times.note(key, log.LogStartOffset())
	p.tellCopied(log)
	if f := p.following.Load(); f != nil {
		err = f.adoptStart(log) // the leader may have got this key first
	}
	if old != nil && old.Start == key.Start && old.Tiered == key.Tiered {
		return err
	}
	if start := min(key.Start, log.HighWatermark()); key.Tiered && start > log.LogStartOffset() {
		err = log.SetLogStartOffset(start)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for n := p.watches; n != nil; n = n.next {
		n.w.push(n, 0, false) // the next response carries the new log start
	}
	if l := p.leadership.Load(); l != nil {
		l.lowMoved()
	}
	return err
}

// tellCopied tells the log which of its records the bucket is known to have (rule T2).
func (p *Partition) tellCopied(log *storage.Log) {
	p.tier.telling.Lock()
	defer p.tier.telling.Unlock()
	var c storage.Copied
	if key := p.Tier(); key != nil {
		c = storage.Copied{End: key.End, Epoch: key.Epoch, Tiered: key.Tiered}
		c.LostStart, c.LostEnd = lostOffsets(key, p.tier.unverified)
	}
	log.SetCopied(c)
}

// DoubtTier stops the local retention of this replica as a Damaged key does, or lets it continue. The controller may be slow to mark
// the key. DoubtTier does not block.
func (p *Partition) DoubtTier(unverified bool) {
	p.tier.telling.Lock()
	p.tier.unverified = unverified
	p.tier.telling.Unlock()
	if log := p.log.Load(); log != nil {
		p.tellCopied(log)
	}
}

// highestStart limits how far a follower adopts its leader's local log start (rule T2). A leader may start above the key's End.
func (p *Partition) highestStart(log *storage.Log) int64 {
	key := p.Tier()
	if !key.IsTiered() {
		return noOffset
	}
	if from, to := lostOffsets(key, false); max(from, log.LogStartOffset()) < to {
		return from // the log may have yet to hear of this key
	}
	return min(key.End, log.KeptFrom())
}

// mayHaveLastCopy says that a log has records which the bucket may have lost. Such a log is deleted with its replica only if
// the leader has them too (rule T2).
func mayHaveLastCopy(img *metadata.Image, log *storage.Log) bool {
	key := img.Tier(log.ID(), log.TopicPartition().Partition)
	if !key.IsTiered() || img.TopicByID(log.ID()) == nil {
		return false
	}
	from, to := lostOffsets(key, false)
	return max(from, log.LogStartOffset()) < min(to, log.LogEndOffset())
}

// leaderHasAllOf says that the replica of a broker was last an in-sync follower, and that its leader's disk began no later than its log.
func (p *Partition) leaderHasAllOf(log *storage.Log, broker int32) bool {
	p.role.RLock()
	defer p.role.RUnlock()
	f := p.following.Load()
	return f != nil && slices.Contains(p.state.isr, broker) && f.knowsLeadersStart.Load() && f.leadersStart.Load() <= log.LogStartOffset()
}

// lostOffsets returns the offsets that the bucket may have lost. The end is exclusive.
func lostOffsets(key *metadata.Tier, unverified bool) (from, to int64) {
	switch {
	case key.Damaged || unverified:
		return key.Start, key.End
	case key.HasLoss():
		return max(key.LostStart, key.Start), key.LostEnd
	}
	return 0, 0
}

// beginAgain empties the log of a follower, which continues at start. Records that the bucket may have lost are set aside (rule T2).
func beginAgain(log *storage.Log, start int64) error {
	if log.KeptFrom() < log.LogEndOffset() {
		return log.SetAsideAndStartAt(start)
	}
	return log.TruncateFullyAndStartAt(start)
}

// applyTiers gives the worker's replicas the tier keys that have changed.
func (l *logDirWorker) applyTiers(delta *metadata.Delta, img *metadata.Image) {
	for _, id := range delta.Tiers {
		if p := l.parts[id]; p != nil {
			l.applyTier(p, img)
			l.step()
		}
	}
}

func (l *logDirWorker) applyTier(p *Partition, img *metadata.Image) {
	p.noteGivenUp(img)
	key := img.Tier(metadata.ID(p.id), p.index)
	if key.IsTiered() && !p.Tier().IsTiered() && l.env.tiering == nil {
		l.m.opts.Log.Error().Stringer("partition", p.TopicPartition()).
			Msg("the partition is tiered, but this broker has no remote.storage.url: as leader it can neither read old records nor free its disk")
	}
	old := p.Tier()
	if err := p.setTier(key); err != nil && !errors.Is(err, kerr.NotLeaderForPartition) { // a shutdown may have closed the log
		l.m.opts.Log.Error().Err(err).Stringer("partition", p.TopicPartition()).Msg("cannot raise the log start to that of the tier key")
	}
	if f := p.following.Load(); f != nil && old.IsTiered() && (!key.IsTiered() || key.Start != old.Start) {
		if resend := f.resendPosition.Load(); resend != nil {
			(*resend)() // DeleteRecords waits for the log starts of the followers
		}
	}
	namesLoss := key.IsTiered() && !key.Damaged && key.HasLoss() && (old == nil || old.Damaged || old.LostEnd != key.LostEnd)
	if log := p.log.Load(); namesLoss && log != nil && log.KeptFrom() < min(log.LogEndOffset(), key.LostEnd) {
		l.m.opts.Log.Error().Stringer("partition", p.TopicPartition()).Int64("from", log.KeptFrom()).Int64("to", key.LostEnd-1).
			Msg("this replica keeps records that the bucket has lost, so its disk fills: make it the leader, or delete the records")
	}
}

// continues is the test of rule T3. A tiered log may have gaps from the time when its topic was compacted, and must not be set aside
// for them. A backup with a gap at its end is simply copied again.
func continues(log *storage.Log, key *metadata.Tier) bool {
	if key.Tiered {
		return key.ContinuedBy(log.LogEndOffset(), log.ClosestEpochAt(key.End-1, key.Epoch))
	}
	return key.ContinuedBy(log.LogEndOffset(), log.EpochAt(key.End-1))
}

// continueTier enforces rule T3 for a replica that becomes the leader: a log that lacks the bucket's last record is set aside, and
// begins again after that record. So an unclean election loses nothing that was copied, and no offset gets a second record. The
// caller holds role exclusively.
func (p *Partition) continueTier() error {
	key, log := p.Tier(), p.log.Load()
	if !key.IsTiered() {
		return nil
	}
	if continues(log, key) {
		if log.NeedsProducers(key.End) { // the broker was restarted while it waited for them
			p.awaitProducers(key)
		}
		return p.startAtKey(log, key)
	}
	restart := log.SetAsideAndStartAt
	if log.Size() == 0 {
		restart = log.TruncateFullyAndStartAt
	}
	if err := restart(key.End); err != nil {
		return fmt.Errorf("the log lacks records that the bucket has, and cannot begin again at offset %d: %w", key.End, err)
	}
	p.mu.Lock()
	p.watermark.Store(log.HighWatermark())
	p.mu.Unlock()
	p.awaitProducers(key)
	return log.SetPreviousEpoch(key.Epoch)
}

// startAtKey raises the start of a new leader's log to that of the key. setTier stops at the high watermark, which is lower if the
// replica lagged or has an old checkpoint. The log continues the key, so its records below the key's start are committed.
func (p *Partition) startAtKey(log *storage.Log, key *metadata.Tier) error {
	if key.Start <= log.LogStartOffset() {
		return nil
	}
	p.mu.Lock()
	p.watermark.Store(log.SetHighWatermark(max(p.watermark.Load(), key.Start)))
	p.mu.Unlock()
	return log.SetLogStartOffset(key.Start)
}

// startsInKey says whether the log start belongs to the tier key, which only the copier changes. The caller holds role.
func (p *Partition) startsInKey(log *storage.Log) bool {
	return p.Tier().IsTiered() || p.env.tiering != nil && log.Config().Remote.Tiered
}

// raiseStart deletes the records below a committed offset as the leader. For a tiered partition that happens later, when the
// tier key has the new start. The caller holds role.
func (l *leadership) raiseStart(log *storage.Log, start int64) error {
	l.saveStart(log)
	if !l.startsInKey(log) {
		return log.SetLogStartOffset(start)
	}
	if l.env.tiering == nil {
		return fmt.Errorf("%w: %s is tiered, and this broker has no remote.storage.url", kerr.KafkaStorageError, l.TopicPartition())
	}
	if hw := l.highWatermark(); start > hw {
		return fmt.Errorf("%w: log start %d above the high watermark %d", kerr.OffsetOutOfRange, start, hw)
	}
	l.mu.Lock()
	higher := start > l.wantedStart
	l.wantedStart = max(l.wantedStart, start)
	l.mu.Unlock()
	if higher {
		l.env.tiering.Wake(l.Partition)
	}
	return nil
}

// ProducersAtStart serves a ProducersRequest.
func (p *Partition) ProducersAtStart(req ProducersRequest) ([]byte, error) {
	defer p.beginLongCall().End()
	p.role.RLock()
	defer p.role.RUnlock()
	log, err := p.readable(req.LeaderEpoch, false)
	if err != nil {
		return nil, err
	}
	if p.LacksProducers() {
		return nil, errLacksProducers
	}
	return log.ProducersAtStart(req.Start)
}

// leadersProducers is for a follower that is about to begin again at its leader's local log start. It returns nil unless the
// partition is tiered: only then does that start hide batches that have not expired.
func (p *Partition) leadersProducers(ctx context.Context, epoch int32, start int64) ([]byte, error) {
	if !p.Tier().IsTiered() || p.env.tiering == nil {
		return nil, nil
	}
	leader, _, follows := p.followsWhom()
	if !follows {
		return nil, nil // the leader of a mirror topic, whose source is asked as a consumer would
	}
	return p.env.tiering.LeadersProducers(ctx, leader, ProducersRequest{PartitionID{Topic: p.id, Partition: p.index}, epoch, start})
}

// setProducers gives a follower that has just begun again the result of leadersProducers.
func (p *Partition) setProducers(epoch int32, snapshot []byte) error {
	defer p.beginLongCall().End()
	p.role.RLock()
	defer p.role.RUnlock()
	log, err := p.follows(epoch)
	if err != nil {
		return err
	}
	return log.SetProducers(snapshot)
}

// withBucketProblem adds the bucket as the cause to the error of a full disk, if local retention waits for the bucket.
func (p *Partition) withBucketProblem(err error) error {
	if p.env.tiering == nil || !errors.As(err, new(*storage.FullError)) {
		return err
	}
	if problem := p.env.tiering.Trouble(); problem != nil {
		return fmt.Errorf("%w; tiered topics keep their records on disk, because %s", err, problem.Error())
	}
	return err
}

// remoteConfig resolves the values of a topic's remote keys that refer to other keys.
func remoteConfig(c config.TopicConfig) storage.RemoteConfig {
	r := storage.RemoteConfig{Tiered: c.RemoteStorage, CopyDisabled: c.RemoteCopyDisable, BackedUp: c.BackedUp}
	if !r.Tiered {
		return r
	}
	r.LocalRetentionMs, r.LocalRetentionBytes = c.EffectiveLocalRetention()
	orLocal := func(lag, local int64) int64 {
		if lag == -1 {
			return local
		}
		return lag
	}
	ms, bytes := orLocal(c.RemoteCopyLagMs, r.LocalRetentionMs), orLocal(c.RemoteCopyLagBytes, r.LocalRetentionBytes)
	// A backup must not lack the records that the delay would hold back.
	if ms != 0 && bytes != 0 && max(ms, bytes) > 0 && !c.Backup {
		r.CopyLagMs, r.CopyLagBytes = ms, bytes
	}
	if c.DeletionPaused {
		r.LocalRetentionMs, r.LocalRetentionBytes = -1, -1
	}
	return r
}

// noOffset is above all offsets.
const noOffset = math.MaxInt64

func offsetAt(p *atomic.Pointer[int64]) int64 {
	if offset := p.Load(); offset != nil {
		return *offset
	}
	return noOffset
}

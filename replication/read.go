package replication

import (
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/internal/compaction"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage"
)

// ReadOptions goes with Read. There is no useful zero value: ReplicaID and the epochs are -1 if the
// client does not send them.
type ReadOptions struct {
	Offset   int64
	MaxBytes int
	// MinOneBatch returns the first batch whole even if it is larger than MaxBytes, so that a
	// consumer always makes progress.
	MinOneBatch bool
	// OnlyLoaded starts no load from the bucket. If the result is Pending, nothing tells the caller when to read again.
	OnlyLoaded bool
	// ColdTurn is the Pending.Number that the consumer first got at this offset, or 0. A new load of the records keeps that turn.
	ColdTurn int64
	// Isolation is 0 (read_uncommitted) or 1 (read_committed).
	Isolation int8
	// CurrentLeaderEpoch is the epoch the reader knows, LastFetchedEpoch that of the last record it
	// has; -1 for unknown.
	CurrentLeaderEpoch, LastFetchedEpoch int32
	// Wakeups takes the fetches that a follower's progress would wake. It may be nil.
	Wakeups *Wakeups
	// ReplicaID is the follower that reads, -1 for a consumer. A follower's read counts as its
	// progress: Offset is its log end, LogStart its log start, BrokerEpoch its incarnation (-1:
	// unknown).
	ReplicaID   int32
	BrokerEpoch int64
	LogStart    int64
	// Turn numbers this broker's fetches in their order of arrival. If a follower has concurrent
	// fetches, the one with the highest Turn says where its log ends.
	Turn int64
	// Compaction is what a follower has reported of its compaction state.
	Compaction compaction.State
	// BuildsLog gives a consumer all batches, as a follower gets them. A mirror learns the sequences of producers from the empty batches
	// that storage.Log.ReadForClients hides.
	BuildsLog bool
	// OnlyDue ends a consumer's read at the due offset, if the topic has delivery.delay.ms. The result then has that offset as its
	// high watermark and last stable offset. Whoever copies or measures the log leaves it unset.
	OnlyDue bool
	// OldClient is for a client that may advance only by records; see storage.Log.ReadForOldClients.
	OldClient bool
	// NoEmptyPairs is for a client that may be segmentio/kafka-go; see storage.Log.ReadForClients.
	NoEmptyPairs bool
	// AllowFollower lets a consumer read from a replica that does not lead (KIP-392).
	AllowFollower bool
	// Rack is where the consumer says it is; empty for anywhere.
	Rack string
}

// ReadResult is the result of a Read. On error only the offsets may be set.
type ReadResult struct {
	// Slice holds the batches, possibly none. The reader must Release it.
	Slice                                                         storage.Slice
	HighWatermark, LastStableOffset, LogStartOffset, LogEndOffset int64
	// Aborted lists the aborted transactions in the slice for a read_committed reader; nil for
	// others.
	Aborted []storage.AbortedTxn
	// Diverging is set when the reader's log is not a prefix of ours. Nothing is read then.
	Diverging *EpochEnd
	// PreferredReplica is where the consumer should rather read; -1 for here.
	PreferredReplica int32
	// Throttled means that there was more for the follower, which has to wait (KIP-73). Nothing
	// signals the end of the wait, so the caller must read again later.
	Throttled bool
	// Late means that a fetch with a later Turn came first, so this one does not count as progress.
	// The follower may not send this position again by itself, so its session must read again.
	Late bool
	// Urgent means that a follower must get its records at once and directly, even if it has asked for the bucket.
	Urgent bool
	// Compaction is the leader's compaction state, for a follower. StartOver says why the follower has to copy the log again; nothing is
	// read then.
	Compaction compaction.State
	StartOver  compaction.Reason
	// move is not nil if the follower is a new replica of the balancer's; see CountMoved.
	move *movingCopy
}

func nothingRead() ReadResult {
	return ReadResult{HighWatermark: Unknown, LastStableOffset: Unknown, LogStartOffset: Unknown, LogEndOffset: Unknown, PreferredReplica: -1}
}

// Read returns batches from an offset on up to the bound of the reader.
//
// Errors: OFFSET_OUT_OF_RANGE, NOT_LEADER_OR_FOLLOWER, FENCED_LEADER_EPOCH, UNKNOWN_LEADER_EPOCH,
// KAFKA_STORAGE_ERROR, UNKNOWN_TOPIC_OR_PARTITION, and Pending if a consumer's records are being loaded from the bucket.
func (p *Partition) Read(o ReadOptions) (ReadResult, error) {
	if p.Stalled() {
		return nothingRead(), errStalled
	}
	p.role.RLock()
	defer p.role.RUnlock()
	log, err := p.readable(o.CurrentLeaderEpoch, o.AllowFollower && o.ReplicaID < 0)
	if err != nil {
		return nothingRead(), err
	}
	l := p.leadership.Load() // nil only for a consumer that reads from a follower
	if o.ReplicaID >= 0 {
		return l.readForFollower(log, &o)
	}
	if l == nil && !p.servesConsumers() {
		return nothingRead(), errStoppedCopying
	}
	res := p.offsets(log, o.ReplicaID)
	if o.OnlyDue {
		if err := p.limitToDue(log, o.Offset, &res); err != nil {
			return res, err
		}
	}
	if res.Diverging, err = p.diverging(log, &o); err != nil || res.Diverging != nil {
		return res, err
	}
	if o.Rack != "" && l != nil {
		if res.PreferredReplica = l.preferred(o); res.PreferredReplica >= 0 {
			return res, nil
		}
	}
	if o.Offset > res.LogEndOffset && p.mayBeAhead() {
		return res, nil // it has read further at the source, and waits for the shadow
	}
	reading := p.beginRequest()
	var fromBucket bool
	res.Slice, res.Aborted, fromBucket, err = p.readWithCold(log, &o, res.end(BoundOf(o.ReplicaID, o.Isolation)))
	if reading.End(); err != nil {
		if o.Offset > res.LogEndOffset && l != nil && p.isIsolated() {
			// A new leader may have what this one lacks. A consumer that is told that its position
			// does not exist would start over, one that is sent away finds the new leader.
			err = kerr.NotLeaderForPartition
		}
		return res, err
	}
	if o.Isolation != 1 {
		res.Aborted = nil
	} else if res.Slice.Len > 0 && !fromBucket {
		res.Aborted, err = res.Slice.Aborted()
	}
	if err != nil {
		res.dropRecords()
	}
	return res, err
}

// readForFollower is Read for a follower. The caller holds role.
//
// The response carries the compaction state that the log had during the whole read. An earlier state would hide gaps that the records
// have, and a later state would call records clean that are not.
func (l *leadership) readForFollower(log *storage.Log, o *ReadOptions) (res ReadResult, err error) {
	var own *compaction.State
	for {
		own, res = log.Compaction(), l.offsets(log, o.ReplicaID)
		if res.StartOver, err = l.judge(log, o, own); err != nil || res.StartOver != compaction.None {
			return res, err
		}
		if res.Diverging, err = l.diverging(log, o); err != nil || res.Diverging != nil {
			return res, err
		}
		reading := l.beginRequest()
		res.Slice, err = log.Read(o.Offset, o.MaxBytes, res.LogEndOffset, o.MinOneBatch)
		if reading.End(); err != nil {
			return res, err
		}
		if log.Compaction() == own {
			break
		}
		res.dropRecords()
	}
	if err := l.progressed(o, own, &res); err != nil {
		res.dropRecords()
		return res, err
	}
	res.Urgent = l.urgent()
	if res.Slice.Len > 0 && (l.mustWait(o.ReplicaID) || l.moveMustWait(o.ReplicaID, &res)) {
		res.Throttled = true
		res.dropRecords()
	}
	return res, nil
}

func (r *ReadResult) dropRecords() {
	r.Slice.Release()
	r.Slice = storage.Slice{}
}

// mustWait reports whether a follower gets nothing now, because its partition is throttled and it
// is not in sync. A follower that is proposed for the in-sync set counts as in sync, since the high
// watermark already waits for it. A move of the balancer has only its own throttle. The caller holds role.
func (l *leadership) mustWait(follower int32) bool {
	if !l.throttledAsLeader.Load() || l.copyTo(follower) != nil || !l.env.leaderThrottle.exceeded() {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return !l.countedISR().InMaximal(follower)
}

// readable returns the log if the reader's epoch fits and this replica may serve it. The caller
// holds role.
func (p *Partition) readable(epoch int32, allowFollower bool) (*storage.Log, error) {
	log, err := p.usable()
	if err != nil {
		return nil, err
	}
	if err := CheckEpoch(epoch, p.state.leaderEpoch); err != nil {
		return nil, err
	}
	if p.leadership.Load() == nil && !allowFollower {
		return nil, kerr.NotLeaderForPartition
	}
	return log, nil
}

// offsets reads the offsets from the smallest to the largest, so that they stay in order during
// concurrent appends.
func (p *Partition) offsets(log *storage.Log, replicaID int32) ReadResult {
	res := ReadResult{PreferredReplica: -1}
	res.LogStartOffset = p.startFor(log, replicaID)
	res.LastStableOffset = log.LastStableOffset()
	res.HighWatermark = max(p.highWatermark(), res.LastStableOffset)
	res.LogEndOffset = max(log.LogEndOffset(), res.HighWatermark)
	return res
}

// startFor is the log start that a reader is told. Followers copy only what is on disk.
func (p *Partition) startFor(log *storage.Log, replicaID int32) int64 {
	if replicaID >= 0 {
		return log.LogStartOffset()
	}
	if start := log.LogStartOffset(); gapHasExpired(log, p.Tier(), start) && p.isLeader() {
		return start // the key is about to get this start
	}
	return p.tierStart(log)
}

// end is the offset below which a reader may read.
func (r *ReadResult) end(b Bound) int64 {
	switch b {
	case BoundLastStable:
		return r.LastStableOffset
	case BoundLogEnd:
		return r.LogEndOffset
	case BoundHighWatermark:
	}
	return r.HighWatermark
}

// diverging compares the reader's last epoch with the log, see Diverges.
func (p *Partition) diverging(log *storage.Log, o *ReadOptions) (*EpochEnd, error) {
	if o.LastFetchedEpoch == NoEpoch {
		return p.divergingWithoutEpoch(log, o), nil
	}
	var (
		ends EpochEnd
		err  error
	)
	if o.ReplicaID >= 0 {
		ends = p.epochEndForReplica(log, o.LastFetchedEpoch, o.Offset)
	} else {
		ends, err = p.epochEndWithCold(log, o.LastFetchedEpoch)
	}
	switch {
	case err != nil:
		return nil, err
	case ends == noEpochEnd:
		return nil, fmt.Errorf("%w: the end of epoch %d is not known", kerr.OffsetOutOfRange, o.LastFetchedEpoch)
	case o.Offset < p.startFor(log, o.ReplicaID):
		return nil, fmt.Errorf("%w: %d is below the log start", kerr.OffsetOutOfRange, o.Offset)
	case Diverges(ends, o.LastFetchedEpoch, o.Offset):
		return &ends, nil
	}
	return nil, nil
}

// divergingWithoutEpoch sends an empty follower back to the leader's log start. A power cut can leave a follower with a higher log
// start and nothing else. A later leader may have used the offsets in between again, and the follower would hide those records.
func (p *Partition) divergingWithoutEpoch(log *storage.Log, o *ReadOptions) *EpochEnd {
	start := log.LogStartOffset()
	if o.ReplicaID < 0 || o.LogStart < o.Offset || o.Offset <= start || slices.Contains(p.state.isr, o.ReplicaID) {
		return nil
	}
	return &EpochEnd{Epoch: max(log.EpochAt(start), 0), EndOffset: start}
}

// progressed notes a follower's fetch, unless it is late, and completes the response. The caller holds role.
//
// A follower that gives up a request begins a new session with the next. Until its wait is over the
// old request is read again whenever something is appended, with the position that the follower had
// when it asked. If that counted, the follower would stay at that position for good, because its
// new session does not repeat a position that it has sent.
func (l *leadership) progressed(o *ReadOptions, own *compaction.State, res *ReadResult) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	i := slices.IndexFunc(l.followers, func(r Replica) bool { return r.ID == o.ReplicaID })
	if i < 0 {
		// The follower's metadata or ours is older than the assignment. If its leader epoch is
		// right, ours is older, and the follower should retry.
		if o.CurrentLeaderEpoch != NoEpoch {
			return kerr.UnknownLeaderEpoch
		}
		return kerr.NotLeaderForPartition
	}
	r := &l.followers[i]
	if o.BrokerEpoch != Unknown && o.BrokerEpoch < r.BrokerEpoch {
		// This is a delayed request from a process that has been replaced.
		return kerr.NotLeaderForPartition
	}
	if own != nil {
		res.Compaction = l.stateFor(o, own, res)
	}
	if res.Late = o.Turn < r.Turn; res.Late {
		return nil
	}
	back := o.Offset < r.LogEnd
	before := *r
	*r = r.Fetched(o.Offset, o.LogStart, res.LogEndOffset, l.state.leaderEpoch, o.BrokerEpoch, l.env.clockMs())
	r.Turn, r.KeptUpMs = o.Turn, 0
	if own != nil {
		l.noteClean(r, o, own)
	}
	if !slices.Contains(l.state.isr, r.ID) {
		r.KeptUpMs = r.keptUpSince(before, l.env.maxLagMs)
	}
	l.wakeups = o.Wakeups
	l.advance()
	l.wakeups = nil
	l.lowMoved()
	l.inviteFollowers()
	if back {
		// The follower truncated its log, or gave up the request before it arrived. Its session
		// knows which.
		l.wakeAll()
	}
	return nil
}

// FarBehind guesses whether the records at offset may have left the page cache. It takes no lock.
func (p *Partition) FarBehind(offset int64) bool { return p.watermark.Load()-offset > 1000 }

// ReadBytes copies whole batches from offset on up to the log end, about maxBytes of them but at
// least one if there is any. It appends them to dst and also returns the offset after them.
// Coordinators load their state this way. It reads whatever is in the log, committed or not, from
// any replica. Below the local log start of a tiered partition it reads the bucket, and may return Pending.
func (p *Partition) ReadBytes(dst []byte, offset int64, maxBytes int) (batches []byte, next int64, err error) {
	p.role.RLock()
	defer p.role.RUnlock()
	log, err := p.usable()
	if err != nil {
		return dst, offset, err
	}
	slice, _, _, err := p.readWithCold(log, &ReadOptions{Offset: offset, MaxBytes: maxBytes, MinOneBatch: true}, log.LogEndOffset())
	if err != nil {
		return dst, offset, err
	}
	return appendWhole(dst, &slice, offset)
}

// BytesBetween estimates the size of the batches on the disk between two offsets, without reading them.
func (p *Partition) BytesBetween(from, to int64) (int64, error) {
	p.role.RLock()
	defer p.role.RUnlock()
	log, err := p.usable()
	if err != nil {
		return 0, err
	}
	after, err := log.BytesFrom(to)
	if err != nil {
		return 0, err
	}
	all, err := log.BytesFrom(from)
	return all - after, err
}

// Special timestamps of ListOffsets.
const (
	TimestampLatest                = -1
	TimestampEarliest              = -2
	TimestampMax                   = -3 // KIP-734
	TimestampEarliestLocal         = -4 // KIP-405
	TimestampLatestTiered          = -5 // KIP-1005
	TimestampEarliestPendingUpload = -6 // KIP-1023
)

// ListOptions goes with ListOffset; -1 if the client does not send a value.
type ListOptions struct {
	ReplicaID          int32
	Isolation          int8
	CurrentLeaderEpoch int32
	// OnlyDue leaves out the records that wait for their delay.
	OnlyDue bool
}

// ListedOffset is the result of ListOffset; all three fields are -1 when there is no such offset.
type ListedOffset struct {
	Timestamp, Offset int64
	LeaderEpoch       int32
}

var notListed = ListedOffset{Timestamp: Unknown, Offset: Unknown, LeaderEpoch: NoEpoch}

// lagsBehindEpochStart says that the previous leader may have reported higher offsets than this one would. The caller holds role.
func (l *leadership) lagsBehindEpochStart(log *storage.Log) bool {
	return max(l.highWatermark(), log.LastStableOffset()) < l.epochStart || l.stableIsStale.Load()
}

// ListOffset finds the first offset with a timestamp of at least ts, or the offset that one of the
// special timestamps stands for.
//
// A leader whose high watermark is still below the start of its epoch does not know yet how far its
// predecessor had committed. For the latest offset and for offsets beyond the watermark, the result
// is then OFFSET_NOT_AVAILABLE rather than an offset lower than one returned before (KIP-207).
// The error is Pending while the leader's own sync holds that watermark back, and while a search by time waits for the bucket.
func (p *Partition) ListOffset(ts int64, o ListOptions) (ListedOffset, error) {
	p.role.RLock()
	defer p.role.RUnlock()
	wasSynced := p.hasSyncedInheritedLog()
	found, err := p.listOffset(ts, o)
	if errors.Is(err, kerr.OffsetNotAvailable) && !wasSynced {
		return notListed, p.pendingSync()
	}
	return found, err
}

func (p *Partition) listOffset(ts int64, o ListOptions) (ListedOffset, error) {
	const debuggingReplica = -2
	log, err := p.readable(o.CurrentLeaderEpoch, o.ReplicaID == debuggingReplica)
	if err != nil {
		return notListed, err
	}
	var lagging error
	if l := p.leadership.Load(); o.ReplicaID < 0 && l != nil && (l.lagsBehindEpochStart(log) || p.isIsolated()) {
		lagging = kerr.OffsetNotAvailable
	}
	at := p.offsets(log, o.ReplicaID) // after the check, so that the offsets are not older than what was checked
	upTo := at.end(BoundOf(o.ReplicaID, o.Isolation))
	if o.ReplicaID == debuggingReplica {
		upTo = at.LogEndOffset // as in Kafka
	}
	if o.OnlyDue && (ts >= TimestampLatest || ts == TimestampMax) {
		if upTo, err = p.listedEnd(log, upTo); err != nil {
			return notListed, err
		}
	}
	switch ts {
	case TimestampLatest:
		return ListedOffset{Unknown, upTo, p.state.leaderEpoch}, lagging
	case TimestampEarliest, TimestampEarliestLocal:
		start := at.LogStartOffset
		if o.ReplicaID >= 0 { // a follower that begins here needs the epoch of the record before
			return ListedOffset{Unknown, start, log.EpochAt(start - 1)}, nil
		}
		if ts == TimestampEarliestLocal {
			start = max(start, log.LogStartOffset())
		}
		return ListedOffset{Unknown, start, p.startEpoch(log, start)}, nil
	case TimestampLatestTiered, TimestampEarliestPendingUpload:
		if found := p.copiedOffset(log, ts); found.Offset < upTo { // as in Kafka, the offset is that of a readable record
			return found, nil
		}
		return notListed, nil
	}
	found, ok, err := p.searchTime(log, ts, at.LogEndOffset)
	switch {
	case err != nil:
		return notListed, err
	case ok && found.Offset < upTo:
		return ListedOffset{found.Timestamp, found.Offset, found.LeaderEpoch}, nil
	}
	return notListed, lagging // where this log has none, a new leader's may
}

// EpochEnd serves OffsetForLeaderEpoch (KIP-101, KIP-279): it returns the largest epoch not above the
// requested epoch, and that epoch's end offset; -1 and -1 when they are not known. For an epoch that ended in
// the cold records, it returns Pending while it waits for the bucket.
func (p *Partition) EpochEnd(currentLeaderEpoch, epoch int32) (EpochEnd, error) {
	p.role.RLock()
	defer p.role.RUnlock()
	log, err := p.readable(currentLeaderEpoch, false)
	if err != nil {
		return noEpochEnd, err
	}
	return p.epochEndWithCold(log, epoch)
}

// ActiveProducers lists the producers the log remembers; only the leader is asked.
func (p *Partition) ActiveProducers() ([]storage.ProducerState, error) {
	p.role.RLock()
	defer p.role.RUnlock()
	log, err := p.ledLog()
	if err != nil {
		return nil, err
	}
	return log.ActiveProducers(), nil
}

// appendWhole appends the whole batches of a slice that was read at offset to dst, and releases the slice.
func appendWhole(dst []byte, slice *storage.Slice, offset int64) (_ []byte, next int64, err error) {
	defer slice.Release()
	begin := len(dst)
	if dst, err = slice.AppendTo(dst); err != nil {
		return dst[:begin], offset, err
	}
	end := begin
	for end < len(dst) {
		batch, _, err := protocol.NextBatch(dst[end:])
		if err != nil {
			break // the cut of maxBytes
		}
		end += len(batch)
		offset = batch.LastOffset() + 1
	}
	return dst[:end], offset, nil
}

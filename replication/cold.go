package replication

import (
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/storage"
)

// This file has the reads of cold records: those of a tiered partition from the log start to the local log start, which only the
// bucket has. One rule covers all readers: a method of Partition never waits for the bucket, and never returns an empty result for
// data that is not in memory yet. It starts a load and returns the error Pending.

// Cold reads cold records; replication/tier implements it. Its methods are called under a partition's lock, so they respond from
// memory or return Pending. Every other error is ErrColdRead.
type Cold interface {
	// Read is like storage.Log.Read for an offset below the key's End. It also returns the aborted transactions in the slice.
	Read(log ColdLog, offset int64, maxBytes int, upTo int64, minOneBatch bool) (storage.Slice, []storage.AbortedTxn, error)
	// OffsetForTime returns the first cold record whose timestamp is ts or later. The offset is Unknown if there is none.
	OffsetForTime(log ColdLog, ts int64) (storage.TimestampOffset, error)
	// MaxTime returns the greatest timestamp of the objects that have cold records, or -1.
	MaxTime(log ColdLog) (int64, error)
	// TimeNear returns the timestamp of a record at most one chunk before an offset, and loads no records.
	TimeNear(log ColdLog, offset int64) (int64, error)
	// EpochEnd is like storage.Log.EndOffsetForEpoch. The offset is Unknown if the bucket has no later epoch.
	EpochEnd(log ColdLog, epoch int32) (EpochEnd, error)
}

// ColdLog describes the cold records of a partition at one moment.
type ColdLog struct {
	Topic     string
	Partition int32
	Key       *metadata.Tier
	// End is where the cold records end: the local log start, or the key's End if that is lower.
	End int64
	// Local is the replica's log, which bounds the memory for decompressing batches.
	Local *storage.Log
	// Arrived is called when a load has ended that a reader of the partition may wait for. It does not block.
	Arrived func()
	// OnlyLoaded and Turn are ReadOptions.OnlyLoaded and ReadOptions.ColdTurn.
	OnlyLoaded bool
	Turn       int64
}

// noBucket is the Cold of a broker without remote.storage.url.
type noBucket struct{}

var errNoBucket = fmt.Errorf("%w: the records are in a bucket, and this broker has no remote.storage.url", ErrColdRead)

func (noBucket) Read(ColdLog, int64, int, int64, bool) (storage.Slice, []storage.AbortedTxn, error) {
	return storage.Slice{}, nil, errNoBucket
}

func (noBucket) OffsetForTime(ColdLog, int64) (storage.TimestampOffset, error) {
	return storage.TimestampOffset{}, errNoBucket
}
func (noBucket) MaxTime(ColdLog) (int64, error)            { return 0, errNoBucket }
func (noBucket) TimeNear(ColdLog, int64) (int64, error)    { return 0, errNoBucket }
func (noBucket) EpochEnd(ColdLog, int32) (EpochEnd, error) { return noEpochEnd, errNoBucket }

func (p *Partition) cold() Cold {
	if p.env.cold == nil {
		return noBucket{}
	}
	return p.env.cold
}

// coldLog reports false if the partition has no cold records. Retention may raise the local log start at any time, but only up to
// the End of a key that the partition already has. So the key is read second, and covers what the log has lost.
func (p *Partition) coldLog(log *storage.Log) (ColdLog, bool) {
	localStart := log.LogStartOffset()
	key := p.Tier()
	if !key.IsTiered() || key.Start >= min(localStart, key.End) {
		return ColdLog{}, false
	}
	return ColdLog{Topic: p.topic, Partition: p.index, Key: key, End: min(localStart, key.End), Local: log, Arrived: p.arrived}, true
}

// readWithCold reads for a consumer, from the disk or from the bucket but never from both. fromBucket says that aborted has the
// aborted transactions of the slice. The caller holds role.
func (p *Partition) readWithCold(log *storage.Log, o *ReadOptions, upTo int64) (
	slice storage.Slice, aborted []storage.AbortedTxn, fromBucket bool, err error,
) {
	offset, maxBytes, minOneBatch := o.Offset, o.MaxBytes, o.MinOneBatch
	if key := p.Tier(); key.IsTiered() && offset < key.Start {
		return slice, nil, false, fmt.Errorf("%w: %d is below the log start %d", kerr.OffsetOutOfRange, offset, key.Start)
	}
	belowDisk := func() bool { return offset < log.LogStartOffset() && offset >= p.tierStart(log) }
	for {
		if !belowDisk() {
			switch {
			case o.BuildsLog:
				slice, err = log.Read(offset, maxBytes, upTo, minOneBatch)
			case o.OldClient:
				slice, err = log.ReadForOldClients(offset, maxBytes, upTo, minOneBatch, o.NoEmptyPairs)
			default:
				slice, err = log.ReadForClients(offset, maxBytes, upTo, minOneBatch, o.NoEmptyPairs)
			}
			if err == nil || !errors.Is(err, kerr.OffsetOutOfRange) || !belowDisk() { // retention may just have passed the offset
				return slice, nil, false, err
			}
		}
		if cold, ok := p.coldLog(log); ok && offset < cold.End {
			if next := min(p.afterGivenUp(offset), cold.End); next > offset {
				offset = next
				continue
			}
			cold.OnlyLoaded, cold.Turn = o.OnlyLoaded, o.ColdTurn
			slice, aborted, err = p.cold().Read(cold, offset, maxBytes, upTo, minOneBatch)
			if err == nil && slice.Len > 0 && !o.BuildsLog { // the topic may once have been compacted
				if offset = log.FitForClients(&slice, upTo, o.NoEmptyPairs); offset < upTo {
					slice.Release()
					continue
				}
			}
			return slice, aborted, true, err
		}
		if !p.isLeader() {
			// A follower learns the local log start from its leader, possibly before the key that has the records below it.
			return slice, nil, false, kerr.NotLeaderForPartition
		}
		if err := p.gapAfterKey(log); err != nil {
			return slice, nil, false, err
		}
		// The key has changed meanwhile.
	}
}

// noteGivenUp keeps the lost offsets that a restore or an undelete has given up. They are in the metadata before the partition is.
func (p *Partition) noteGivenUp(img *metadata.Image) {
	gaps := img.Gaps(metadata.PartitionID{Topic: metadata.ID(p.id), Partition: p.index})
	if lost := slices.DeleteFunc(gaps, func(g metadata.Gap) bool { return !g.Lost }); len(lost) > 0 {
		p.tier.givenUp.Store(new(lost))
	}
}

// afterGivenUp returns the end of the given-up offsets among which an offset lies, or else the offset.
func (p *Partition) afterGivenUp(offset int64) int64 {
	if gaps := p.tier.givenUp.Load(); gaps != nil {
		for _, g := range *gaps {
			if g.From <= offset && offset < g.To {
				return g.To
			}
		}
	}
	return offset
}

// gapAfterKey fails if a tiered log begins above the end of its key, as after a restore of the metadata from a file. The records in
// between may well be in the bucket, so no reader may pass them until the copier has added them to the key or raised its start.
func (p *Partition) gapAfterKey(log *storage.Log) error {
	localStart := log.LogStartOffset() // before the key; see coldLog
	if key := p.Tier(); key.IsTiered() && key.End < localStart {
		return fmt.Errorf("%w: the offsets %d to %d of %s have yet to be found in the bucket",
			ErrColdRead, key.End, localStart-1, p.TopicPartition())
	}
	return nil
}

// gapHasExpired says that a log starts above the end of its key because of its own retention before the topic became tiered.
func gapHasExpired(log *storage.Log, key *metadata.Tier, localStart int64) bool {
	return key.IsTiered() && key.End < localStart && localStart <= key.UntieredEnd && localStart == log.ExpiredTo()
}

// searchTime finds the record for a timestamp of ListOffsets, or for TimestampMax. The caller holds role.
func (p *Partition) searchTime(log *storage.Log, ts, upTo int64) (found storage.TimestampOffset, ok bool, err error) {
	if err := p.gapAfterKey(log); err != nil && !gapHasExpired(log, p.Tier(), log.LogStartOffset()) {
		return found, false, err
	}
	// The disk comes first, because records move from there to the cold part at any time, and never back.
	if ts == TimestampMax {
		found, ok, err = log.MaxTimestampOffset()
	} else {
		found, ok, err = log.OffsetForTimestamp(ts, upTo)
	}
	cold, hasCold := p.coldLog(log)
	if err != nil || !hasCold {
		return found, ok, err
	}
	newestCold := p.tier.times.newest(cold)
	if ts == TimestampMax {
		if ok && found.Timestamp > newestCold {
			return found, true, nil
		}
		if ts, err = p.cold().MaxTime(cold); err != nil || ts < 0 || ok && found.Timestamp > ts {
			return found, ok, err
		}
	}
	if ts > newestCold {
		return found, ok, nil
	}
	earlier, err := p.cold().OffsetForTime(cold, ts)
	if err != nil || earlier.Offset != Unknown {
		return earlier, err == nil, err
	}
	return found, ok, nil
}

// epochEndWithCold is epochEnd for a log whose disk has forgotten the epochs of the cold records. The caller holds role.
func (p *Partition) epochEndWithCold(log *storage.Log, epoch int32) (EpochEnd, error) {
	local := p.epochEnd(log, epoch)
	cold, hasCold := p.coldLog(log)
	if !hasCold || epoch < 0 || epoch >= log.LatestEpoch() && local != noEpochEnd {
		return local, nil
	}
	// The disk also knows the epoch of the record before its first.
	start := log.LogStartOffset()
	if first := log.EpochAt(start); first >= 0 && (epoch >= first || epoch == log.EpochAt(start-1)) {
		return local, nil
	}
	if local.EndOffset > start && log.EpochAt(local.EndOffset-1) >= 0 {
		return local, nil // the log begins with a gap, as after an undelete
	}
	end := EpochEnd{cold.Key.Epoch, Unknown}
	if end.Epoch < 0 || epoch < end.Epoch {
		var err error
		if end, err = p.cold().EpochEnd(cold, epoch); err != nil {
			return noEpochEnd, err
		}
	}
	if end.EndOffset != Unknown {
		return end, nil
	}
	if local == noEpochEnd {
		return local, nil
	}
	return EpochEnd{end.Epoch, local.EndOffset}, nil
}

// startEpoch is the leader epoch of the record at the log start. For a cold record it is mostly unknown: monitoring tools ask for the
// start of every partition all the time, and must neither wait for the bucket nor cause requests to it. The caller holds role.
func (p *Partition) startEpoch(log *storage.Log, start int64) int32 {
	if cold, hasCold := p.coldLog(log); hasCold && cold.Key.Epoch == 0 {
		return 0
	}
	return log.EpochAt(start)
}

// copiedOffset serves the two timestamps of ListOffsets that ask how far a tiered partition is copied. The caller holds role.
func (p *Partition) copiedOffset(log *storage.Log, ts int64) ListedOffset {
	switch key := p.Tier(); {
	case key.IsTiered() && ts == TimestampEarliestPendingUpload:
		return ListedOffset{Unknown, key.End, log.EpochAt(key.End)}
	case key.IsTiered() && key.Start < key.End:
		return ListedOffset{Unknown, key.End - 1, key.Epoch}
	case ts == TimestampEarliestPendingUpload && log.Config().Remote.Tiered:
		start := log.LogStartOffset()
		return ListedOffset{Unknown, start, log.EpochAt(start)}
	}
	return notListed
}

// ColdTime returns about the timestamp of the cold record at an offset, without loading records. It reports false if the record is
// not cold.
func (p *Partition) ColdTime(offset int64) (ts int64, isCold bool, err error) {
	p.role.RLock()
	defer p.role.RUnlock()
	log, err := p.usable()
	if err != nil {
		return 0, false, err
	}
	cold, hasCold := p.coldLog(log)
	if !hasCold || offset >= cold.End {
		return 0, false, nil
	}
	ts, err = p.cold().TimeNear(cold, max(offset, cold.Key.Start))
	return ts, true, err
}

// arrived wakes the consumers of the partition. Followers never read cold records.
func (p *Partition) arrived() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.wakeConsumers()
}

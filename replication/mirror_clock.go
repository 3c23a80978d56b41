package replication

import (
	"sync/atomic"
	"time"

	"github.com/gregor-broker/gregor/internal/compaction"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage"
)

// The leader of a shadow decides by the clock whether it has missed a removal, because its source sends no compaction state.
//
// Compaction removes tombstones and transaction markers after delete.retention.ms, and the source keeps nothing for a link that lags.
// A log that has a record and never gets the tombstone or the marker that cancels it would show a deleted key or an aborted record, or
// keep a transaction open for good. So a leader that catches up with a log older than delete.retention.ms, and then meets a gap in the
// source's offsets, sets its log aside and starts empty (mirror_removals.go).
//
// The leader decides from its own log and the fetched batches alone. So the test needs no stored state and no help from the source, and
// holds after restarts and leader changes. The price is that the leader cannot tell what the gap held, and starts over also if the gap
// held only superseded records.

// maxCopyPause is the longest time without a response after which a copy still counts as uninterrupted. A throttle can hold a
// fetcher back for all of its windows.
func (e *environment) maxCopyPause() time.Duration {
	pause := 2 * time.Minute
	if t := e.followerThrottle; t != nil {
		pause += t.recent.Length()
	}
	return pause
}

// catchUp is what a replica knows of the tombstones and markers that its log may have missed. That is a fact about the log, which
// no change of role undoes.
type catchUp struct {
	// unbroken is not nil during an uninterrupted copy into an empty log. Such a copy passes all gaps, because a second one would take
	// as long.
	unbroken atomic.Pointer[unbrokenCopy]
	// wasOld says that the log was older than delete.retention.ms at some time during the present catching up.
	wasOld atomic.Bool
}

// unbrokenCopy has the time of the source's last response.
type unbrokenCopy struct{ heardMs atomic.Int64 }

// copyContinues notes that the source has responded, and reports whether the replica is in an unbroken copy.
func (p *Partition) copyContinues() bool {
	c := p.catchUp.unbroken.Load()
	if c == nil {
		return false
	}
	now := p.env.clockMs()
	if now-c.heardMs.Swap(now) > p.env.maxCopyPause().Milliseconds() {
		p.catchUp.unbroken.Store(nil)
		return false
	}
	return true
}

// admitByClock is admit for the leader of a shadow. The caller holds role.
func (l *leadership) admitByClock(log *storage.Log, f *Fetched) error {
	if l.missesRemoval(log, f) || l.laggedPastRemoval(log, f) {
		return mustStartOver{compaction.Lag}
	}
	return nil
}

// missesRemoval reports whether the log may miss a tombstone or a marker if a response is appended. It must be called with each
// response, before the append. The caller holds role.
func (l *leadership) missesRemoval(log *storage.Log, f *Fetched) bool {
	if log.LogEndOffset() >= f.HighWatermark {
		l.catchUp.unbroken.Store(nil)
		l.catchUp.wasOld.Store(false)
		return false
	}
	if l.copyContinues() {
		return false
	}
	age, hasRecords := log.AgeOfEndMs(l.env.now(), l.timestampsAheadMs(log))
	if !hasRecords {
		c := new(unbrokenCopy)
		c.heardMs.Store(l.env.clockMs())
		l.catchUp.unbroken.Store(c)
		l.catchUp.wasOld.Store(false)
		return false
	}
	// The records that an old log has copied since do not make it young: their timestamps may lie in the future.
	if !l.catchUp.wasOld.Load() && age < deleteRetentionMs(log, f) {
		return false
	}
	l.catchUp.wasOld.Store(true)
	gap, found := firstRemoval(log, f.Records)
	return found && gap < f.HighWatermark
}

// deleteRetentionMs is for how long the source may have kept tombstones. It may have lowered the setting during an
// interruption, and the copied setting arrives later than the records.
func deleteRetentionMs(log *storage.Log, f *Fetched) int64 {
	if f.SourceDeleteRetentionMs != nil {
		return min(log.Config().DeleteRetentionMs, *f.SourceDeleteRetentionMs)
	}
	return log.Config().DeleteRetentionMs
}

// laggedPastRemoval reports whether a shadow that was complete has lagged for delete.retention.ms, and now meets a gap.
// A first copy does not count, because a second one would take as long. The caller holds role.
func (l *leadership) laggedPastRemoval(log *storage.Log, f *Fetched) bool {
	l.mu.Lock()
	wasWhole, lag := l.copying.wasWhole, l.env.elapsed()-l.copying.caughtUp
	l.mu.Unlock()
	if !wasWhole || log.LatestEpoch() == NoEpoch || lag.Milliseconds() < deleteRetentionMs(log, f) {
		return false
	}
	gap, found := firstRemoval(log, f.Records)
	return found && gap < f.HighWatermark
}

// mostSourceTimestampsAhead is Kafka 4's default for message.timestamp.after.max.ms. By Kafka 3's, which is unlimited, every log is old.
const mostSourceTimestampsAhead = time.Hour

// timestampsAheadMs is how much older than its timestamp the newest record may be. The leader of a shadow that was complete has measured
// its lag, and needs no such margin. The caller holds role.
func (l *leadership) timestampsAheadMs(log *storage.Log) int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.copying.wasWhole {
		return 0
	}
	return min(log.Config().TimestampAfterMaxMs, mostSourceTimestampsAhead.Milliseconds())
}

// firstRemoval returns the first gap in fetched batches that a cleaner may have made. A restore leaves a gap in every log.
// Other gaps count whatever the cleanup policy is, because the policy may have changed.
func firstRemoval(log *storage.Log, records []byte) (offset int64, found bool) {
	next, compacts := log.LogEndOffset(), log.Config().Compact
	for b := range protocol.Batches(records) {
		ofRestore := !compacts && storage.EndsGapOfRestore(b)
		if gap, found := storage.FirstGap(b, next); found && !ofRestore {
			return gap, true
		}
		next = b.LastOffset() + 1
	}
	return 0, false
}

// confirmEvery is how often a fetcher tells its partitions that the source responds. It is well below maxCopyPause.
const confirmEvery = 15 * time.Second

// confirmCopies is called with each response. A partition that the source throttles can be absent from the responses for a long
// time although it is in the session, and its copy must not count as interrupted.
func (f *fetcher) confirmCopies() {
	if time.Since(f.confirmed) < confirmEvery {
		return
	}
	f.confirmed = time.Now()
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, n := range f.parts {
		if n.failures == 0 && n.inSession {
			n.p.copyContinues()
		}
	}
}

package replication

import (
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/gregor-broker/gregor/internal/compaction"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage"
)

// This file has the rules by the clock, for logs whose leader sends no compaction state. The leader of a mirror topic follows the second
// rule, because its source sends none (mirror_removals.go). Between replicas, they apply only while a log has no compaction state.
//
// Compaction removes tombstones and transaction markers after delete.retention.ms. A replica that has a record and never gets
// the tombstone or the marker that cancels it would show a deleted key or an aborted record, or keep a transaction open for
// good. Two rules prevent that:
//
//   - A leader's cleaner keeps the tombstones and markers that a follower has yet to fetch, while that follower is fetching.
//     So a copy that is not interrupted misses none, however slow it is, and a dead replica holds nothing up.
//   - A follower that begins or resumes catching up with a log older than delete.retention.ms, and then meets a gap in the
//     leader's offsets, sets its log aside and starts empty.
//
// The follower decides from its own log and the fetched batches alone. So the test needs no stored state and no help from the
// leader, and holds after restarts, after leader changes, and with leaders of any version. The price is that the follower
// cannot tell what the gap held, and starts over also if the gap held only superseded records.

// maxCopyPause is the longest time without a response after which a copy still counts as uninterrupted. A throttle can hold a
// follower back for all of its windows.
func (e *environment) maxCopyPause() time.Duration {
	pause := 2 * time.Minute
	if t := e.followerThrottle; t != nil {
		pause += t.recent.Length()
	}
	return pause
}

// laggingFetch is the last fetch of a follower that asked for an offset below the high watermark. The cleaner stays below the
// high watermark, so other followers need nothing kept.
type laggingFetch struct {
	replica      int32
	offset, atMs int64
}

// cleanableBelow is the offset below which a leader's log may have been compacted: its high watermark. A leader that has lost its
// checkpoint begins with its log start in that place, which says nothing. A mirror topic has the gaps of its source anywhere.
// Leader and follower must agree on this offset: the follower relies on the leader's keeping removals until it has reached it.
func (p *Partition) cleanableBelow(highWatermark, logStart int64) int64 {
	if highWatermark <= logStart && p.state.link == nil {
		return math.MaxInt64
	}
	return highWatermark
}

// noteLag is called with each fetch of a follower. What it notes outlasts the leadership: the follower also goes on as before
// if the same process leads in a new epoch. The caller holds mu.
func (l *leadership) noteLag(replica int32, offset, nowMs int64) {
	l.lagging = slices.DeleteFunc(l.lagging, func(f laggingFetch) bool { return f.replica == replica })
	if offset < l.cleanableBelow(l.watermark.Load(), l.log.Load().LogStartOffset()) {
		l.lagging = append(l.lagging, laggingFetch{replica, offset, nowMs})
	}
}

// firstNeededRemoval is the offset from which a fetching follower or the copier still needs tombstones and markers. The leader
// waits longer for a follower's next fetch than the follower relies on.
func (p *Partition) firstNeededRemoval() int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	first := offsetAt(&p.tier.removalsFrom)
	if p.log.Load().Compaction() != nil {
		return first
	}
	for _, f := range p.lagging {
		if p.env.clockMs()-f.atMs <= 2*p.env.maxCopyPause().Milliseconds() {
			first = min(first, f.offset)
		}
	}
	return first
}

// catchUp is what a replica knows of the tombstones and markers that its log may have missed. That is a fact about the log, which
// no change of role undoes, and the leader of a shadow needs it too.
type catchUp struct {
	// unbroken is not nil while this replica catches up and can have missed no tombstone or marker.
	unbroken atomic.Pointer[unbrokenCopy]
	// wasOld says that the log was older than delete.retention.ms at some time during the present catching up.
	wasOld atomic.Bool
}

// unbrokenCopy is a follower's catching up from one process of one leader. It began with a log that had missed nothing, and
// that leader has kept all tombstones and markers for it since.
type unbrokenCopy struct {
	leader      int32
	brokerEpoch int64 // the leader's
	leaderEpoch int32
	heardMs     atomic.Int64
}

// copyContinues notes that the leader has answered, and reports whether the replica is in an unbroken copy.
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

// admitByClock is admit under these rules. The caller holds role.
func (p *Partition) admitByClock(log *storage.Log, f *Fetched) error {
	if l := p.leadership.Load(); p.missesRemoval(log, f) || l != nil && l.laggedPastRemoval(log, f) {
		return mustStartOver{compaction.Lag}
	}
	return nil
}

// missesRemoval reports whether the log may miss a tombstone or a marker if a response is appended. It must be called with each
// response, before the append. The caller holds role.
func (p *Partition) missesRemoval(log *storage.Log, f *Fetched) bool {
	end, cleanable := log.LogEndOffset(), p.cleanableBelow(f.HighWatermark, f.LogStart)
	if end >= cleanable {
		p.catchUp.unbroken.Store(nil) // the leader keeps nothing for a follower that has caught up
		p.catchUp.wasOld.Store(false)
		return false
	}
	leader := p.state.leader
	brokerEpoch, _ := p.env.brokerState(leader)
	if c := p.catchUp.unbroken.Load(); c != nil && c.leader == leader && c.brokerEpoch == brokerEpoch &&
		(p.state.link == nil || p.isLeader() || c.leaderEpoch == p.state.leaderEpoch) && p.copyContinues() { // a shadow's leader starts over in a new epoch
		return false
	}
	// The records that an old log has copied since do not make it young: their timestamps may lie in the future.
	age, hasRecords := log.AgeOfEndMs(p.env.now(), p.timestampsAheadMs(log))
	old := hasRecords && (p.catchUp.wasOld.Load() || age >= deleteRetentionMs(log, f))
	if p.catchUp.wasOld.Store(old); !old {
		var c *unbrokenCopy
		if !hasRecords || !p.isLeader() { // a source keeps nothing for a shadow, whose age therefore counts throughout, except in a first copy
			c = &unbrokenCopy{leader: leader, brokerEpoch: brokerEpoch, leaderEpoch: p.state.leaderEpoch}
			c.heardMs.Store(p.env.clockMs())
		}
		p.catchUp.unbroken.Store(c)
		return false
	}
	p.catchUp.unbroken.Store(nil)
	gap, found := firstRemoval(log, f.Records)
	return found && gap < cleanable
}

// firstRemoval returns the first gap in fetched batches that a cleaner may have made. A restore leaves a gap in every log.
// Other gaps count whatever the cleanup policy is, because the policy may have changed.
func firstRemoval(log *storage.Log, records []byte) (offset int64, found bool) {
	next, compacts := log.LogEndOffset(), log.Config().Compact
	for b, rest, err := protocol.NextBatch(records); err == nil; b, rest, err = protocol.NextBatch(rest) {
		ofRestore := !compacts && storage.EndsGapOfRestore(b)
		if gap, found := storage.FirstGap(b, next); found && !ofRestore {
			return gap, true
		}
		next = b.LastOffset() + 1
	}
	return 0, false
}

// confirmEvery is how often a fetcher tells its partitions that the leader answers. It is well below maxCopyPause.
const confirmEvery = 15 * time.Second

// confirmCopies is called with each response. A partition that the leader throttles can be absent from the responses for a long
// time although the leader sees it in the session, and its copy must not count as interrupted. A partition that the follower's own
// throttle holds back is not in the session, and the leader forgets it.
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

package storage

import (
	"math"
	"time"

	agreed "github.com/gregor-broker/gregor/internal/compaction"
	"github.com/gregor-broker/gregor/protocol"
)

// This file is the cleaner's part in the rules of internal/compaction. batchFilter has the rest of rule C2.

// KeepRemovalsFrom gives the cleaner a function that it calls before each clean, and to plan one: tombstones and markers at or above the
// returned offset stay, however old they are.
func (l *Log) KeepRemovalsFrom(offset func() int64) { l.keepRemovalsFrom.Store(&offset) }

// removalLimits say which tombstones and markers a clean may remove.
type removalLimits struct {
	removeBelow int64
	// followsRules says that removeBelow includes delete.retention.ms. Otherwise the delete horizon of the batch must have passed too.
	followsRules bool
	nowMs        int64
}

func (l *Log) removalLimits(cfg *LogConfig, followsRules bool, nowMs int64) removalLimits {
	limits := removalLimits{removeBelow: math.MaxInt64, followsRules: followsRules, nowMs: nowMs}
	if offset := l.keepRemovalsFrom.Load(); offset != nil {
		limits.removeBelow = (*offset)()
	}
	if followsRules {
		limits.removeBelow = min(limits.removeBelow, l.notes.Load().expiredBelow(nowMs, cfg.DeleteRetentionMs))
	}
	return limits
}

// allow reports whether the tombstones or the marker of a batch may go.
func (m removalLimits) allow(b protocol.Batch) bool {
	return b.LastOffset() < m.removeBelow && (m.followsRules || hasHorizon(b) && b.BaseTimestamp() <= m.nowMs)
}

func (l *Log) lowestClean() int64 {
	if r := l.replicas.Load(); r != nil {
		return (*r).LowestClean()
	}
	return 0
}

// releaseRemovals is rule C1: it raises the removal offset, and starts delete.retention.ms for the tombstones and markers below that offset.
func (l *Log) releaseRemovals(now time.Time) error {
	l.dir.ckptMu.Lock()
	truncations, state := l.truncations, l.Compaction()
	l.dir.ckptMu.Unlock()
	if state == nil {
		return nil
	}
	lowestClean := l.lowestClean()
	if state.Held(lowestClean).Removal <= l.notes.Load().releasedBelow() {
		return nil
	}
	l.housekeepingMu.Lock()
	defer l.housekeepingMu.Unlock()
	if err := l.unchangedSince(truncations); err != nil {
		return err
	}
	next, notes := l.Compaction().Held(lowestClean), *l.notes.Load()
	if next.Removal <= notes.releasedBelow() {
		return nil
	}
	nowMs := max(now.UnixMilli(), l.now().UnixMilli()) // now may be from before the last replica had compacted
	return l.storeCompaction(next, notes.withRelease(release{Offset: next.Removal, TimeMs: nowMs}, l.cfg.Load().DeleteRetentionMs))
}

// beginRules stores the state that covers this clean, before any segment is replaced.
func (c *compaction) beginRules() error {
	l := c.l
	if c.job.state == nil {
		return nil
	}
	hw := l.HighWatermark()
	if err := l.flushTo(hw); err != nil {
		return err
	}
	return c.changeState(func(s agreed.State) agreed.State {
		return s.BeforeClean(agreed.Position{Offset: hw, Epoch: l.EpochAt(hw - 1)})
	})
}

// endRules raises the clean offset when all segments are replaced, and notes what waits in them.
func (c *compaction) endRules(waiting []waitingRun) error {
	l, end := c.l, c.result.end
	if c.job.state == nil {
		return nil
	}
	l.housekeepingMu.Lock()
	err := c.current()
	if err == nil {
		state, notes := l.Compaction(), l.notes.Load().withWaiting(waiting, end)
		if end > state.Clean {
			notes.EarlierCleans = [2]int64{notes.EarlierCleans[1], state.Clean}
		}
		err = l.storeCompaction(state.AfterClean(end), notes)
	}
	l.housekeepingMu.Unlock()
	if err != nil {
		return err
	}
	if r := c.l.replicas.Load(); r != nil {
		(*r).Cleaned()
	}
	return nil
}

func (c *compaction) changeState(rule func(agreed.State) agreed.State) error {
	c.l.housekeepingMu.Lock()
	defer c.l.housekeepingMu.Unlock()
	if err := c.current(); err != nil {
		return err
	}
	return c.l.changeCompaction(rule)
}

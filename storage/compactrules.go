package storage

import (
	"math"
	"time"

	agreed "github.com/gregor-broker/gregor/internal/compaction"
	"github.com/gregor-broker/gregor/storage/cleaner"
)

// This file is the cleaner's part in the rules of internal/compaction. cleaner.Filter has the rest of rule C2.

// KeepRemovalsFrom gives the cleaner a function that it calls before each clean, and to plan one: tombstones and markers at or above the
// returned offset stay, however old they are.
func (l *Log) KeepRemovalsFrom(offset func() int64) { l.keepRemovalsFrom.Store(&offset) }

func (l *Log) removalLimits(cfg *LogConfig, followsRules bool, nowMs int64) cleaner.RemovalLimits {
	limits := cleaner.RemovalLimits{RemoveBelow: math.MaxInt64, FollowsRules: followsRules, NowMs: nowMs}
	if offset := l.keepRemovalsFrom.Load(); offset != nil {
		limits.RemoveBelow = (*offset)()
	}
	if followsRules {
		limits.RemoveBelow = min(limits.RemoveBelow, l.notes.Load().ExpiredBelow(nowMs, cfg.DeleteRetentionMs))
	}
	return limits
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
	if state.Held(lowestClean).Removal <= l.notes.Load().ReleasedBelow() {
		return nil
	}
	l.housekeepingMu.Lock()
	defer l.housekeepingMu.Unlock()
	if err := l.unchangedSince(truncations); err != nil {
		return err
	}
	next, notes := l.Compaction().Held(lowestClean), *l.notes.Load()
	if next.Removal <= notes.ReleasedBelow() {
		return nil
	}
	nowMs := max(now.UnixMilli(), l.now().UnixMilli()) // now may be from before the last replica had compacted
	return l.storeCompaction(next, notes.WithRelease(cleaner.Release{Offset: next.Removal, TimeMs: nowMs}, l.cfg.Load().DeleteRetentionMs))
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
func (c *compaction) endRules(waiting []cleaner.WaitingRun) error {
	l, end := c.l, c.result.End
	if c.job.state == nil {
		return nil
	}
	l.housekeepingMu.Lock()
	err := c.current()
	if err == nil {
		state, notes := l.Compaction(), l.notes.Load().WithWaiting(waiting, end)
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

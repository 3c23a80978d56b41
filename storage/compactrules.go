package storage

import (
	"math"

	agreed "github.com/gregor-broker/gregor/internal/compaction"
)

// This file is the cleaner's part in the rules of internal/compaction. batchFilter has the rest of rule C2.

// KeepRemovalsFrom gives the cleaner a function that it calls before each clean: tombstones and markers at or above the
// returned offset stay, however old they are.
func (l *Log) KeepRemovalsFrom(offset func() int64) { l.keepRemovalsFrom.Store(&offset) }

// removalLimits say what a clean may do to tombstones and markers.
type removalLimits struct {
	// removeBelow is the offset below which they go when their delete horizon has passed.
	removeBelow int64
	// horizonBelow is the offset below which they get a delete horizon. A consumer of any replica must have delete.retention.ms between
	// a value and its tombstone, so the time starts only when no replica has the value any more.
	horizonBelow int64
}

// beginRules stores the state that covers this clean, before any segment is replaced.
func (c *compaction) beginRules() (limits removalLimits, err error) {
	l := c.l
	limits = removalLimits{math.MaxInt64, math.MaxInt64}
	if offset := l.keepRemovalsFrom.Load(); offset != nil {
		limits.removeBelow = (*offset)()
	}
	if c.job.state == nil {
		return limits, nil
	}
	var lowestClean int64
	if r := l.replicas.Load(); r != nil {
		lowestClean = (*r).LowestClean()
	}
	hw := l.HighWatermark()
	if err := l.flushTo(hw); err != nil {
		return limits, err
	}
	err = c.changeState(func(s agreed.State) agreed.State {
		s = s.Held(lowestClean).BeforeClean(agreed.Position{Offset: hw, Epoch: l.EpochAt(hw - 1)})
		limits = removalLimits{min(limits.removeBelow, s.Removal), max(s.Removal, lowestClean)}
		return s
	})
	return limits, err
}

// endRules raises the clean offset when all segments are replaced.
func (c *compaction) endRules() error {
	if c.job.state == nil {
		return nil
	}
	if err := c.changeState(func(s agreed.State) agreed.State { return s.AfterClean(c.result.end) }); err != nil {
		return err
	}
	if r := c.l.replicas.Load(); r != nil {
		(*r).Cleaned()
	}
	return nil
}

func (c *compaction) changeState(rule func(agreed.State) agreed.State) error {
	c.l.hk.Lock()
	defer c.l.hk.Unlock()
	if err := c.current(); err != nil {
		return err
	}
	return c.l.changeCompaction(rule)
}

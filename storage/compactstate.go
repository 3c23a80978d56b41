package storage

import (
	"errors"
	"io/fs"
	"math"
	"path"
	"time"

	agreed "github.com/gregor-broker/gregor/internal/compaction"
	"github.com/gregor-broker/gregor/storage/cleaner"
	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// Replicas connects a log's cleaner with the other replicas of the partition. Its methods must not block.
type Replicas interface {
	// LowestClean is an offset below which all other replicas are known to be clean.
	LowestClean() int64
	// Cleaned is called when the cleaner has raised the log's clean offset.
	Cleaned()
}

// SetReplicas must be called before EnableCompactionRules.
func (l *Log) SetReplicas(r Replicas) { l.replicas.Store(&r) }

// Compaction returns the log's state, or nil if the log does not follow the rules. The caller must not change the state. Each
// change yields a new pointer.
func (l *Log) Compaction() *agreed.State { return l.compaction.Load() }

// OriginEpoch is the leader epoch in which the log last started over as a leader's, or 0. A copy from an earlier epoch may have records
// whose tombstones this log has never had.
func (l *Log) OriginEpoch() int32 {
	if s := l.Compaction(); s != nil {
		return int32(s.Origin >> 32)
	}
	return 0
}

// EnableCompactionRules makes a log follow the rules. Until then the cleaner works as Kafka's does. No append may run at the same time.
func (l *Log) EnableCompactionRules() error {
	if l.Compaction() != nil {
		return nil
	}
	l.housekeepingMu.Lock()
	defer l.housekeepingMu.Unlock()
	if err := l.inService(); err != nil {
		return err
	}
	l.dir.ckptMu.Lock()
	defer l.dir.ckptMu.Unlock()
	l.truncations++ // a clean that began under the other rules must not continue
	l.notes.Store(&cleaner.Notes{})
	l.gapsSearched.Store(false)
	l.compaction.Store(&agreed.State{Foreign: l.LogEndOffset()})
	return nil
}

// ChangeCompaction durably applies a rule to the state. It neither waits nor writes if the rule changes nothing, and does nothing
// if the log does not follow the rules. The rule may be called twice.
func (l *Log) ChangeCompaction(rule func(agreed.State) agreed.State) error {
	if s := l.Compaction(); s == nil || rule(*s) == *s {
		return nil
	}
	l.housekeepingMu.Lock()
	defer l.housekeepingMu.Unlock()
	if err := l.inService(); err != nil {
		return err
	}
	return l.changeCompaction(rule)
}

// changeCompaction is ChangeCompaction under housekeepingMu.
func (l *Log) changeCompaction(rule func(agreed.State) agreed.State) error {
	old := l.Compaction()
	if old == nil {
		return nil
	}
	next := rule(*old)
	if next == *old {
		return nil
	}
	notes := l.notes.Load().Within(next)
	if end := l.LogEndOffset(); next.Basis.Offset > max(old.Basis.Offset, end) && l.start.Load() < end {
		notes.CopiedBasis = next.Basis.Offset // the log's own cleaner sets no basis beyond the log end
	}
	return l.storeCompaction(next, notes)
}

// storeCompaction replaces the state and the notes. Under housekeepingMu.
func (l *Log) storeCompaction(next agreed.State, notes cleaner.Notes) error {
	if l.hasCompactionFile || next != (agreed.State{Foreign: next.Foreign}) { // without a file, all gaps count as foreign anyway
		l.hasCompactionFile = true // also after an error, which may follow the rename
		if err := vfs.WriteFileAtomic(l.files, path.Join(l.path, format.CompactionFile), cleaner.EncodeState(next, notes)); err != nil {
			return l.dir.failOpen(err)
		}
	}
	l.notes.Store(&notes)
	l.compaction.Store(&next)
	return nil
}

// relaxCompaction applies a rule after records were removed. Without room for the file the old state stays, which is only stricter.
// Under housekeepingMu.
func (l *Log) relaxCompaction(rule func(agreed.State) agreed.State) error {
	if err := l.changeCompaction(rule); err != nil && l.Err() != nil {
		return err
	}
	return nil
}

// readCompaction reads the file while the log is loaded. A damaged file counts as a missing one.
func (l *Log) readCompaction() error {
	name := path.Join(l.path, format.CompactionFile)
	data, err := format.ReadFile(l.fs, name, format.SmallFileLimit)
	var s agreed.State
	var notes cleaner.Notes
	if err == nil {
		s, notes, err = cleaner.ParseState(name, data)
	}
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case errors.As(err, new(*CorruptError)):
		l.log.Warn().Err(err).Stringer("log", l.tp).Msg("removing a damaged compaction state; the cleaner rebuilds the state")
		return vfs.RemoveDurably(l.fs, name)
	case err == nil:
		l.hasCompactionFile = true
		l.notes.Store(&notes)
		l.compaction.Store(&s)
	}
	return err
}

// distrustOutdatedCompaction is called when the log is loaded. The cleaner's checkpoint is above the basis only if a cleaner has
// worked without the rules since the file was written: that of an older release, or of Apache Kafka.
func (l *Log) distrustOutdatedCompaction() error {
	return l.changeCompaction(func(s agreed.State) agreed.State {
		if end := l.LogEndOffset(); min(l.cleaned.Load(), end) > max(s.Basis.Offset, s.Foreign) {
			s.Foreign = end
		}
		return s
	})
}

// copyCompaction gives the copy of a log that moves to another directory the state of the log. Under housekeepingMu.
func (mv *Move) copyCompaction() error {
	l, n := mv.log, mv.made
	name := path.Join(n.path, format.CompactionFile)
	var err error
	switch s := l.Compaction(); {
	case l.hasCompactionFile:
		n.hasCompactionFile = true
		err = vfs.WriteFileAtomic(n.fs, name, cleaner.EncodeState(*s, *l.notes.Load()))
	case n.hasCompactionFile:
		err = vfs.RemoveDurably(n.fs, name)
	}
	n.notes.Store(l.notes.Load())
	n.compaction.Store(l.Compaction())
	n.replicas.Store(l.replicas.Load())
	return target(err)
}

// mayBeCompactedFrom reports whether any cleaner, also that of another broker, may have changed the batches from an offset on.
// The state of a mirror topic says nothing about the cleaner of its source, and only the origin shows that a log may have begun as one.
func (l *Log) mayBeCompactedFrom(offset int64) bool {
	s := l.Compaction()
	return l.cleaned.Load() > offset || l.hasBasisAbove(offset) ||
		l.cfg.Load().Compact && (s == nil || s.Origin != 0 || max(s.Clean, s.Foreign) > offset)
}

// hasBasisAbove reports whether a cleaner may have changed the batches from an offset on.
func (l *Log) hasBasisAbove(offset int64) bool {
	s := l.Compaction()
	return s != nil && s.Basis.Offset > offset
}

// CleanBeforeLastTwo is the clean offset that the log had before its cleaner raised it the last two times.
func (l *Log) CleanBeforeLastTwo() int64 { return l.notes.Load().EarlierCleans[0] }

// The following is the cleaner's part in the rules of internal/compaction. cleaner.Filter has the rest of rule C2.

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

package storage

import (
	"encoding/json"
	"errors"
	"io/fs"
	"path"

	agreed "github.com/gregor-broker/gregor/internal/compaction"
)

// This file stores a log's state under the rules of internal/compaction, with its cleanerNotes. The file is first written when the state
// has more than a foreign offset, or when a search has lowered that offset. Nothing is known about the gaps of a log that is loaded
// without the file.

// compactionRecord is the contents of compactionFile.
type compactionRecord struct {
	Version    int   `json:"version"`
	Clean      int64 `json:"cleanOffset"`
	Removal    int64 `json:"removalOffset"`
	Basis      int64 `json:"basisOffset"`
	BasisEpoch int32 `json:"basisEpoch"`
	Origin     int64 `json:"origin"`
	Foreign    int64 `json:"foreignOffset"`
	cleanerNotes
}

const compactionVersion = 1

func formatCompaction(s agreed.State, notes cleanerNotes) []byte {
	data, _ := json.Marshal(compactionRecord{ //nolint:errchkjson // numbers always encode
		compactionVersion, s.Clean, s.Removal, s.Basis.Offset, s.Basis.Epoch, s.Origin, s.Foreign, notes,
	})
	return append(data, '\n')
}

func parseCompaction(name string, data []byte) (agreed.State, cleanerNotes, error) {
	var r compactionRecord
	if err := json.Unmarshal(data, &r); err != nil {
		return agreed.State{}, cleanerNotes{}, &CorruptError{File: name, Reason: err.Error()}
	}
	s := agreed.State{Clean: r.Clean, Removal: r.Removal, Basis: agreed.Position{Offset: r.Basis, Epoch: r.BasisEpoch}, Origin: r.Origin, Foreign: r.Foreign}
	if r.Version != compactionVersion || !s.Valid() {
		return agreed.State{}, cleanerNotes{}, &CorruptError{File: name, Reason: "unknown version, or offsets that contradict each other"}
	}
	return s, r.within(s), nil
}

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
	l.notes.Store(&cleanerNotes{})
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
	notes := l.notes.Load().within(next)
	if end := l.LogEndOffset(); next.Basis.Offset > max(old.Basis.Offset, end) && l.start.Load() < end {
		notes.CopiedBasis = next.Basis.Offset // the log's own cleaner sets no basis beyond the log end
	}
	return l.storeCompaction(next, notes)
}

// storeCompaction replaces the state and the notes. Under housekeepingMu.
func (l *Log) storeCompaction(next agreed.State, notes cleanerNotes) error {
	if l.hasCompactionFile || next != (agreed.State{Foreign: next.Foreign}) { // without a file, all gaps count as foreign anyway
		l.hasCompactionFile = true // also after an error, which may follow the rename
		if err := writeFileAtomic(l.files, path.Join(l.path, compactionFile), formatCompaction(next, notes)); err != nil {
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
	name := path.Join(l.path, compactionFile)
	data, err := readFile(l.fs, name, smallFileLimit)
	var s agreed.State
	var notes cleanerNotes
	if err == nil {
		s, notes, err = parseCompaction(name, data)
	}
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case errors.As(err, new(*CorruptError)):
		l.log.Warn().Err(err).Stringer("log", l.tp).Msg("removing a damaged compaction state; the cleaner rebuilds the state")
		return removeDurably(l.fs, name)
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
	name := path.Join(n.path, compactionFile)
	var err error
	switch s := l.Compaction(); {
	case l.hasCompactionFile:
		n.hasCompactionFile = true
		err = writeFileAtomic(n.fs, name, formatCompaction(*s, *l.notes.Load()))
	case n.hasCompactionFile:
		err = removeDurably(n.fs, name)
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

package storage

import (
	"errors"
	"fmt"
	"slices"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/journal"
	"github.com/gregor-broker/gregor/storage/space"
)

// replayJournal finishes the load of the logs for which the journal has more records, and takes the journal out of use.
func (d *logDir) replayJournal(s *journal.Summary, loaded []*Log) error {
	short := map[format.LogID][]*Log{} // an operator may have copied a log to another name
	for _, l := range loaded {
		if l.awaitsReplay != nil {
			short[l.noteKey()] = append(short[l.noteKey()], l)
		}
	}
	if len(short) > 0 {
		if err := appendJournaled(s, short); space.Lacking(err) {
			return fmt.Errorf("%s has no space for the acknowledged records that only its journal has; free up to %d MiB there, or enlarge the "+
				"volume, but do not delete the journal: %w", d.path, s.Bytes>>20+1, space.Cause(err))
		} else if err != nil {
			return err
		}
	}
	// After a crash of the process alone nothing was appended, but the records may still be only in the page cache.
	logs := slices.DeleteFunc(slices.Clone(loaded), func(l *Log) bool { return s.EndOf(l.noteKey()) == 0 || l.active == nil })
	err := parallel(flushesAtOnce, logs, func(l *Log) error {
		if err := l.endReplay(); err != nil {
			return fmt.Errorf("load %s: %w", l.tp, err)
		}
		return l.Flush()
	})
	if err != nil {
		return err
	}
	return d.journal.TakeOver(s)
}

// appendJournaled reads the journal again, and appends each batch that continues its log. So the journal need not know of rolls, compaction and
// retention.
func appendJournaled(s *journal.Summary, logs map[format.LogID][]*Log) error {
	open := map[*Log]bool{}
	return s.Read(func(e journal.Entry, truncatedTo int64) error {
		for _, l := range logs[e.Key] {
			if !open[l] && len(open) >= l.thresholds.replayedAtOnce {
				if err := closeReplayed(open); err != nil {
					return err
				}
			}
			open[l] = true
			if err := l.replayEntry(e, truncatedTo); err != nil {
				return fmt.Errorf("replay the journal into %s: %w", l.tp, err)
			}
		}
		return nil
	})
}

// closeReplayed frees descriptors, because this process may have a lower limit than the one that has crashed.
func closeReplayed(open map[*Log]bool) error {
	defer clear(open)
	for l := range open {
		if err := l.closeReplayedFiles(); err != nil {
			return fmt.Errorf("replay the journal into %s: %w", l.tp, err)
		}
	}
	return nil
}

func (l *Log) closeReplayedFiles() error {
	if l.out == nil {
		return nil
	}
	l.closeActive()
	return l.closeLoadedFiles()
}

func (l *Log) replayEntry(e journal.Entry, truncatedTo int64) error {
	for after, b := range e.Batches() {
		// An older epoch shows a batch whose truncation was in a damaged part of the journal.
		if after != l.LogEndOffset() || b.LastOffset() >= truncatedTo || b.LeaderEpoch() >= 0 && b.LeaderEpoch() < l.EpochAt(after-1) {
			continue
		}
		if err := l.replayBatch(b); err != nil {
			return err
		}
	}
	return nil
}

func (l *Log) replayBatch(b protocol.Batch) error {
	if err := l.rollForReplay(b); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.prepareActive(); err != nil {
		return err
	}
	if err := l.write(b); err != nil {
		return err
	}
	l.takeIn(b, l.cfg.Load(), &AppendOptions{Origin: Replication, Now: l.now()})
	l.awaitsReplay.replayed++
	return nil
}

// rollForReplay rolls only a segment that has no room, because each roll takes a flush. It goes by the broker's settings, because those of
// the topic are not known yet.
func (l *Log) rollForReplay(b protocol.Batch) error {
	l.housekeepingMu.Lock()
	defer l.housekeepingMu.Unlock()
	l.mu.Lock()
	due := l.lacksRoom(b, b.LastOffset(), l.cfg.Load())
	l.mu.Unlock()
	if !due {
		return nil
	}
	if _, err := l.forceRoll(l.LogEndOffset(), l.now()); err != nil {
		return err
	}
	return l.flush(false)
}

// endReplay finishes a load that has waited for the journal.
func (l *Log) endReplay() error {
	st := l.awaitsReplay
	if st == nil {
		return nil
	}
	l.awaitsReplay = nil
	if st.replayed > 0 {
		l.log.Info().Stringer("log", l.tp).Int("batches", st.replayed).Int64("log_end", l.tail.end).Msg("recovered records from the journal")
	}
	if err := l.closeReplayedFiles(); err != nil {
		return err
	}
	return l.finishLoad(*st)
}

// ReplayJournals moves the records of the journals into their logs, and removes the journals. It leaves the directories as a start does
// that is killed after it has loaded the logs. Close would write a marker of a clean shutdown and new high watermarks, although the crash
// may have taken the records that this broker had copied as a follower: the next start must still see the crash, and what it has cost.
func ReplayJournals(opts Options) error {
	m, err := Open(opts)
	if err != nil {
		return err
	}
	defer m.unlock()
	err = m.CheckpointLogStarts() // after a reboot, Apache Kafka and its tools read the purges only there
	for _, d := range m.dirs {
		if d.err() == nil {
			err = errors.Join(err, d.journal.Remove())
		}
		err = errors.Join(err, d.err())
	}
	for _, l := range m.all() {
		l.shut()
	}
	return err
}

// keepPreviousReleaseOutOfAll is for a node with several log directories, which that release starts if it can read any of them.
func (m *Manager) keepPreviousReleaseOutOfAll() {
	for _, d := range m.dirs {
		if len(m.dirs) > 1 && d.err() == nil {
			_ = journal.KeepPreviousReleaseOut(m.files, d.path) // the directory's first round tries again
		}
	}
}

package storage

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/gregor-broker/gregor/internal/diskwatch"
	"github.com/gregor-broker/gregor/storage/cleaner"
	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/inflate"
	"github.com/gregor-broker/gregor/storage/logfile"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// This file is what the cleaner gets from the log directories and the logs.

// retryNoSpace is when a log is tried again whose clean found no space on the volume. Offset commits may be waiting for the clean
// of an internal topic.
const (
	retryNoSpace         = 10 * time.Minute
	retryInternalNoSpace = 10 * time.Second
)

func (m *Manager) newCleaner() *cleaner.Cleaner {
	dirs := make([]cleaner.Dir, len(m.dirs))
	for i, d := range m.dirs {
		dirs[i] = compactedDir{m, d}
	}
	return cleaner.New(m.opts.Cleaner, dirs, newDiskPacer(), m.opts.Log, m.opts.Now)
}

// SetCleaner changes the cleaner's configuration. It does not wait for the running cleans, which begin again.
func (m *Manager) SetCleaner(cfg CleanerConfig) { m.cleaner.Configure(cfg) }

// CleanerStats returns what the cleaner did so far.
func (m *Manager) CleanerStats() CleanerStats { return m.cleaner.Stats() }

// Clean cleans logs, the dirtiest first, until none is due at now, and returns how many. The cleaner's threads do the same.
func (m *Manager) Clean(now time.Time) int {
	return m.cleaner.Round(context.Background(), func() time.Time { return now })
}

// compactedDir implements cleaner.Dir.
type compactedDir struct {
	m   *Manager
	dir *logDir
}

func (d compactedDir) Path() string { return d.dir.path }

func (d compactedDir) Watch() *diskwatch.Watch { return d.dir.watch }

func (d compactedDir) Checkpoint() { _ = d.m.checkpoint(d.dir, format.CleanerFile) } // an error has taken the directory offline, or passes

func (d compactedDir) CompactedLogs() (logs []cleaner.Log) {
	for _, l := range d.m.all() {
		if l.dir == d.dir && l.cfg.Load().Compact {
			logs = append(logs, compactedLog{l, d.m})
		}
	}
	return logs
}

// compactedLog implements cleaner.Log.
type compactedLog struct {
	*Log
	m *Manager
}

func (l compactedLog) Removed() bool { return l.removed.Load() }

func (l compactedLog) MayBeCleaned() bool {
	return l.cfg.Load().Compact && l.dir.err() == nil && !l.removed.Load() && !l.moving.Load()
}

func (l compactedLog) Plan(now time.Time) (cleaner.Job, error) {
	var job cleanJob
	err := l.releaseRemovals(now)
	if err == nil {
		job, err = l.cleanable(now)
	}
	if err != nil {
		return cleaner.Job{FreeBytes: l.cleanerFreeBytes()}, err
	}
	return cleaner.Job{
		Due: job.due(), Prepares: job.prepares, Ratio: job.ratio(), DirtyBytes: job.dirtyBytes, Removable: job.removable, FreeBytes: l.cleanerFreeBytes(),
		Run: func(env cleaner.Env) (cleaner.Result, error) { return l.clean(job, now, env) },
	}, nil
}

func (l compactedLog) clean(job cleanJob, now time.Time, env cleaner.Env) (_ cleaner.Result, err error) {
	work := compaction{l: l.Log, job: job, now: now, cfg: new(l.Config()), env: env, result: cleaner.Result{From: job.from}}
	if job.prepares {
		err = work.prepare()
	} else if err = l.savePrevious(); err == nil {
		err = work.run()
	}
	if err != nil && errors.Is(work.current(), errSuperseded) {
		err = errSuperseded // a truncation may have caused the error, and otherwise the next clean meets it too
	}
	if err == nil && !job.prepares {
		job.done(work.result.End)
	}
	return work.result, err
}

// savePrevious makes sure that the checkpoint has the log's previous clean, whose pass may still be running. This clean may
// remove the markers of transactions whose records that clean removed, and a start needs the checkpoint to notice that
// (closeCompactedTxns). The log start must be durable too: the records below it are not in the map of keys, so this clean may keep
// a deleted value there and remove its tombstone.
func (l compactedLog) savePrevious() error {
	if start := l.start.Load(); start > (*l.segs.Load())[0].base && !l.dir.hasCheckpointed(format.LogStartFile, l.tp, start) {
		if err := l.m.checkpoint(l.dir, format.LogStartFile); err != nil {
			return err
		}
	}
	if l.dir.hasCheckpointed(format.CleanerFile, l.tp, l.cleaned.Load()) {
		return nil
	}
	return l.m.checkpoint(l.dir, format.CleanerFile)
}

// Judge takes the directory offline for a failing disk, as everywhere. Only what is wrong with the log itself makes it uncleanable.
func (l compactedLog) Judge(err error) (uncleanable bool, retryAfter time.Duration) {
	switch {
	case l.removed.Load(), errors.Is(err, errSuperseded), errors.Is(err, logfile.ErrGone), errors.Is(err, context.Canceled):
		return false, 0 // no harm done
	case errors.As(err, new(*storageError)):
		return false, 0 // told when it went offline
	case vfs.NoSpace(err), errors.Is(err, errDiskTooFull), vfs.TooManyOpen(err), errors.Is(err, inflate.ErrNoMemory):
		if l.cfg.Load().Internal {
			return true, retryInternalNoSpace
		}
		return true, retryNoSpace
	case format.IsCorrupt(err), errors.Is(err, cleaner.ErrMapTooSmall):
		return true, 0
	}
	_ = l.dir.fail(fmt.Errorf("clean %s: %w", l.tp, err))
	return false, 0
}

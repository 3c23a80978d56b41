package storage

import (
	"errors"
	"path"
	"slices"
	"time"

	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/logfile"
	"github.com/gregor-broker/gregor/storage/producers"
	"github.com/gregor-broker/gregor/storage/vfs"
)

const (
	// switchCopies is how much Switch takes upon itself at first, and switchCopiesMost however often it was called.
	switchCopies     = 8 << 20
	switchCopiesMost = 128 << 20
)

// ErrBehind says that Copy must be called before Switch can succeed.
var ErrBehind = errors.New("storage: the copy is behind the log")

// Switch puts the log into its new place and returns the new log; the old log behaves as if deleted. The caller must ensure
// that no append, truncation or new read happens meanwhile; slices that were read before stay valid. After an error the
// old log remains in use as before, provided that its directory does.
func (mv *Move) Switch() (*Log, error) {
	// Nobody makes a log of this name where the old one's directory is until Finish.
	mv.log.dir.changeMu.Lock()
	if err := mv.switchLog(); err != nil {
		mv.log.dir.changeMu.Unlock()
		return nil, err
	}
	mv.publish()
	return mv.made, nil
}

func (mv *Move) switchLog() error {
	mv.log.housekeepingMu.Lock()
	defer mv.log.housekeepingMu.Unlock()
	if err := mv.catchUp(); err != nil {
		return mv.failed(err)
	}
	if err := mv.handOver(); err != nil {
		return err
	}
	if err := mv.rename(); err != nil {
		return err
	}
	mv.retireOld()
	return nil
}

// catchUp copies the rest. Under housekeepingMu.
func (mv *Move) catchUp() error {
	s, stale, err := mv.sample()
	if err != nil {
		return err
	}
	if stale || !mv.announced || mv.missing(s) > mv.limit {
		mv.limit = min(2*mv.limit, switchCopiesMost)
		return ErrBehind
	}
	if err := mv.copyAll(s, func(int) error { return nil }); err != nil {
		if errors.Is(err, logfile.ErrGone) {
			return ErrBehind
		}
		return mv.judgeShort(err)
	}
	if err := mv.copySnapshots(); err != nil {
		return err
	}
	for _, p := range mv.log.snapshots { // not written yet
		if err := target(mv.made.writeSnapshot(p.offset, p.data)); err != nil {
			return err
		}
		mv.snapshots[p.offset] = true
	}
	if err := mv.copyCompaction(); err != nil {
		return err
	}
	if err := mv.syncCopy(); err != nil {
		return err
	}
	if err := mv.syncNames(); err != nil {
		return err
	}
	if start := mv.log.start.Load(); mv.made.start.Swap(start) < start {
		// DeleteRecords came after announce, and only the old directory has saved its log start.
		if err := mv.m.checkpoint(mv.to, format.LogStartFile); err != nil {
			mv.announced = false
			return err
		}
	}
	return nil
}

// handOver gives the new log what the old one knows of its active segment, and all else that is not on disk or would be
// less than it is now: what a clean start would read. Under housekeepingMu.
func (mv *Move) handOver() error {
	l, n := mv.log, mv.made
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.usable(); err != nil {
		return err
	}
	last := mv.copied[len(mv.copied)-1]
	if err := l.loadForAppend(last.from); err != nil {
		return l.dir.failOpen(err)
	}
	segs := *l.segs.Load()
	if err := mv.copyIndexes(last, segs, len(segs)-1); err != nil {
		return err
	}
	last.made.sinceIndex, last.made.firstBatchTs = last.from.sinceIndex, last.from.firstBatchTs
	n.publishSegments(mv.segments())
	n.setTail(last.made, l.tail.size, l.tail.end)
	n.cfg.Store(l.cfg.Load())
	n.jitterMs, n.spareSeq, n.touched, n.lastFlush = l.jitterMs, l.spareSeq, true, l.now()
	n.spillDue, n.snapshotDue = true, true
	n.hw.Store(l.hw.Load())
	n.mayBeCommitted = l.mayBeCommitted
	n.keepRemovalsFrom.Store(l.keepRemovalsFrom.Load())
	n.copied.Store(l.copied.Load())
	n.recoveryPoint.Store(l.tail.end)
	n.firstUnstable.Store(l.firstUnstable.Load())
	n.txnsKnownFrom.Store(l.txnsKnownFrom.Load())
	n.txnsEnded.Store(l.txnsEnded.Load())
	n.epochMu.Lock()
	n.epochs = epochCache{entries: slices.Clone(mv.epochs), inFile: len(mv.epochs), same: len(mv.epochs)}
	n.epochMu.Unlock()
	return nil
}

// rename is step 2 of what Move says. Under housekeepingMu.
func (mv *Move) rename() error {
	n := mv.made
	home := path.Join(mv.to.path, n.tp.String())
	if err := vfs.RenameDurably(n.fs, n.path, home); err != nil {
		err = mv.to.fail(err)
		if merr := mv.unmark(); merr != nil {
			return merr
		}
		return err
	}
	n.path = home
	for _, s := range *n.segs.Load() {
		s.rebase(home)
	}
	if last := mv.copied[len(mv.copied)-1]; last.file != nil {
		last.file.Close() // opened again with the first append or read
		last.file = nil
	}
	return nil
}

// retireOld takes the old log out of service. Under housekeepingMu.
func (mv *Move) retireOld() {
	l := mv.log
	l.spareMu.Lock()
	defer l.spareMu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.removed.Store(true)
	mv.made.producers = l.producers
	mv.made.publishProducers()
	l.producers = producers.New()
	l.shutLocked()
}

// publish takes the new log into service.
func (mv *Move) publish() {
	m, l, n := mv.m, mv.log, mv.made
	m.mu.Lock()
	m.logs[n.tp] = n
	l.dir.logs--
	n.dir.logs++
	delete(m.moves, n.tp)
	m.deleteID++
	seq := m.deleteID
	m.mu.Unlock()
	mv.dismiss()
	n.nudge(n)
	mv.old = m.outName(l, format.DeleteDirSuffix, seq)
}

// Finish takes the old log's directory away, after Switch. An error has taken a directory offline; the log is in its new
// place all the same. It must be called.
func (mv *Move) Finish() error {
	defer mv.log.dir.changeMu.Unlock() // locked by Switch
	err := mv.removeMovedFrom()
	if mv.log.dir.err() != nil {
		return err // nothing may be changed there; the next start finds that it does not count
	}
	return errors.Join(err, mv.clearOld())
}

func (mv *Move) clearOld() error {
	l, m := mv.log, mv.m
	if err := vfs.RenameDurably(l.fs, l.path, mv.old); err != nil {
		return l.dir.fail(err)
	}
	m.removeLater(l.dir, mv.old, m.opts.Now().Add(time.Duration(mv.made.Config().FileDeleteDelayMs)*time.Millisecond))
	return nil
}

// removeMovedFrom durably removes the new log's moved-from file. The old log's own moved-to file says that the old log no
// longer counts.
func (mv *Move) removeMovedFrom() error {
	n := mv.made
	n.housekeepingMu.Lock()
	defer n.housekeepingMu.Unlock()
	if n.alive() != nil {
		return nil
	}
	if err := vfs.RemoveDurably(n.fs, path.Join(n.path, format.MovedFromFile)); err != nil {
		return n.dir.fail(err)
	}
	return nil
}

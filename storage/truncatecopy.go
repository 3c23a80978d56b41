package storage

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"syscall"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/logfile"
	"github.com/gregor-broker/gregor/storage/space"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// A truncation below the log's own high watermark removes records that were committed: the leader has lost them, was elected
// uncleanly, or was chosen by outdated metadata. They may exist nowhere else, so they go to a stray first (dir_stray.go). Whole
// segments are renamed, which takes no space, and the cut part of a segment is copied.
//
// Such a stray has no indexes, and without partition.metadata nobody takes it for a whole log.

// ErrNoCopy says that a log was not truncated, because the committed records that it would lose could not be set aside. The
// log is unchanged, and the truncation can be tried again.
var ErrNoCopy = errors.New("cannot set committed records aside before a truncation")

// copyHeadroom is the free space that a copy must leave for the writes to other logs.
const copyHeadroom = 16 << 20

// SetAsideAndStartAt moves all records to a stray; the next record gets off.
func (l *Log) SetAsideAndStartAt(off int64) error {
	l.housekeepingMu.Lock()
	defer l.housekeepingMu.Unlock()
	if err := l.inService(); err != nil {
		return err
	}
	if err := l.finishRolls(); err != nil {
		return err
	}
	return l.truncateKeeping(removedTail{whole: *l.segs.Load(), from: l.start.Load()}, func() error { return l.emptyAt(off) })
}

// removedTail is what a truncation removes.
type removedTail struct {
	partial *segment // loses its bytes from pos on; nil if there is none
	pos     int64
	damaged bool // the bytes at pos may be no whole batch
	whole   []*segment
	from    int64 // where the removed records begin
	isLog   bool  // the stray is to be a whole log; see StartOver
}

// keepIn names the stray into which the whole segments are renamed when they are discarded. With "" they are deleted.
func (t removedTail) keepIn(stray string) {
	for _, s := range t.whole {
		s.keepIn = stray
	}
}

// losesCommitted says whether a truncation at off removes records that were committed. Under housekeepingMu.
func (l *Log) losesCommitted(off int64) bool {
	return max(off, l.start.Load()) < max(l.hw.Load(), l.mayBeCommitted)
}

// truncateKeeping calls truncate, and reports the stray that has the removed tail. Under housekeepingMu.
func (l *Log) truncateKeeping(tail removedTail, truncate func() error) error {
	end, hw := l.LogEndOffset(), l.hw.Load()
	stray, err := l.setTailAside(tail, truncate)
	if err != nil {
		return err
	}
	l.dir.strayCount.truncations.Add(1)
	l.log.Warn().Stringer("log", l.tp).Str("dir", stray).Int64("from", tail.from).Int64("to", end).Int64("high_watermark", hw).
		Msg("a truncation removed committed records: they are set aside as -stray (docs/recovery.md)")
	return nil
}

// setTailAside calls truncate, and sees to it that the removed tail ends up in a new stray. Under housekeepingMu.
func (l *Log) setTailAside(tail removedTail, truncate func() error) (stray string, _ error) {
	if err := l.flush(true); err != nil { // the stray may be the only copy from now on
		return "", err
	}
	stray = l.strayName()
	defer func() {
		tail.keepIn("")
		l.dir.strayCount.stale.Store(true)
	}()
	if err := l.prepareStray(stray, tail); err != nil {
		if errors.Is(err, errDiskTooFull) || vfs.NoSpace(err) || vfs.TooManyOpen(err) {
			return "", fmt.Errorf("%w: %w: %w", kerr.KafkaStorageError, ErrNoCopy, err)
		}
		return "", l.dir.fail(err)
	}
	before := l.segs.Load()
	err := truncate()
	if err != nil && l.dir.err() == nil && l.segs.Load() == before {
		_ = l.fs.RemoveAll(stray) // the log is unchanged, and the next try makes another stray
	}
	return stray, err
}

// setDamagedTailAside comes before recovery drops records that may exist nowhere else. Without room for the copy the log is cut all
// the same, or the broker could not start.
func (l *Log) setDamagedTailAside(tail removedTail) error {
	stray := l.strayName()
	switch err := l.prepareStray(stray, tail); {
	case errors.Is(err, errDiskTooFull) || vfs.NoSpace(err):
		l.log.Error().Err(err).Stringer("log", l.tp).Int64("from", tail.from).Msg("a log is damaged, and there is no room to copy the records after the damage")
		if tail.partial != nil && len(tail.whole) > 0 { // a rename takes no space
			return l.setDamagedTailAside(removedTail{whole: tail.whole, from: tail.whole[0].base})
		}
	case err != nil:
		return err
	default:
		l.dir.strayCount.stale.Store(true)
		l.log.Warn().Stringer("log", l.tp).Str("dir", stray).Int64("from", tail.from).
			Msg("a log is damaged: its records from there on are set aside as -stray (docs/recovery.md)")
	}
	return nil
}

// prepareStray makes the directory of a stray, copies there what cannot be renamed, and marks the other segments to be renamed
// when they are discarded. The log does not change.
func (l *Log) prepareStray(stray string, tail removedTail) (err error) {
	defer func() {
		if err != nil {
			tail.keepIn("")
			_ = l.fs.RemoveAll(stray) // it holds only copies, and an incomplete copy that stays does no harm
		}
	}()
	if err := l.fs.MkdirAll(stray); err != nil {
		return err
	}
	if tail.partial != nil {
		if err := l.copyPartial(stray, tail); err != nil {
			return err
		}
	}
	if tail.isLog {
		if err := l.copyStateTo(stray); err != nil {
			return err
		}
	}
	canRename, err := l.canRenameTo(stray)
	if err != nil {
		return err
	}
	for _, s := range tail.whole {
		if canRename {
			s.keepIn = stray
		} else if err := l.copySegment(s, 0, s.size.Load(), path.Join(stray, format.FileName(s.base, format.LogSuffix))); err != nil {
			return err
		}
	}
	if err := l.fs.SyncDir(stray); err != nil {
		return err
	}
	return l.fs.SyncDir(l.dir.path)
}

// damagedSuffix names the bytes of a stray up to its first whole batch. In a .log file they would keep a broker from serving the rest.
const damagedSuffix = ".damaged"

// copyPartial copies the bytes that the partly truncated segment loses to a stray log.
func (l *Log) copyPartial(stray string, tail removedTail) error {
	s := tail.partial
	rest := logfile.IntactRest{Pos: tail.pos, Limit: s.size.Load(), Offset: tail.from}
	if tail.damaged {
		h, err := s.borrow()
		if err != nil {
			return err
		}
		defer h.Release()
		if rest, err = logfile.FindIntactRest(h.File, rest.Pos, rest.Limit, s.base); err != nil {
			return err
		}
		if err := l.copySegment(s, tail.pos, rest.Pos, path.Join(stray, format.FileName(tail.from, damagedSuffix))); err != nil {
			return err
		}
	}
	return l.copySegment(s, rest.Pos, rest.Limit, path.Join(stray, format.FileName(rest.Offset, format.LogSuffix)))
}

// canRenameTo tries whether files of the log can be renamed into a directory. They cannot if the log's directory is a link to
// another disk.
func (l *Log) canRenameTo(dir string) (bool, error) {
	name := format.FileName(0, format.NextSuffix) + format.TmpSuffix // a start removes it
	from, to := path.Join(l.path, name), path.Join(dir, name)
	f, err := l.files.Create(from)
	if err != nil {
		return false, err
	}
	f.Close()
	switch err := l.fs.Rename(from, to); {
	case errors.Is(err, syscall.EXDEV):
		return false, l.fs.Remove(from)
	case err != nil:
		return false, err
	}
	return true, l.fs.Remove(to)
}

var errDiskTooFull = errors.New("the disk is too full")

// checkSpaceForCopy returns errDiskTooFull if a copy of that size would exhaust the volume. A segment can be larger than the
// whole reserve.
func (l *Log) checkSpaceForCopy(size int64) error {
	if _, usable, err := l.fs.Usage(l.dir.path); err == nil && size > 0 && usable < size+copyHeadroom {
		return space.AsLacking(fmt.Errorf("%w: %s needs %d free bytes and has %d", errDiskTooFull, l.dir.path, size+copyHeadroom, usable))
	}
	return nil
}

// copySegment copies the bytes of a segment from pos up to limit into a new, synced file.
func (l *Log) copySegment(s *segment, pos, limit int64, name string) error {
	size := limit - pos
	if size == 0 {
		return nil
	}
	if err := l.checkSpaceForCopy(size); err != nil {
		return err
	}
	from, err := s.borrow()
	if err != nil {
		return err
	}
	defer from.Release()
	to, err := l.files.Create(name)
	if err != nil {
		return err
	}
	defer to.Close()
	if err := l.copyFile(to, io.NewSectionReader(from.File, pos, size), size); err != nil {
		return err
	}
	return to.Sync()
}

// moveToStray renames the .log file of a discarded segment into the stray that was prepared for it. Under housekeepingMu.
func (l *Log) moveToStray(s *segment) error {
	if err := l.fs.Rename(s.name(format.LogSuffix), path.Join(s.keepIn, format.FileName(s.base, format.LogSuffix))); err != nil {
		return err
	}
	return l.fs.SyncDir(s.keepIn)
}

// StartOver leaves the log empty at offset 0, and logs the reason. With keepStray the whole log becomes a stray. Unlike the stray of a
// truncation, that stray has all that an operator needs to put the log back (docs/emergencies/stray-logs.md).
func (l *Log) StartOver(reason string, keepStray bool) (err error) {
	l.housekeepingMu.Lock()
	defer l.housekeepingMu.Unlock()
	if err := l.inService(); err != nil {
		return err
	}
	if err := l.finishRolls(); err != nil {
		return err
	}
	end, stray := l.LogEndOffset(), ""
	if keepStray {
		stray, err = l.becomeStray()
	} else {
		err = l.emptyAt(0)
	}
	if err == nil {
		l.log.Warn().Stringer("log", l.tp).Int64("log_end", end).Str("stray", stray).Msg("the replica copies the partition again, because " + reason)
	}
	return err
}

// becomeStray gives the stray its partition.metadata last. After a crash before that, the stray has the newest segments and does not
// count as a whole log, and the log has the others. Under housekeepingMu.
func (l *Log) becomeStray() (stray string, _ error) {
	stray, err := l.setTailAside(removedTail{whole: *l.segs.Load(), from: l.start.Load(), isLog: true}, func() error { return l.emptyAt(0) })
	if err != nil {
		return "", err
	}
	name := path.Join(stray, format.PartitionMetaFile)
	if err := vfs.RenameDurably(l.fs, name+format.TmpSuffix, name); err != nil {
		return "", l.dir.fail(err)
	}
	l.strayMade(stray)
	return stray, nil
}

// copyStateTo copies the small files of a flushed log to a stray. Recovery needs the producer snapshots to tell the cleaner's gaps
// from lost records. Under housekeepingMu.
func (l *Log) copyStateTo(stray string) error {
	files, err := l.files.List(l.path)
	if err != nil {
		return err
	}
	for _, f := range files {
		if _, suffix, _ := format.ParseFileName(f.Name); suffix != format.SnapshotSuffix && f.Name != format.EpochFile && f.Name != format.CompactionFile {
			continue
		}
		data, err := format.ReadFile(l.files, path.Join(l.path, f.Name), 1<<31)
		if err == nil {
			err = vfs.WriteFileAtomic(l.files, path.Join(stray, f.Name), data)
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	if err := l.offsetsToSave().writeToStray(l.files, stray); err != nil {
		return err
	}
	return vfs.WriteFileAtomic(l.files, path.Join(stray, format.PartitionMetaFile+format.TmpSuffix), format.EncodePartitionMeta(l.ID()))
}

package storage

import (
	"errors"
	"io"
	"io/fs"
	"math"
	"slices"
	"time"

	agreed "github.com/gregor-broker/gregor/internal/compaction"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/logfile"
	"github.com/gregor-broker/gregor/storage/producers"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// TruncateTo removes all records from off on; a batch that holds off goes whole. The recovery point is lowered durably
// first: what is appended afterwards must not be taken for flushed. Epochs that begin at off or later go even when there is
// no record to remove: a leader that lost its leadership before it wrote anything would else claim its epoch for what its
// successor writes there.
//
// If off is below the high watermark, the removed records are set aside first. If there is no room for that, the error is
// ErrNoCopy and the log is unchanged. The log is also unchanged if the rest of a segment has to be copied, and does not fit.
func (l *Log) TruncateTo(off int64) error {
	l.housekeepingMu.Lock()
	defer l.housekeepingMu.Unlock()
	if err := l.inService(); err != nil {
		return err
	}
	if off >= l.LogEndOffset() {
		l.epochMu.Lock()
		l.epochs.truncateFromEnd(off)
		l.epochMu.Unlock()
		return nil
	}
	if err := l.finishRolls(); err != nil {
		return err
	}
	tail, err := l.tailFrom(off)
	if err != nil {
		return l.lookupError(err)
	}
	if err := l.checkSpaceToShorten(tail); err != nil {
		return l.dir.failOpen(err)
	}
	if err := l.changeCompaction(func(s agreed.State) agreed.State { return s.Truncated(tail.from) }); err != nil {
		return err
	}
	truncate := func() error {
		if err := l.lowerCheckpoints(l, tail.from); err != nil {
			return err
		}
		if tail.partial == nil {
			return l.truncateAllFrom(tail.from)
		}
		if err := l.truncateWithin(floorSegment(*l.segs.Load(), tail.partial.base), tail.pos, tail.from); err != nil {
			return err
		}
		return l.relaxCompaction(func(s agreed.State) agreed.State {
			s.Foreign = min(s.Foreign, tail.from)
			return s
		})
	}
	if l.losesCommitted(off) {
		return l.truncateKeeping(tail, truncate)
	}
	return truncate()
}

// checkSpaceToShorten fails if shorten would need a copy that does not fit. It runs before any change, so that the
// truncation can be retried. The caller holds housekeepingMu.
func (l *Log) checkSpaceToShorten(tail removedTail) error {
	if tail.partial == nil {
		return nil
	}
	spaceErr := l.checkSpaceForCopy(tail.pos)
	if spaceErr == nil || l.isBeingRead(tail.partial, tail.pos) {
		return spaceErr
	}
	if isShared, err := l.shared(tail.partial); err != nil || !isShared {
		return err
	}
	return spaceErr
}

// isBeingRead says whether somebody may read a segment's file from a position on.
func (l *Log) isBeingRead(s *segment, pos int64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.h == nil {
		return false
	}
	users := s.h.UsersBeyond(pos) - 1
	if l.out == s.h {
		users--
	}
	return users > 0
}

// tailFrom finds what a truncation at off removes. Under housekeepingMu.
func (l *Log) tailFrom(off int64) (removedTail, error) {
	segs, start := *l.segs.Load(), l.start.Load()
	i := floorSegment(segs, off)
	if i < 0 || off <= start {
		return removedTail{whole: segs, from: off}, nil
	}
	pos, end, err := l.truncationPoint(segs[i], off)
	if end < start { // the log start is within the batch that goes
		return removedTail{whole: segs, from: end}, err
	}
	return removedTail{partial: segs[i], pos: pos, whole: segs[i+1:], from: end}, err
}

// truncateAllFrom is truncateFully for a log whose history below off stays valid. Under housekeepingMu.
func (l *Log) truncateAllFrom(off int64) error {
	previous, ps := l.EpochAt(off-1), producers.New()
	if c := l.copied.Load(); c != nil && c.Tiered && off >= (*l.segs.Load())[0].base { // the log goes on in the bucket
		if err := l.fs.Insist(func() error { return l.replay(ps, off, nil) }); err != nil {
			return l.lookupError(err)
		}
	}
	if err := l.truncateFully(off); err != nil {
		return err
	}
	if err := l.setPreviousEpoch(previous); err != nil || ps.Count() == 0 {
		return err
	}
	return l.setProducers(ps.Snapshot())
}

// TruncateFullyAndStartAt removes all records; the next one gets off.
func (l *Log) TruncateFullyAndStartAt(off int64) error {
	l.housekeepingMu.Lock()
	defer l.housekeepingMu.Unlock()
	if err := l.inService(); err != nil {
		return err
	}
	if err := l.finishRolls(); err != nil {
		return err
	}
	return l.emptyAt(off)
}

// emptyAt is TruncateFullyAndStartAt under housekeepingMu.
func (l *Log) emptyAt(off int64) error {
	if err := l.lowerCheckpoints(l, off); err != nil {
		return err
	}
	return l.truncateFully(off)
}

// truncateFully removes all records. The compaction state describes those records, so it changes after they are gone. Under
// housekeepingMu.
func (l *Log) truncateFully(off int64) error {
	if err := l.replaceByEmpty(off); err != nil {
		return err
	}
	return l.relaxCompaction(agreed.State.Emptied)
}

// replaceByEmpty replaces all segments by an empty one. Under housekeepingMu.
func (l *Log) replaceByEmpty(off int64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.usable(); err != nil {
		return err
	}
	l.closeActive()
	if err := l.discardAll(); err != nil {
		return l.dir.fail(err)
	}
	if err := l.removeEpochs(); err != nil {
		return l.dir.fail(err)
	}
	s := newSegment(l, off)
	s.startEmpty(l.now())
	err := l.fs.Insist(func() error { return s.createFile(l.cfg.Load()) })
	if err == nil {
		l.dirUnsynced = true
		err = l.syncAll(nil, math.MaxInt64) // else a crash would have the log begin at 0 again
	}
	if err != nil {
		return l.dir.fail(err)
	}
	l.publishSegments([]*segment{s})
	l.recoveryPoint.Store(off)
	l.start.Store(off)
	l.hw.Store(off)
	l.mayBeCommitted = min(l.mayBeCommitted, off)
	l.setTail(s, 0, off)
	l.producers.Reset()
	l.publishTxns()
	return nil
}

// discardAll takes all segments out of service, then removes all producer snapshots: durably, before a new segment comes,
// because a snapshot below that would be taken for its past.
func (l *Log) discardAll() error {
	if err := l.discard(*l.segs.Load()); err != nil {
		return err
	}
	if err := l.removeSnapshots(func(int64) bool { return true }); err != nil {
		return err
	}
	return l.fs.SyncDir(l.path)
}

// closeActive lets go of the active segment. Under mu.
func (l *Log) closeActive() {
	if l.out != nil {
		l.out.Release()
		l.out = nil
	}
	l.ready, l.touched = false, true
}

// publishSegments replaces the list; the last one is active. Under mu.
func (l *Log) publishSegments(segs []*segment) {
	segs = slices.Clip(segs)
	l.segs.Store(&segs)
	l.active = segs[len(segs)-1]
}

// discard takes segments out of service, the newest first, and makes each step durable: a crash leaves no hole. Their
// files get the suffix .deleted at once and are removed later. Under housekeepingMu; whoever has mu may keep it (truncation is rare).
func (l *Log) discard(segs []*segment) error {
	at := l.now().Add(time.Duration(l.cfg.Load().FileDeleteDelayMs) * time.Millisecond)
	for _, s := range slices.Backward(segs) {
		if err := l.discardSegment(s, at); err != nil {
			return err
		}
	}
	return nil
}

func (l *Log) discardSegment(s *segment, at time.Time) error {
	defer l.dir.watch.Progress.Add(1)
	s.retire()
	// The log goes first: indexes without a log are dropped at load, a log without its transaction index would not be
	// noticed.
	var err error
	if s.keepIn != "" {
		err = l.moveToStray(s)
	} else {
		err = l.setAside(s.name(format.LogSuffix), at)
	}
	if err != nil {
		return err
	}
	if err := l.fs.SyncDir(l.path); err != nil {
		return err
	}
	for _, suffix := range []string{format.OffsetsSuffix, format.TimesSuffix, format.TxnSuffix} {
		if err := l.setAside(s.name(suffix), at); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// setAside renames a file for removal at a time.
func (l *Log) setAside(name string, at time.Time) error {
	if err := l.fs.Rename(name, name+format.DeletedSuffix); err != nil {
		return err
	}
	l.remove(name+format.DeletedSuffix, at)
	l.dirUnsynced = true
	return nil
}

// truncateWithin cuts segment i at pos, where the log then ends with offset end. Under housekeepingMu.
func (l *Log) truncateWithin(i int, pos, end int64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.usable(); err != nil {
		return err
	}
	segs := *l.segs.Load()
	s := segs[i]
	s.hold()
	if err := l.loadForAppend(s); err != nil {
		return l.lookupError(err)
	}
	l.closeActive()
	if err := l.dropSnapshotsAbove(end); err != nil {
		return l.dir.fail(err)
	}
	if err := l.discard(segs[i+1:]); err != nil {
		return l.dir.fail(err)
	}
	// From here on readers that come see the new end; those that came before hold the file.
	l.setTail(s, pos, end)
	kept := slices.Clone(segs[:i+1])
	s, err := l.shorten(s, pos)
	if err != nil {
		return l.dir.fail(err)
	}
	kept[i] = s
	l.publishSegments(kept)
	l.setTail(s, pos, end)
	l.hw.Store(min(l.hw.Load(), end))
	l.mayBeCommitted = min(l.mayBeCommitted, end)
	l.epochMu.Lock()
	l.epochs.truncateFromEnd(end)
	l.epochMu.Unlock()
	if err := l.fs.Insist(func() error { return s.truncateIndexes(pos, end) }); err != nil {
		return l.dir.fail(err)
	}
	if err := l.fs.Insist(func() error { return l.rebuildProducers(end) }); err != nil {
		return l.dir.fail(err)
	}
	return nil
}

// truncationPoint returns the position of the first batch that reaches off, and the offset after the batch before it. That
// offset is where the log ends after a truncation to off, even if the leader's compaction has left a gap there.
func (l *Log) truncationPoint(s *segment, off int64) (pos, end int64, err error) {
	h, err := s.acquire()
	if err != nil {
		return 0, 0, err
	}
	defer h.Release()
	end = s.base
	if pos, err = s.seek(h.File, off-1, s.size.Load()); err != nil {
		return 0, 0, err
	}
	err = logfile.EachHeader(h.File, pos, s.size.Load(), func(b protocol.Batch, at int64) error {
		pos = at
		if b.LastOffset() >= off {
			return io.EOF
		}
		end = b.LastOffset() + 1
		pos = s.size.Load()
		return nil
	})
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return pos, end, err
}

// shorten cuts a segment's file, or, while a reader may go beyond the cut or the file has another name, replaces it by a copy of
// what stays, so that the bytes there stay what they are. Under housekeepingMu and mu.
func (l *Log) shorten(s *segment, pos int64) (*segment, error) {
	isShared, err := l.shared(s)
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	if s.h == nil {
		f, err := l.fs.Open(s.name(format.LogSuffix))
		if err != nil {
			s.mu.Unlock()
			return nil, err
		}
		s.h = logfile.NewHandle(f)
	}
	if s.h.UsersBeyond(pos) == 1 && !isShared {
		err := s.h.File.Truncate(pos)
		if err == nil {
			err = s.h.Sync()
		}
		s.size.Store(pos) // before a reader that waits for the lock gets the file
		s.mu.Unlock()
		s.padded = false
		s.sealed.Store(false)
		s.durable.Store(false)
		s.unsynced = true
		return s, err
	}
	h := s.h
	h.Retain()
	s.mu.Unlock()
	defer h.Release()
	return l.replaceByCopy(s, h.File, pos)
}

func (l *Log) replaceByCopy(s *segment, from vfs.File, size int64) (*segment, error) {
	// Not .cleaned: the cleaner may be writing that.
	tmp := s.name(format.LogSuffix) + format.TmpSuffix
	f, err := l.fs.Create(tmp)
	if err != nil {
		return nil, err
	}
	if err := l.copyFile(f, from, size); err != nil {
		f.Close()
		return nil, err
	}
	if err := f.Sync(); err != nil {
		f.Close()
		return nil, err
	}
	n := newSegment(l, s.base)
	n.created, n.firstBatchTs, n.age = s.created, s.firstBatchTs, s.age
	n.size.Store(size)
	if err := l.fs.Insist(func() error { return n.copyIndexes(s) }); err != nil {
		f.Close()
		return nil, err
	}
	n.rebuilt.Store(s.rebuilt.Load())
	n.txns = s.txns
	n.h = logfile.NewHandle(f)
	n.unsynced = true
	s.retire()
	if err := l.fs.Rename(tmp, s.name(format.LogSuffix)); err != nil {
		return nil, err
	}
	return n, l.fs.SyncDir(l.path)
}

func (l *Log) copyFile(dst io.WriterAt, src io.ReaderAt, size int64) error {
	buf := make([]byte, min(size, logfile.ScanChunk))
	for pos := int64(0); pos < size; {
		n := min(int64(len(buf)), size-pos)
		if err := vfs.ReadFull(src, buf[:n], pos); err != nil {
			return err
		}
		if err := vfs.WriteFull(dst, buf[:n], pos); err != nil {
			return err
		}
		pos += n
		l.dir.watch.Progress.Add(1)
	}
	return nil
}

// truncateIndexes makes the indexes of a shortened segment end with the segment. It also recomputes the greatest timestamp,
// from the last time entry and the batches after the last offset entry.
func (s *segment) truncateIndexes(size, end int64) error {
	h, err := s.acquire()
	if err != nil {
		return err
	}
	defer h.Release()
	r := logfile.NewHeaderReader(h.File, size)
	defer r.Free()
	s.unreadable.Store(nil) // the damage may be gone
	var from int64
	err = s.withIndexes(func() (err error) {
		if err := errors.Join(s.offsets.Truncate(end-s.base), s.times.Truncate(end-s.base)); err != nil {
			return err
		}
		from, err = s.checkLastEntries(r)
		return err
	})
	if err != nil {
		return err
	}
	if err := s.txns.TruncateTo(end); err != nil {
		return err
	}
	s.resetMaxTimestamp(s.times.Newest())
	s.age.truncate(size)
	s.sinceIndex = 0
	if s.snapshotPos > size {
		s.snapshotPos = 0
	}
	if size == 0 {
		s.firstBatchTs = -1
	}
	return logfile.EachHeader(h.File, from, size, func(b protocol.Batch, _ int64) error {
		s.maxTs.note(b.MaxTimestamp(), b.LastOffset())
		return nil
	})
}

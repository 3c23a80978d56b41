package storage

import (
	"errors"
	"io/fs"
	"path"
	"slices"
	"time"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/cleaner"
	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/index"
	"github.com/gregor-broker/gregor/storage/logfile"
	"github.com/gregor-broker/gregor/storage/producers"
	"github.com/gregor-broker/gregor/storage/space"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// replacement is what compaction keeps of a group of segments, in files named <base>.log.cleaned. It is one segment, unless the
// batches have grown beyond the limit of a segment: a delete horizon makes timestamp deltas longer, and the topic's compression
// level may be lower than the producer's.
type replacement struct {
	c     *compaction
	old   []*segment
	segs  []*segment
	files []vfs.File // of segs, until finish hands them over
	end   int64      // the offset after the last batch
	buf   []byte     // not written yet
}

// startSegment adds a segment. Each segment begins where its predecessor ends, so that the segments together cover the same old
// segments as a single one would (finishSwap).
func (w *replacement) startSegment() error {
	s := newSegment(w.c.l, w.end)
	// The age of a segment without timestamps is that of its youngest part.
	s.startEmpty(w.old[len(w.old)-1].created)
	s.created = w.old[len(w.old)-1].created
	s.age.ofGroup(w.old)
	f, err := w.c.l.fs.Create(s.name(format.LogSuffix) + format.CleanedSuffix)
	if err != nil {
		return err
	}
	w.segs, w.files = append(w.segs, s), append(w.files, f)
	return w.c.step(0)
}

func (w *replacement) last() *segment { return w.segs[len(w.segs)-1] }

// add appends what stays of a batch.
func (w *replacement) add(f *cleaner.Filter, b protocol.Batch) error {
	n := len(w.buf)
	buf, err := f.AppendKept(w.buf, b)
	if err != nil || len(buf) == n {
		return err
	}
	kept := protocol.Batch(buf[n:])
	if size := w.last().size.Load(); size > 0 && size+int64(len(kept)) > w.c.l.thresholds.cleanedSegmentBytes {
		if err := w.writeOut(); err != nil {
			return err
		}
		if err := w.startSegment(); err != nil {
			return err
		}
		buf = kept
	}
	s := w.last()
	s.noteAppended(kept, s.size.Load(), w.c.cfg.IndexIntervalBytes)
	s.size.Add(int64(len(kept)))
	w.buf, w.end = buf, kept.LastOffset()+1
	if int64(len(buf)) >= w.c.env.IOBuffer {
		return w.writeOut()
	}
	return nil
}

func (w *replacement) writeOut() error {
	if len(w.buf) == 0 {
		return nil
	}
	if err := w.c.step(len(w.buf)); err != nil {
		return err
	}
	if l := w.c.l; !l.cleanerHasSpace(len(w.buf)) {
		// The last measurement may include segments that were replaced since, or the output of a clean that has failed.
		if l.dir.space.Check(); !l.cleanerHasSpace(len(w.buf)) {
			return errDiskTooFull
		}
	}
	if err := vfs.WriteFull(w.files[len(w.files)-1], w.buf, w.last().size.Load()-int64(len(w.buf))); err != nil {
		return err
	}
	if int64(cap(w.buf)) > 2*w.c.env.IOBuffer {
		w.buf = nil // it grew for one large batch
	}
	w.buf = w.buf[:0]
	return nil
}

// finish makes the segments ready to take the place of the old ones: their files are synced, their indexes are in memory.
func (w *replacement) finish(entries []index.AbortedTxn) error {
	for _, e := range entries {
		if err := w.segs[floorSegment(w.segs, e.LastOffset)].txns.Append(e); err != nil {
			return err
		}
	}
	for _, f := range w.files {
		if err := f.Sync(); err != nil {
			return err
		}
	}
	for i, s := range w.segs {
		s.finishTimes()
		s.sealed.Store(true)
		s.mu.Lock()
		s.h = logfile.NewHandle(w.files[i])
		s.mu.Unlock()
	}
	w.files = nil
	return nil
}

// discard gives up the replacement. A start takes a .cleaned file to mean that the .swap files after it are incomplete. So the
// files stay if the directory has failed, perhaps between two renames, and the directory fails if a file cannot be removed.
func (w *replacement) discard() {
	for _, f := range w.files {
		f.Close()
	}
	l := w.c.l
	for _, s := range w.segs {
		s.retire()
		if l.dir.err() != nil {
			continue
		}
		if err := l.fs.Remove(s.name(format.LogSuffix) + format.CleanedSuffix); err != nil && !errors.Is(err, fs.ErrNotExist) {
			_ = l.dir.fail(err) // the caller reports why it gave up
		}
	}
}

// replaceSegments puts sealed and synced segments, whose files are named .cleaned, in the place of neighbouring ones. What
// the directory holds after a crash is the old segments, or the new ones with any of the old ones that hold nothing which
// is not in the new ones or else cleaned away:
//
//	rename .log.cleaned -> .log.swap     all but the first; as in Kafka, a start removes a .swap that follows a .cleaned
//	rename the first one too             from here on the next start completes what follows
//	remove the old .log files but the first, then all their indexes
//	rename .log.swap -> .log             the first one over the first old one
//	write the new indexes
//
// with a SyncDir after each step. Logs go before their indexes: a log without its transaction index would show aborted
// records. An index that is missing is rebuilt; a transaction index is of no consequence in a cleaned log, because it
// lists transactions without records.
func (c *compaction) replaceSegments(old, cleaned []*segment) error {
	l := c.l
	l.housekeepingMu.Lock()
	defer l.housekeepingMu.Unlock()
	if err := c.current(); err != nil {
		return err
	}
	// Under housekeepingMu segments can only be added behind the last.
	at := floorSegment(*l.segs.Load(), old[0].base)
	if segs := *l.segs.Load(); at < 0 || at+len(old) >= len(segs) || !slices.Equal(segs[at:at+len(old)], old) {
		return errSuperseded
	}
	for i, o := range old {
		// Readers that have an old segment must not read these from the new segment's files. logfile.ErrGone does not happen under housekeepingMu.
		if _, err := l.abortedIn(*l.segs.Load(), at+i); err != nil {
			return err
		}
		if _, _, err := o.maxTimestamp(); err != nil {
			return err
		}
	}
	if err := l.pruneSnapshots(); err != nil { // no snapshot stays inside a segment that is replaced
		return err
	}
	if c.job.state != nil {
		if err := l.closeSnapshotTxns(old[0].base); err != nil {
			return err
		}
	}
	if err := c.swap(old, cleaned, at); err != nil {
		return l.dir.fail(err)
	}
	return nil
}

func (c *compaction) swap(old, cleaned []*segment, at int) error {
	l := c.l
	if len(cleaned) > 1 {
		// The first .cleaned must be durable before any .swap is.
		if err := l.fs.SyncDir(l.path); err != nil {
			return err
		}
		if err := l.renameLogs(cleaned[1:], format.CleanedSuffix, format.SwapSuffix); err != nil {
			return err
		}
	}
	if err := l.renameLogs(cleaned[:1], format.CleanedSuffix, format.SwapSuffix); err != nil {
		return err
	}
	l.mu.Lock()
	segs := slices.Clone(*l.segs.Load())
	l.publishSegments(slices.Replace(segs, at, at+len(old), cleaned...))
	l.mu.Unlock()
	for _, o := range old {
		o.retire()
	}
	if err := c.removeReplaced(old); err != nil {
		return err
	}
	if err := l.renameLogs(cleaned, format.SwapSuffix, ""); err != nil {
		return err
	}
	for _, s := range cleaned {
		// Without space, the indexes stay in memory until a flush has written them.
		if err := s.replaceIndexFiles(); err != nil && !space.Lacking(err) {
			return err
		}
	}
	if err := l.fs.SyncDir(l.path); err != nil {
		return err
	}
	for _, s := range cleaned {
		s.durable.Store(!s.rebuilt.Load())
		s.touch()
	}
	return nil
}

// renameLogs durably changes the suffix that follows .log in the names of the segments' files.
func (l *Log) renameLogs(segs []*segment, from, to string) error {
	for _, s := range segs {
		if err := l.fs.Rename(s.name(format.LogSuffix)+from, s.name(format.LogSuffix)+to); err != nil {
			return err
		}
	}
	return l.fs.SyncDir(l.path)
}

// removeReplaced takes the files of replaced segments away, save the first log, which the swap overwrites. The producer
// snapshots of segments that are no more go too.
func (c *compaction) removeReplaced(old []*segment) error {
	l := c.l
	at := l.now().Add(time.Duration(l.cfg.Load().FileDeleteDelayMs) * time.Millisecond)
	for _, o := range slices.Backward(old[1:]) {
		if err := l.setAside(o.name(format.LogSuffix), at); err != nil {
			return err
		}
		c.env.Progress()
	}
	if err := l.fs.SyncDir(l.path); err != nil {
		return err
	}
	for i, o := range old {
		suffixes := []string{format.OffsetsSuffix, format.TimesSuffix, format.TxnSuffix}
		if i > 0 {
			suffixes = append(suffixes, format.SnapshotSuffix)
		}
		for _, suffix := range suffixes {
			if err := l.fs.Remove(o.name(suffix)); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return err
			}
		}
		c.env.Progress()
	}
	return l.fs.SyncDir(l.path)
}

// The cleaner clears the transactional flag of the batches that it keeps (rule C2). Apache Kafka fails to recover a log in which a
// producer with an open transaction has a batch without the flag. So no replay of a log, from its start or from any of its producer
// snapshots, may meet such a batch. closeSnapshotTxns and producers.State.RestoreFlags keep that true.

// closeSnapshotTxns ends the open transactions in the snapshot at the base of a segment, before that segment's flags are cleared. The
// same clean has cleared or removed the batches that opened those transactions. Under housekeepingMu.
func (l *Log) closeSnapshotTxns(base int64) error {
	name, ps := path.Join(l.path, format.FileName(base, format.SnapshotSuffix)), producers.New()
	data, err := format.ReadFile(l.fs, name, 1<<31)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	if damaged := ps.Restore(name, data) != nil; damaged || ps.FirstOpen() < 0 {
		return nil //nolint:nilerr // a replay removes a damaged snapshot
	}
	ps.CloseAll()
	return vfs.WriteFileAtomic(l.fs, name, ps.Snapshot())
}

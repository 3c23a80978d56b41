package storage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"path"
	"slices"

	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/index"
	"github.com/gregor-broker/gregor/storage/logfile"
	"github.com/gregor-broker/gregor/storage/producers"
	"github.com/gregor-broker/gregor/storage/vfs"
)

const (
	moveChunk = 512 << 10
	// copyLeaves is what Copy leaves to Switch: it costs appends a few milliseconds.
	copyLeaves = 1 << 20
)

// copiedSegment is one segment of the copy.
type copiedSegment struct {
	from  *segment
	made  *segment
	file  vfs.File // nil once it is whole
	bytes int64    // copied
	dirty bool     // not synced
	whole bool     // sealed, synced, with its indexes
}

// Copy copies what the log has until at most a little is left, and makes that durable. It may be called again.
func (mv *Move) Copy(ctx context.Context) error {
	for {
		left, err := mv.pass(ctx)
		if err != nil {
			return mv.failed(err)
		}
		if left <= mv.leaves {
			return mv.failed(mv.ready())
		}
	}
}

// moveSample is what a log consists of at one moment.
type moveSample struct {
	segs  []*segment
	sizes []int64
	end   int64
}

// sample looks at the log, and drops of the copy what the log has no more. Under the log's housekeepingMu: what a truncation does is
// then seen wholly or not at all. stale: something was dropped.
func (mv *Move) sample() (s moveSample, stale bool, err error) {
	l := mv.log
	if err := mv.alive(); err != nil {
		return s, false, err
	}
	if err := l.finishRolls(); err != nil {
		return s, false, err
	}
	l.mu.Lock()
	s.segs = *l.segs.Load()
	s.end = l.tail.end
	for _, seg := range s.segs {
		s.sizes = append(s.sizes, seg.size.Load())
	}
	s.sizes[len(s.sizes)-1] = l.tail.size
	l.mu.Unlock()
	l.dir.ckptMu.Lock()
	truncatedTo := l.lowestTruncation
	l.lowestTruncation = math.MaxInt64
	l.dir.ckptMu.Unlock()
	stale, err = mv.drop(s.segs, truncatedTo)
	return s, stale, err
}

// alive says whether the move can go on. Under the log's housekeepingMu.
func (mv *Move) alive() error {
	if err := mv.to.err(); err != nil {
		return err
	}
	return mv.log.alive()
}

// drop removes from the copy whatever does not belong to these segments, and whatever was copied from truncatedTo on.
func (mv *Move) drop(segs []*segment, truncatedTo int64) (stale bool, err error) {
	there := make(map[*segment]bool, len(segs))
	for _, s := range segs {
		there[s] = true
	}
	var kept []*copiedSegment
	for i, c := range mv.copied {
		below := truncatedTo == math.MaxInt64 || i+1 < len(mv.copied) && mv.copied[i+1].made.base <= truncatedTo
		if there[c.from] && below {
			kept = append(kept, c)
			continue
		}
		stale = stale || !there[c.from] && c.from.base >= segs[0].base || !below
		if !below {
			mv.end.Store(min(mv.end.Load(), truncatedTo))
		}
		if err := mv.remove(c); err != nil {
			return stale, err
		}
	}
	mv.copied = kept
	mv.announced = mv.announced && !stale
	for off := range mv.snapshots {
		if truncatedTo != math.MaxInt64 && off >= truncatedTo {
			if err := mv.removeFile(format.FileName(off, format.SnapshotSuffix)); err != nil {
				return stale, err
			}
			delete(mv.snapshots, off)
		}
	}
	return stale, nil
}

func (mv *Move) remove(c *copiedSegment) error {
	if c.file != nil {
		c.file.Close()
	}
	c.made.retire()
	mv.size.Add(-c.bytes)
	for _, suffix := range []string{format.LogSuffix, format.OffsetsSuffix, format.TimesSuffix, format.TxnSuffix} {
		if err := mv.removeFile(format.FileName(c.made.base, suffix)); err != nil {
			return err
		}
	}
	return nil
}

func (mv *Move) removeFile(name string) error {
	mv.made.dirUnsynced = true
	err := mv.to.fs.Remove(path.Join(mv.made.path, name))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return target(err)
}

// pass copies what the log had when it began, and tells how much came since.
func (mv *Move) pass(ctx context.Context) (left int64, err error) {
	mv.log.housekeepingMu.Lock()
	s, _, err := mv.sample()
	mv.log.housekeepingMu.Unlock()
	if err != nil {
		return 0, err
	}
	err = mv.copyAll(s, func(n int) error { return mv.pace(ctx, n) })
	if errors.Is(err, logfile.ErrGone) || mv.wasTruncated(err) {
		return math.MaxInt64, ctx.Err() // the log is another by now
	}
	if err == nil {
		err = mv.copySnapshots()
	}
	if err != nil {
		return 0, mv.judgeShort(err)
	}
	mv.log.housekeepingMu.Lock()
	defer mv.log.housekeepingMu.Unlock()
	s, _, err = mv.sample()
	return mv.missing(s), err
}

// wasTruncated reports whether a segment is short because it was truncated.
func (mv *Move) wasTruncated(err error) bool {
	var short *shortSegment
	if !errors.As(err, &short) {
		return false
	}
	mv.log.housekeepingMu.Lock()
	defer mv.log.housekeepingMu.Unlock()
	mv.log.dir.ckptMu.Lock()
	defer mv.log.dir.ckptMu.Unlock()
	return mv.log.lowestTruncation != math.MaxInt64
}

// missing is how many bytes the copy lacks of a sample.
func (mv *Move) missing(s moveSample) (n int64) {
	for i, seg := range s.segs {
		n += s.sizes[i]
		if c := mv.copyOf(seg); c != nil {
			n -= c.bytes
		}
	}
	return n
}

func (mv *Move) copyOf(s *segment) *copiedSegment {
	i, ok := slices.BinarySearchFunc(mv.copied, s.base, func(c *copiedSegment, base int64) int {
		switch {
		case c.made.base < base:
			return -1
		case c.made.base > base:
			return 1
		}
		return 0
	})
	if !ok || mv.copied[i].from != s {
		return nil
	}
	return mv.copied[i]
}

// copyAll brings the copy up to a sample. pace is asked before each piece.
func (mv *Move) copyAll(s moveSample, pace func(n int) error) error {
	for i, seg := range s.segs {
		c := mv.copyOf(seg)
		if c == nil {
			var err error
			if c, err = mv.newCopy(seg); err != nil {
				return err
			}
		}
		if c.whole {
			continue
		}
		if err := mv.copySegment(c, s.sizes[i], pace); err != nil {
			return err
		}
		end := s.end
		if i+1 < len(s.segs) {
			end = s.segs[i+1].base
			if err := mv.complete(c, s.segs, i); err != nil {
				return err
			}
		}
		mv.end.Store(max(mv.end.Load(), end))
	}
	return nil
}

func (mv *Move) newCopy(from *segment) (*copiedSegment, error) {
	made := newSegment(mv.made, from.base)
	made.created, made.age = from.created, from.age
	f, err := mv.to.fs.Create(made.name(format.LogSuffix))
	if err != nil {
		return nil, target(err)
	}
	mv.made.dirUnsynced = true
	c := &copiedSegment{from: from, made: made, file: f}
	mv.copied = append(mv.copied, c)
	slices.SortFunc(mv.copied, func(a, b *copiedSegment) int { return cmp.Compare(a.made.base, b.made.base) })
	return c, nil
}

// copySegment copies the bytes of a segment up to size.
func (mv *Move) copySegment(c *copiedSegment, size int64, pace func(n int) error) error {
	h, err := c.from.acquire()
	if err != nil {
		return mv.source(err)
	}
	defer h.Release()
	if mv.buf == nil {
		mv.buf = make([]byte, moveChunk) // not before: thousands of moves may wait for their turn
	}
	for c.bytes < size {
		n := int(min(size-c.bytes, int64(len(mv.buf))))
		if err := pace(n); err != nil {
			return err
		}
		if err := mv.log.dir.err(); err != nil {
			return err
		}
		if err := vfs.ReadFull(h.File, mv.buf[:n], c.bytes); errors.Is(err, io.ErrUnexpectedEOF) {
			return &shortSegment{c.from, size}
		} else if err != nil {
			return mv.source(err)
		}
		if mv.to.space.Exhausted() {
			return target(errDiskTooFull)
		}
		if err := vfs.WriteFull(c.file, mv.buf[:n], c.bytes); err != nil {
			return target(err)
		}
		c.bytes += int64(n)
		c.dirty = true
		mv.size.Add(int64(n))
		mv.m.movedBytes.Add(int64(n))
		mv.end.Store(max(mv.end.Load(), c.from.base+c.from.offsets.Estimate(index.ByValue, c.bytes).Rel))
	}
	return nil
}

// shortSegment says that a segment's file ends before size. That is so if the log was truncated since the sample.
type shortSegment struct {
	seg  *segment
	size int64
}

func (e *shortSegment) Error() string {
	return fmt.Sprintf("%s is shorter than %d bytes", e.seg.name(format.LogSuffix), e.size)
}

// judgeShort takes the log's directory offline for a segment that is short without reason.
func (mv *Move) judgeShort(err error) error {
	if short := (*shortSegment)(nil); errors.As(err, &short) {
		return mv.source(err)
	}
	return err
}

// source judges an error of the log that is moved.
func (mv *Move) source(err error) error {
	switch {
	case errors.Is(err, logfile.ErrGone):
		return err
	case mv.log.removed.Load():
		return errSuperseded
	}
	return mv.log.lookupError(err)
}

// complete makes the copy of a sealed segment whole and durable: i is its place in the log.
func (mv *Move) complete(c *copiedSegment, segs []*segment, i int) error {
	if err := mv.copyIndexes(c, segs, i); err != nil {
		return err
	}
	c.made.sealed.Store(true)
	if err := c.made.writeIndexes(true); err != nil {
		return target(err)
	}
	if err := c.file.Sync(); err != nil {
		return target(err)
	}
	if err := c.file.Close(); err != nil {
		return target(err)
	}
	mv.made.dirUnsynced = true
	c.file, c.dirty, c.whole = nil, false, true
	c.made.durable.Store(true)
	c.made.unload()
	return nil
}

// copyIndexes gives the copy of a segment what the log knows of that one.
func (mv *Move) copyIndexes(c *copiedSegment, segs []*segment, i int) error {
	from, made := c.from, c.made
	if err := made.copyIndexes(from); err != nil {
		return mv.source(err)
	}
	from.touch()
	aborted, err := mv.log.abortedIn(segs, i)
	if err != nil {
		return mv.source(err)
	}
	ts, off, err := from.maxTimestamp()
	if err != nil {
		return mv.source(err)
	}
	made.txns.StartEmpty()
	for _, e := range aborted {
		if err := made.txns.Append(e); err != nil {
			return err
		}
	}
	made.maxTs.mu.Lock()
	made.maxTs.loaded, made.maxTs.ts, made.maxTs.offset = true, ts, off
	made.maxTs.mu.Unlock()
	made.size.Store(c.bytes)
	return nil
}

// copySnapshots makes the copy's producer snapshots those of the log.
func (mv *Move) copySnapshots() error {
	there, err := mv.listSnapshots()
	if err != nil {
		return err
	}
	for off := range mv.snapshots {
		if !there[off] {
			if err := mv.removeFile(format.FileName(off, format.SnapshotSuffix)); err != nil {
				return err
			}
			delete(mv.snapshots, off)
		}
	}
	for off := range there {
		if mv.snapshots[off] {
			continue
		}
		data, err := mv.readSnapshot(off)
		if err != nil {
			return err
		}
		if data == nil {
			continue
		}
		if err := target(mv.made.writeSnapshot(off, data)); err != nil {
			return err
		}
		mv.snapshots[off] = true
	}
	return nil
}

// listSnapshots finds the snapshots at the bases of segments. A snapshot inside the active segment would vouch for index files that the
// copy does not have yet.
func (mv *Move) listSnapshots() (map[int64]bool, error) {
	infos, err := mv.log.fs.List(mv.log.path)
	if err != nil {
		return nil, mv.source(err)
	}
	there, segs := map[int64]bool{}, mv.segments()
	for _, in := range infos {
		off, suffix, _ := format.ParseFileName(in.Name)
		if i := floorSegment(segs, off); suffix == format.SnapshotSuffix && i >= 0 && segs[i].base == off {
			there[off] = true
		}
	}
	return there, nil
}

// readSnapshot reads a snapshot of the log. One that is not there, or being written, is nil.
func (mv *Move) readSnapshot(off int64) ([]byte, error) {
	data, err := format.ReadFile(mv.log.fs, path.Join(mv.log.path, format.FileName(off, format.SnapshotSuffix)), 1<<31)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, nil
	case err != nil:
		return nil, mv.source(err)
	case producers.New().Restore("", data) != nil:
		data = nil
	}
	return data, nil
}

// ready makes durable what was copied, and all that Switch can be spared.
func (mv *Move) ready() error {
	mv.log.housekeepingMu.Lock()
	defer mv.log.housekeepingMu.Unlock()
	s, stale, err := mv.sample()
	if err != nil || stale || len(mv.copied) == 0 {
		return err // Switch will say that it is behind
	}
	if err := mv.syncCopy(); err != nil {
		return err
	}
	n := mv.made
	if !mv.marked {
		id := mv.log.ID()
		n.id.Store(&id)
		if err := target(n.writeID(n.fs, id)); err != nil {
			return err
		}
		if id != (TopicID{}) {
			if err := target(vfs.SyncPath(n.fs, path.Join(n.path, format.PartitionMetaFile))); err != nil {
				return err
			}
		}
		if err := target(writeMark(n.fs, path.Join(n.path, format.MovedFromFile), mv.log.dir.id)); err != nil {
			return err
		}
		// What the move that brought the log here left must not speak against it, should this one fail.
		if err := n.fs.Remove(path.Join(mv.log.path, format.MovedFromFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return mv.source(err)
		}
		mv.marking = true
		if err := writeMark(n.fs, path.Join(mv.log.path, format.MovedToFile), mv.to.id); vfs.NoSpace(err) {
			return err // a log may well be moved because its disk is full
		} else if err != nil {
			return mv.source(err)
		}
		mv.marked = true
	}
	if err := mv.syncNames(); err != nil {
		return err
	}
	return mv.announce(s)
}

// announce has the checkpoints of the new directory speak of the copy. What they say may be older than the log is when it
// is switched, as after any crash; but all segments that are sealed lie below the recovery point.
func (mv *Move) announce(s moveSample) error {
	n, l, d := mv.made, mv.log, mv.to
	made := mv.segments()
	whole := made[0].base
	for i, c := range mv.copied { // which is how the log begins
		if !c.whole || i+1 == len(s.segs) {
			break
		}
		whole = s.segs[i+1].base
	}
	if err := d.syncer.truncate(l.noteKey(), 0); err != nil { // the log may have been in that directory a moment ago
		return err
	}
	d.ckptMu.Lock()
	n.segs.Store(&made)
	n.recoveryPoint.Store(whole)
	n.start.Store(l.start.Load())
	n.hw.Store(l.hw.Load())
	n.cleaned.Store(l.cleaned.Load())
	if d.incoming == nil {
		d.incoming = map[TopicPartition]*Log{}
	}
	d.incoming[n.tp] = n
	d.ckptMu.Unlock()
	for _, file := range []string{format.RecoveryPointFile, format.LogStartFile, format.HighWatermarkFile, format.CleanerFile} {
		if err := mv.m.checkpoint(d, file); err != nil {
			return err
		}
	}
	mv.announced = true
	return nil
}

func (mv *Move) segments() []*segment {
	segs := make([]*segment, len(mv.copied))
	for i, c := range mv.copied {
		segs[i] = c.made
	}
	return segs
}

// syncCopy makes the bytes of segments that are not whole durable, and the leader epochs.
func (mv *Move) syncCopy() error {
	for _, c := range mv.copied {
		if c.dirty {
			if err := c.file.Sync(); err != nil {
				return target(err)
			}
			c.dirty = false
		}
	}
	entries := mv.log.EpochEntries()
	if mv.epochs != nil && slices.Equal(entries, mv.epochs) {
		return nil
	}
	if err := vfs.WriteFileAtomic(mv.made.fs, path.Join(mv.made.path, format.EpochFile), format.EncodeEpochs(entries)); err != nil {
		return target(err)
	}
	mv.epochs = append([]EpochStart{}, entries...)
	return nil
}

func (mv *Move) syncNames() error {
	if !mv.made.dirUnsynced {
		return nil
	}
	if err := mv.made.fs.SyncDir(mv.made.path); err != nil {
		return target(err)
	}
	mv.made.dirUnsynced = false
	return nil
}

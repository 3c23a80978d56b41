package storage

import (
	"errors"
	"io"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/index"
	"github.com/gregor-broker/gregor/storage/logfile"
)

// Read returns batches, starting with the one that holds offset. It returns at most maxBytes, but
// with minOneBatch the first batch is whole whatever its size. No batch reaches upTo (an exclusive
// offset bound: high watermark, last stable offset or log end). If the first batch does not fit and
// minOneBatch is not set, the slice is empty; a later one may be cut off. An offset outside
// [LogStartOffset, LogEndOffset] is kerr.OffsetOutOfRange; one at or beyond upTo gives an empty
// slice.
//
// The caller must Release the slice.
func (l *Log) Read(offset int64, maxBytes int, upTo int64, minOneBatch bool) (Slice, error) {
	s, err := l.readFrom((*Log).LogStartOffset, offset, maxBytes, upTo, minOneBatch)
	if err == nil && l.openFilesBlockRenames {
		return inMemory(s)
	}
	return s, err
}

// ReadOnDisk is Read with minOneBatch, and also returns records below the log start for as long as their segment exists. A restore
// point needs the records that were deleted after its moment.
func (l *Log) ReadOnDisk(offset int64, maxBytes int, upTo int64) (Slice, error) {
	s, err := l.readFrom((*Log).firstOnDisk, offset, maxBytes, upTo, true)
	if first := l.firstOnDisk(); err == nil && offset < first { // the read may have continued with a later segment
		s.Release()
		return Slice{}, protocol.Errorf(kerr.OffsetOutOfRange, "the segments below offset %d were deleted", first)
	}
	return s, err
}

func (l *Log) firstOnDisk() int64 { return min((*l.segs.Load())[0].base, l.start.Load()) }

// readFrom is Read for the offsets from first on.
func (l *Log) readFrom(first func(*Log) int64, offset int64, maxBytes int, upTo int64, minOneBatch bool) (Slice, error) {
	if err := l.dir.err(); err != nil {
		return Slice{}, err
	}
	start, end := first(l), l.LogEndOffset()
	if offset < start || offset > end {
		return Slice{}, protocol.Errorf(kerr.OffsetOutOfRange, "offset %d is not in [%d, %d]", offset, start, end)
	}
	for offset < min(upTo, end) {
		if maxBytes <= 0 && !minOneBatch {
			return Slice{Start: offset, UpTo: offset, More: true}, nil
		}
		s, err := l.readOnce(offset, maxBytes, upTo, minOneBatch)
		if errors.Is(err, logfile.ErrGone) {
			if err := l.stillThere(); err != nil {
				return Slice{}, err
			}
			// The segment was removed between finding and opening it. The log may have lost the
			// offset with it.
			if start, end = first(l), l.LogEndOffset(); offset < start {
				return Slice{}, protocol.Errorf(kerr.OffsetOutOfRange, "offset %d is not in [%d, %d]", offset, start, end)
			}
			continue
		}
		if err != nil {
			return Slice{}, l.readError(err)
		}
		return s, nil
	}
	return Slice{Start: offset, UpTo: offset}, nil
}

// readError tells corrupt records from a failing disk. Clients get only the code, so the log has to name the place.
func (l *Log) readError(err error) error {
	if !format.IsCorrupt(err) {
		return l.dir.failOpen(err)
	}
	l.log.Error().Err(err).Stringer("log", l.tp).Msg("cannot read a damaged segment")
	return protocol.Errorf(kerr.CorruptMessage, "%v", err)
}

// stillThere is called when a segment is gone. If the log is gone too, there is no need to look for
// another segment.
func (l *Log) stillThere() error {
	if l.removed.Load() {
		return protocol.Errorf(kerr.UnknownTopicOrPartition, "log %s was deleted", l.tp)
	}
	return l.inService()
}

// readOnce reads from the segments as they are now.
func (l *Log) readOnce(offset int64, maxBytes int, upTo int64, minOneBatch bool) (Slice, error) {
	segs := *l.segs.Load()
	i := max(floorSegment(segs, offset), 0)
	for ; i < len(segs); i++ {
		s, err := l.readSegment(segs, i, offset, maxBytes, upTo, minOneBatch)
		if !errors.Is(err, io.EOF) { // io.EOF: all of the segment is below offset, after compaction
			return s, err
		}
	}
	return Slice{Start: offset, UpTo: offset}, nil
}

func (l *Log) readSegment(segs []*segment, i int, offset int64, maxBytes int, upTo int64, minOneBatch bool) (Slice, error) {
	seg := segs[i]
	h, err := seg.acquire()
	if err != nil {
		return Slice{}, err
	}
	s, err := l.sliceOf(h, segs, i, offset, maxBytes, upTo, minOneBatch)
	if err != nil || s.Len == 0 {
		h.Release()
		return s, err
	}
	s.h, s.end, s.log, s.segs = h, s.Off+int64(s.Len), l, segs
	h.LimitToSlice(s.end)
	seg.touch()
	return s, nil
}

// sliceOf works out which bytes of segment i to send. The caller holds the handle before the end of
// the log is read. So a truncation either sees the handle and leaves the file alone, or is seen
// here.
func (l *Log) sliceOf(h *logfile.Handle, segs []*segment, i int, offset int64, maxBytes int, upTo int64, minOneBatch bool) (Slice, error) {
	seg := segs[i]
	v := l.view(seg, offset, upTo)
	if v.limit < 0 {
		if i+1 == len(segs) {
			return Slice{}, logfile.ErrGone // not the active one any more, but last in our list: look again
		}
		v.limit, v.segEnd = seg.size.Load(), segs[i+1].base
	}
	pos, err := v.start, error(nil)
	size := int64(-1)
	if pos < 0 {
		if pos, size, err = seg.find(h, offset, v.limit); err != nil {
			return Slice{}, err
		}
	}
	stop := v.stop
	if upTo >= v.segEnd {
		stop = v.limit
	} else if stop < 0 {
		if stop, _, err = seg.find(h, upTo, v.limit); errors.Is(err, io.EOF) {
			stop, err = v.limit, nil
		}
		if err != nil {
			return Slice{}, err
		}
	}
	n := max(stop-pos, 0)
	out := Slice{Start: offset, Off: pos, UpTo: min(upTo, v.segEnd), There: n, More: upTo > v.segEnd}
	if n <= int64(maxBytes) {
		out.Len = int(n)
		return out, nil
	}
	return seg.limitSlice(h, out, size, int64(maxBytes), v.limit, minOneBatch)
}

// limitSlice shortens a slice to maxBytes, at a batch boundary if the index knows one.
func (s *segment) limitSlice(h *logfile.Handle, out Slice, firstSize, maxBytes, limit int64, minOneBatch bool) (Slice, error) {
	if firstSize < 0 {
		size, err := logfile.BatchSize(h.File, out.Off, limit)
		if err != nil {
			return Slice{}, err
		}
		firstSize = size
	}
	if firstSize > maxBytes {
		if !minOneBatch {
			return Slice{Start: out.Start, UpTo: out.Start, There: out.There, More: out.More}, nil
		}
		maxBytes = firstSize
	}
	out.Len = int(maxBytes)
	end := out.Off + maxBytes
	e, err := s.boundaryNear(h.File, out.Off, end, limit)
	switch {
	case err != nil:
		return Slice{}, err
	case e.Value > end:
		out.UpTo = min(out.UpTo, s.base+e.Rel+1)
	case e != index.NoEntry:
		// The entry's offset is the last of the batch at its position, so it bounds all batches
		// before that.
		out.Len, out.UpTo = int(e.Value-out.Off), min(out.UpTo, s.base+e.Rel)
	}
	return out, nil
}

// tailView is what the tail knows about a read of a segment.
type tailView struct {
	limit  int64 // bytes of the segment; -1: not the active one
	segEnd int64 // exclusive bound of the segment's offsets
	start  int64 // position of the batch that begins with the offset asked for, or -1
	stop   int64 // position of the batch that begins with upTo, or -1
}

func (l *Log) view(seg *segment, offset, upTo int64) tailView {
	v := tailView{limit: -1, start: -1, stop: -1}
	l.tailMu.RLock()
	defer l.tailMu.RUnlock()
	if l.tail.seg != seg {
		return v
	}
	v.limit, v.segEnd = l.tail.size, l.tail.end
	if pos, ok := l.tail.find(offset); ok {
		v.start = pos
	}
	if upTo < v.segEnd {
		if pos, ok := l.tail.find(upTo); ok {
			v.stop = pos
		}
	}
	return v
}

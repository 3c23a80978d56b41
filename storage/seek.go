package storage

import (
	"errors"
	"io"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// This file turns index entries into positions in a segment. Index files have no checksum and are never read whole, so each entry is
// compared with the batch that it names before it is used. If they disagree, the indexes are rebuilt.

// withIndexes runs a lookup on loaded indexes. If the lookup finds damage, withIndexes rebuilds the indexes and runs it again.
func (s *segment) withIndexes(lookup func() error) error {
	if err := s.load(); err != nil {
		return err
	}
	rebuilds := s.rebuilds.Load()
	err := lookup()
	if isCorrupt(err) {
		if err = s.rebuildIndexes(rebuilds, err); err == nil {
			err = lookup()
		}
	}
	if s.offsets.isOpen() {
		s.cache.use(s)
	}
	return err
}

// checkEntry compares an entry of the offset index with the log. Kafka's entries may point at an earlier batch than they name.
func (s *segment) checkEntry(r *headerReader, e entry) error {
	if e == noEntry || e.value >= r.limit { // the reader has not seen this batch appended, or has seen it truncated
		return nil
	}
	b, _, err := r.header(e.value)
	if onlyIOError(err) == nil && (err != nil || b.BaseOffset() < s.base || b.LastOffset() > s.base+e.rel) {
		return s.offsets.damaged("no batch up to offset %d is at position %d", s.base+e.rel, e.value)
	}
	return err
}

// indexedPosition returns the position of a batch shortly before an offset, or of the batch that ends with it.
func (s *segment) indexedPosition(r *headerReader, offset int64) (int64, error) {
	at, err := s.offsets.search(byOffset, offset-s.base)
	if err != nil || at.count == 0 {
		return 0, err
	}
	return min(at.floor.value, r.limit), s.checkEntry(r, at.floor)
}

// seek is indexedPosition with the repair of the indexes, for the first limit bytes of the segment's file.
func (s *segment) seek(file vfs.File, offset, limit int64) (pos int64, err error) {
	if offset <= s.base {
		return 0, nil
	}
	r := newHeaderReader(file, limit)
	defer r.free()
	return s.seekWith(r, offset)
}

func (s *segment) seekWith(r *headerReader, offset int64) (pos int64, err error) {
	err = s.withIndexes(func() (err error) {
		pos, err = s.indexedPosition(r, offset)
		return err
	})
	return pos, err
}

// find returns position and size of the first batch whose last offset is at least offset. It returns io.EOF if there is no such batch
// below limit.
func (s *segment) find(h *handle, offset, limit int64) (pos, size int64, err error) {
	r := newHeaderReader(h.file, limit)
	defer r.free()
	if pos, err = s.seekWith(r, offset); err != nil {
		return 0, 0, err
	}
	b, pos, err := r.walkTo(pos, offset)
	if err != nil {
		return 0, 0, err
	}
	return pos, sizeOfBatch(b), nil
}

// batchWith returns the header and the position of the batch that an index says to have an offset. It repairs nothing.
func (s *segment) batchWith(r *headerReader, offset int64) (b protocol.Batch, pos int64, err error) {
	if pos, err = s.indexedPosition(r, offset); err == nil {
		b, pos, err = r.walkTo(pos, offset)
	}
	if errors.Is(err, io.EOF) || err == nil && b.BaseOffset() > offset {
		err = &CorruptError{File: r.file.Name(), Pos: pos, Reason: "lacks an offset that an index names"}
	}
	return b, pos, err
}

// checkTimeEntry compares an entry of the time index with the log, and returns the position of its batch.
func (s *segment) checkTimeEntry(r *headerReader, e entry) (int64, error) {
	if e == noEntry {
		return 0, nil
	}
	b, pos, err := s.batchWith(r, s.base+e.rel)
	if err == nil && b.MaxTimestamp() != e.value {
		err = s.times.damaged("offset %d has timestamp %d, not %d", s.base+e.rel, b.MaxTimestamp(), e.value)
	}
	return pos, err
}

// checkLastEntries compares the last entries of both indexes with the log, and returns the last position that the offset index has.
func (s *segment) checkLastEntries(r *headerReader) (int64, error) {
	if _, err := s.checkTimeEntry(r, s.times.newest()); err != nil {
		return 0, err
	}
	last := s.offsets.newest()
	if last.value >= r.limit {
		return 0, s.offsets.damaged("entry %v in a log of %d bytes", last, r.limit)
	}
	return max(last.value, 0), s.checkEntry(r, last)
}

// seekTime returns a position before which all records are earlier than ts. The reader's batches are those below the offset end.
func (s *segment) seekTime(r *headerReader, ts, end int64) (pos int64, err error) {
	err = s.withIndexes(func() error {
		at, err := s.times.search(byValue, max(ts, 0)-1)
		if err == nil && s.base+at.floor.rel >= end {
			at, err = s.times.search(byOffset, end-1-s.base)
		}
		if err == nil {
			pos, err = s.checkTimeEntry(r, at.floor)
		}
		return err
	})
	return pos, err
}

// boundaryNear returns the entry of the offset index that ends a slice from start to end: the last entry within the slice, or else the
// first entry after it, or else noEntry.
func (s *segment) boundaryNear(file vfs.File, start, end, limit int64) (e entry, err error) {
	r := newHeaderReader(file, limit)
	defer r.free()
	r.readSingleHeaders()
	err = s.withIndexes(func() error {
		at, err := s.offsets.search(byValue, end)
		if err != nil {
			return err
		}
		if e = at.floor; e.value <= start {
			e = at.next
		}
		if s.offsets.wasComputed(max(at.count-1, 0)) {
			return nil // saves a read near the end of the log
		}
		return s.checkEntry(r, e)
	})
	if isCorrupt(err) {
		return noEntry, nil // the log itself is damaged, and its earlier batches are still served
	}
	return e, err
}

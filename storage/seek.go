package storage

import (
	"errors"
	"io"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/index"
	"github.com/gregor-broker/gregor/storage/logfile"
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
	if format.IsCorrupt(err) {
		if err = s.rebuildIndexes(rebuilds, err); err == nil {
			err = lookup()
		}
	}
	if s.offsets.IsOpen() {
		s.cache.use(s)
	}
	return err
}

// checkEntry compares an entry of the offset index with the log. Kafka's entries may point at an earlier batch than they name.
func (s *segment) checkEntry(r *logfile.HeaderReader, e index.Entry) error {
	if e == index.NoEntry || e.Value >= r.Limit { // the reader has not seen this batch appended, or has seen it truncated
		return nil
	}
	b, _, err := r.Header(e.Value)
	if logfile.OnlyIOError(err) == nil && (err != nil || b.BaseOffset() < s.base || b.LastOffset() > s.base+e.Rel) {
		return s.offsets.Damaged("no batch up to offset %d is at position %d", s.base+e.Rel, e.Value)
	}
	return err
}

// indexedPosition returns the position of a batch shortly before an offset, or of the batch that ends with it.
func (s *segment) indexedPosition(r *logfile.HeaderReader, offset int64) (int64, error) {
	at, err := s.offsets.Search(index.ByOffset, offset-s.base)
	if err != nil || at.Count == 0 {
		return 0, err
	}
	return min(at.Floor.Value, r.Limit), s.checkEntry(r, at.Floor)
}

// seek is indexedPosition with the repair of the indexes, for the first limit bytes of the segment's file.
func (s *segment) seek(file vfs.File, offset, limit int64) (pos int64, err error) {
	if offset <= s.base {
		return 0, nil
	}
	r := logfile.NewHeaderReader(file, limit)
	defer r.Free()
	return s.seekWith(r, offset)
}

func (s *segment) seekWith(r *logfile.HeaderReader, offset int64) (pos int64, err error) {
	err = s.withIndexes(func() (err error) {
		pos, err = s.indexedPosition(r, offset)
		return err
	})
	return pos, err
}

// find returns position and size of the first batch whose last offset is at least offset. It returns io.EOF if there is no such batch
// below limit.
func (s *segment) find(h *logfile.Handle, offset, limit int64) (pos, size int64, err error) {
	r := logfile.NewHeaderReader(h.File, limit)
	defer r.Free()
	if pos, err = s.seekWith(r, offset); err != nil {
		return 0, 0, err
	}
	b, pos, err := r.WalkTo(pos, offset)
	if err != nil {
		return 0, 0, err
	}
	return pos, logfile.SizeOfBatch(b), nil
}

// batchWith returns the header and the position of the batch that an index says to have an offset. It repairs nothing.
func (s *segment) batchWith(r *logfile.HeaderReader, offset int64) (b protocol.Batch, pos int64, err error) {
	if pos, err = s.indexedPosition(r, offset); err == nil {
		b, pos, err = r.WalkTo(pos, offset)
	}
	if errors.Is(err, io.EOF) || err == nil && b.BaseOffset() > offset {
		err = &CorruptError{File: r.File.Name(), Pos: pos, Reason: "lacks an offset that an index names"}
	}
	return b, pos, err
}

// checkTimeEntry compares an entry of the time index with the log, and returns the position of its batch.
func (s *segment) checkTimeEntry(r *logfile.HeaderReader, e index.Entry) (int64, error) {
	if e == index.NoEntry {
		return 0, nil
	}
	b, pos, err := s.batchWith(r, s.base+e.Rel)
	if err == nil && b.MaxTimestamp() != e.Value {
		err = s.times.Damaged("offset %d has timestamp %d, not %d", s.base+e.Rel, b.MaxTimestamp(), e.Value)
	}
	return pos, err
}

// checkLastEntries compares the last entries of both indexes with the log, and returns the last position that the offset index has.
func (s *segment) checkLastEntries(r *logfile.HeaderReader) (int64, error) {
	if _, err := s.checkTimeEntry(r, s.times.Newest()); err != nil {
		return 0, err
	}
	last := s.offsets.Newest()
	if last.Value >= r.Limit {
		return 0, s.offsets.Damaged("entry %v in a log of %d bytes", last, r.Limit)
	}
	return max(last.Value, 0), s.checkEntry(r, last)
}

// seekTime returns a position before which all records are earlier than ts. The reader's batches are those below the offset end.
func (s *segment) seekTime(r *logfile.HeaderReader, ts, end int64) (pos int64, err error) {
	err = s.withIndexes(func() error {
		at, err := s.times.Search(index.ByValue, max(ts, 0)-1)
		if err == nil && s.base+at.Floor.Rel >= end {
			at, err = s.times.Search(index.ByOffset, end-1-s.base)
		}
		if err == nil {
			pos, err = s.checkTimeEntry(r, at.Floor)
		}
		return err
	})
	return pos, err
}

// boundaryNear returns the entry of the offset index that ends a slice from start to end: the last entry within the slice, or else the
// first entry after it, or else index.NoEntry.
func (s *segment) boundaryNear(file vfs.File, start, end, limit int64) (e index.Entry, err error) {
	r := logfile.NewHeaderReader(file, limit)
	defer r.Free()
	r.ReadSingleHeaders()
	err = s.withIndexes(func() error {
		at, err := s.offsets.Search(index.ByValue, end)
		if err != nil {
			return err
		}
		if e = at.Floor; e.Value <= start {
			e = at.Next
		}
		if s.offsets.WasComputed(max(at.Count-1, 0)) {
			return nil // saves a read near the end of the log
		}
		return s.checkEntry(r, e)
	})
	if format.IsCorrupt(err) {
		return index.NoEntry, nil // the log itself is damaged, and its earlier batches are still served
	}
	return e, err
}

package storage

import (
	"errors"
	"io"
	"io/fs"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/index"
	"github.com/gregor-broker/gregor/storage/logfile"
)

const (
	defaultIndexInterval = 4096
	// shortLog is a log that can be searched without an offset index.
	shortLog = 8 << 20
)

// checkBlankIndexes returns a *CorruptError if an index that is empty should not be. A log of one large batch has nothing in its offset
// index, and a log of records without timestamps has nothing in its time index.
func (s *segment) checkBlankIndexes(noOffsets, noTimes bool) error {
	h, err := s.acquire()
	if err != nil {
		return err
	}
	defer h.Release()
	err = logfile.EachHeader(h.File, 0, s.size.Load(), func(b protocol.Batch, pos int64) error {
		switch {
		case noTimes && b.MaxTimestamp() >= 0:
			return s.times.Damaged("is empty")
		case pos <= defaultIndexInterval:
			return nil
		case noOffsets:
			return s.offsets.Damaged("is empty")
		}
		return io.EOF
	})
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

// checkGreatestTimestamp returns a *CorruptError if one of the segment's last batches is later than the time index says. Retention relies
// on that timestamp, and an index that has lost its end looks like the index of an older segment. The check keeps no file open, because
// retention makes it for every log.
func (s *segment) checkGreatestTimestamp(ts int64) error {
	from, err := s.offsets.Last()
	if err != nil {
		s.age.unconfirmed.Store(true)
		return logfile.OnlyIOError(err)
	}
	f, err := s.fs.Open(s.name(format.LogSuffix))
	if errors.Is(err, fs.ErrNotExist) {
		return nil // the segment was deleted a moment ago
	} else if err != nil {
		return err
	}
	defer f.Close()
	latest := int64(-1)
	err = logfile.EachHeader(f, max(from.Value, 0), s.size.Load(), func(b protocol.Batch, _ int64) error {
		if latest = max(latest, b.MaxTimestamp()); latest > ts {
			return io.EOF
		}
		return nil
	})
	if latest > ts {
		return s.times.Damaged("ends with timestamp %d, and a batch has %d", ts, latest)
	}
	s.age.unconfirmed.Store(latest < ts)
	return logfile.OnlyIOError(err)
}

// rebuildIndexes makes the offset index and the time index anew from the log's batches, while appends go on. rebuilds is the value
// of s.rebuilds before the caller met the damage, so that many readers cause one rebuild.
func (s *segment) rebuildIndexes(rebuilds int32, cause error) error {
	s.rebuilding.Lock()
	defer s.rebuilding.Unlock()
	if s.rebuilds.Load() != rebuilds {
		return nil
	}
	if damage := s.unreadable.Load(); damage != nil {
		return damage // a consumer that is stuck there must not cause a scan with each fetch
	}
	h, err := s.acquire()
	if err != nil {
		return err
	}
	defer h.Release()
	made, end := &segment{base: s.base, offsets: index.NewOffsets(nil, ""), times: index.NewTimes(nil, "")}, s.base
	hasMarkers := false
	_, err = logfile.ScanBatches(h.File, 0, s.size.Load(), func(b protocol.Batch, pos int64) error {
		made.noteAppended(b, pos, defaultIndexInterval)
		end, hasMarkers = b.LastOffset()+1, hasMarkers || b.IsControl()
		return nil
	})
	if damage, ok := errors.AsType[*CorruptError](err); ok {
		s.unreadable.Store(damage)
		s.log.Warn().Err(err).Msg("a segment is damaged, and fetches fail at that place")
	}
	if err != nil {
		return err
	}
	made.finishTimes()
	if ts, offset, ok := made.maxTs.get(); ok {
		s.maxTs.note(ts, offset)
	}
	s.offsets.ReplaceBelow(end-s.base, made.offsets)
	s.times.ReplaceBelow(end-s.base, made.times)
	if !hasMarkers && !s.txns.Known() {
		s.txns.ReplaceUnloaded(nil) // saves a replay
	}
	s.markRebuilt()
	s.rebuilds.Add(1)
	s.log.Warn().Err(cause).Str("segment", s.name(format.LogSuffix)).Msg("rebuilt the indexes of a segment")
	return nil
}

// Recovery rebuilds the indexes only from the last producer snapshot on, and a torn index file looks like the index of a shorter segment. So
// index files that are written for older records, after a rebuild or a compaction, must appear whole or not at all.

// markRebuilt makes the next write of the segment's indexes replace their files.
func (s *segment) markRebuilt() {
	s.rebuilt.Store(true)
	s.anyRebuilt.Store(true)
}

// writeRebuiltIndexes frees the memory of the indexes that readers have rebuilt, also in a log that nobody writes to.
func (l *Log) writeRebuiltIndexes() error {
	if !l.indexRebuilt.Load() {
		return nil
	}
	segs := *l.segs.Load()
	for i, s := range segs {
		if s.rebuilt.Load() && !l.stopped.Load() {
			_, _ = l.abortedIn(segs, i) // rebuilds a lost transaction index; after an error, the other indexes stay in memory
		}
	}
	return errors.Join(l.flushInBackground(false), l.spillIndexes())
}

// replaceIndexFiles replaces each index file atomically. The transaction index comes first, because a missing transaction index counts
// as empty once there is an offset index. For the same reason, nothing is written before a lost transaction index has been rebuilt.
func (s *segment) replaceIndexFiles() error {
	if !s.txns.Known() {
		return nil
	}
	s.rebuilt.Store(false)
	for _, replace := range []func() error{s.txns.ReplaceFile, s.offsets.ReplaceFile, s.times.ReplaceFile} {
		if err := replace(); err != nil {
			s.markRebuilt()
			return err
		}
	}
	return nil
}

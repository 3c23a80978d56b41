package storage

import (
	"container/list"
	"path"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/index"
	"github.com/gregor-broker/gregor/storage/logfile"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// segment is one .log file with its indexes.
//
// Who owns what: size, position of the indexes' ends, and the fields under "append lock" change only under Log.mu. Readers
// take size through the log's tail (active segment) or read it when it no longer changes (sealed).
type segment struct {
	base  int64
	fs    vfs.FS // Log.files
	dir   string
	cache *segmentCache
	log   *zerolog.Logger
	// anyRebuilt is Log.indexRebuilt.
	anyRebuilt *atomic.Bool

	offsets *index.Index
	times   *index.Index
	txns    *index.Aborted

	rebuilding sync.Mutex // held by rebuildIndexes
	rebuilds   atomic.Int32
	// unreadable is the damage in the log file at which a rebuild has failed.
	unreadable atomic.Pointer[CorruptError]

	size    atomic.Int64
	sealed  atomic.Bool
	durable atomic.Bool // sealed, and synced with its indexes: may be closed and reopened
	rebuilt atomic.Bool // the indexes were rebuilt in memory, and their files are out of date
	created time.Time

	// noAbortsUntil is a later segment. Neither this segment nor any segment between the two has an abort marker.
	noAbortsUntil atomic.Pointer[segment]

	mu   sync.Mutex // guards h and gone; held over an open, never over a read
	h    *logfile.Handle
	gone bool

	// Guarded by segmentCache.mu.
	cacheElem *list.Element

	// Guarded by Log.mu (append lock).
	sinceIndex   int64  // bytes appended since the last index entry
	snapshotPos  int64  // position of the last producer snapshot in the segment, or 0
	firstBatchTs int64  // max timestamp of the first batch; -1: unknown or none
	pendingName  string // not "": the log file still has this name instead of its own
	unsynced     bool   // appended to since the last fsync
	rollsSoon    bool   // the last append came shortly before segment.ms

	// padded says that the log file is longer than what was appended, having been preallocated. Set before the segment is
	// in service, cleared under Log.housekeepingMu.
	padded bool
	// keepIn is the stray to which the log file goes when the segment is discarded; "" if it is to be deleted. Under Log.housekeepingMu.
	keepIn string

	maxTs metaTimestamp
	age   *segmentAge
}

// metaTimestamp is the greatest timestamp of a segment and the last offset of the batch that has it.
type metaTimestamp struct {
	mu     sync.Mutex
	loaded bool
	ts     int64
	offset int64
}

func newSegment(l *Log, base int64) *segment {
	s := &segment{base: base, fs: l.files, dir: l.path, cache: l.cache, log: &l.log, anyRebuilt: &l.indexRebuilt, firstBatchTs: -1, age: &segmentAge{}}
	s.offsets = index.NewOffsets(l.indexes, s.name(format.OffsetsSuffix))
	s.times = index.NewTimes(l.indexes, s.name(format.TimesSuffix))
	s.txns = index.NewAborted(l.indexes, s.name(format.TxnSuffix))
	return s
}

// name is the path of one of the segment's files.
func (s *segment) name(suffix string) string {
	return path.Join(s.dir, format.FileName(s.base, suffix))
}

// rebase tells that the segment's directory has another name. Nobody may use the segment meanwhile.
func (s *segment) rebase(dir string) {
	s.dir = dir
	s.offsets.Path, s.times.Path, s.txns.Path = s.name(format.OffsetsSuffix), s.name(format.TimesSuffix), s.name(format.TxnSuffix)
}

// startEmpty makes the segment one without records.
func (s *segment) startEmpty(now time.Time) {
	s.offsets.Replace(nil)
	s.times.Replace(nil)
	s.txns.StartEmpty()
	s.created = now
	s.age.checked = true
	s.maxTs.loaded, s.maxTs.ts, s.maxTs.offset = true, -1, -1
}

// acquire opens the log file if need be and counts one more user of it. logfile.ErrGone: the segment is no longer part of the
// log.
func (s *segment) acquire() (*logfile.Handle, error) {
	s.mu.Lock()
	if s.gone {
		s.mu.Unlock()
		return nil, logfile.ErrGone
	}
	if s.h == nil {
		f, err := s.fs.Open(s.name(format.LogSuffix))
		if err != nil {
			s.mu.Unlock()
			return nil, err
		}
		s.h = logfile.NewHandle(f)
	}
	h := s.h
	h.Retain()
	s.mu.Unlock()
	return h, nil
}

// borrow is acquire for one use: a file that was closed is closed again when the handle is released. So what is done to
// every log in turn needs no descriptor for each. Only under Log.housekeepingMu, which keeps truncation away: that looks for
// users of the file in the segment.
func (s *segment) borrow() (*logfile.Handle, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.gone:
		return nil, logfile.ErrGone
	case s.h != nil:
		s.h.Retain()
		return s.h, nil
	}
	f, err := s.fs.Open(s.name(format.LogSuffix))
	if err != nil {
		return nil, err
	}
	return logfile.NewHandle(f), nil
}

// closeFile closes the log file until it is used again.
func (s *segment) closeFile() {
	s.mu.Lock()
	h := s.h
	s.h = nil
	s.mu.Unlock()
	if h != nil {
		h.Release()
	}
}

// load reads the newest entries of the indexes, and rebuilds the indexes if those entries are wrong.
func (s *segment) load() error {
	rebuilds := s.rebuilds.Load()
	err := s.loadBelow(index.WholeFile)
	if format.IsCorrupt(err) {
		return s.rebuildIndexes(rebuilds, err)
	}
	return err
}

// loadBelow is load for the entries below a relative offset. It repairs nothing.
func (s *segment) loadBelow(limit int64) error {
	size := s.size.Load()
	noOffsets, err := s.offsets.Load(size, limit)
	if err != nil {
		return err
	}
	noTimes, err := s.times.Load(size, limit)
	if err == nil && (noTimes || noOffsets && size > shortLog) {
		return s.checkBlankIndexes(noOffsets, noTimes)
	}
	return err
}

// touch tells the cache about a sealed segment that was used.
func (s *segment) touch() {
	if s.durable.Load() {
		s.cache.use(s)
	}
}

// unload closes what a sealed, flushed segment holds open.
func (s *segment) unload() {
	s.closeFile()
	s.unloadIndexes()
}

func (s *segment) unloadIndexes() {
	s.offsets.CloseFile()
	s.offsets.Spill(1)
	s.times.Spill(1)
}

// evict is unload for the segment cache. It leaves the log file of a segment open that is not sealed and flushed.
func (s *segment) evict() {
	s.unloadIndexes()
	s.mu.Lock()
	if !s.durable.Load() {
		s.mu.Unlock()
		return
	}
	h := s.h
	s.h = nil
	s.mu.Unlock()
	if h != nil {
		h.Release()
	}
}

// hold keeps a sealed segment open until it is flushed again.
func (s *segment) hold() {
	s.mu.Lock()
	s.durable.Store(false)
	s.mu.Unlock()
	s.unsynced = true
}

// retire takes the segment out of service: nobody opens it any more, slices in flight keep their handle.
func (s *segment) retire() {
	s.cache.forget(s)
	s.noAbortsUntil.Store(nil)
	s.offsets.Retire()
	s.times.Retire()
	s.mu.Lock()
	h := s.h
	s.h, s.gone = nil, true
	s.mu.Unlock()
	if h != nil {
		h.Release()
	}
}

// noteAppended updates indexes and timestamps for a batch that was written at pos. Under the append lock.
func (s *segment) noteAppended(b protocol.Batch, pos int64, intervalBytes int32) {
	last := b.LastOffset()
	s.maxTs.note(b.MaxTimestamp(), last)
	if s.firstBatchTs < 0 && pos == 0 {
		s.firstBatchTs = b.MaxTimestamp()
	}
	if s.sinceIndex > int64(intervalBytes) {
		s.offsets.Append(index.Entry{Rel: last - s.base, Value: pos})
		s.finishTimes()
		s.sinceIndex = 0
	}
	s.sinceIndex += int64(len(b))
}

func (m *metaTimestamp) note(ts, offset int64) {
	m.mu.Lock()
	if ts > m.ts || !m.loaded {
		m.ts, m.offset, m.loaded = ts, offset, true
	}
	m.mu.Unlock()
}

func (m *metaTimestamp) isLoaded() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.loaded
}

// get returns the greatest timestamp; not ok if there is none.
func (m *metaTimestamp) get() (ts, offset int64, ok bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.ts, m.offset, m.loaded && m.ts >= 0
}

// maxTimestamp returns the greatest timestamp in the segment and the last offset of its batch, from the time index if the
// segment was not read or written yet. -1 if there is none.
func (s *segment) maxTimestamp() (ts, offset int64, err error) {
	if !s.maxTs.isLoaded() {
		if err := s.loadMaxTimestamp(); err != nil {
			return 0, 0, err
		}
	}
	ts, offset, _ = s.maxTs.get()
	return ts, offset, nil
}

func (s *segment) loadMaxTimestamp() (err error) {
	last, rebuilds := index.NoEntry, s.rebuilds.Load()
	if s.size.Load() > 0 {
		if last, err = s.times.Last(); err == nil && last == index.NoEntry {
			err = s.checkBlankIndexes(false, true)
		} else if err == nil {
			err = s.checkGreatestTimestamp(last.Value)
		}
	}
	if s.maxTs.isLoaded() {
		return nil // an append or a truncation came between, so the check may have seen other batches than the index
	}
	if format.IsCorrupt(err) {
		if err = s.rebuildIndexes(rebuilds, err); err == nil {
			last, err = s.times.Last()
		}
	}
	if err == nil {
		s.maxTs.note(last.Value, s.base+last.Rel)
	}
	return err
}

// resetMaxTimestamp makes an entry of the time index the segment's greatest timestamp.
func (s *segment) resetMaxTimestamp(e index.Entry) {
	s.maxTs.mu.Lock()
	defer s.maxTs.mu.Unlock()
	s.maxTs.loaded, s.maxTs.ts, s.maxTs.offset = true, e.Value, s.base+e.Rel
}

// copyIndexes takes all offset and time entries of another segment into memory.
func (s *segment) copyIndexes(from *segment) error {
	return from.withIndexes(func() error {
		offsets, err := from.offsets.All()
		if err != nil {
			return err
		}
		times, err := from.times.All()
		if err != nil {
			return err
		}
		s.offsets.Replace(offsets)
		s.times.Replace(times)
		return nil
	})
}

// finishTimes makes the time index end with the segment's greatest timestamp so far.
func (s *segment) finishTimes() {
	if ts, off, ok := s.maxTs.get(); ok {
		s.times.Append(index.Entry{Rel: off - s.base, Value: ts})
	}
}

// writeIndexes brings the index files up to date.
func (s *segment) writeIndexes(sync bool) error {
	if s.rebuilt.Load() {
		return s.replaceIndexFiles()
	}
	if err := s.offsets.Write(sync); err != nil {
		return err
	}
	if err := s.times.Write(sync); err != nil {
		return err
	}
	return s.txns.Write(sync)
}

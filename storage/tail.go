package storage

import (
	"sync"

	"github.com/gregor-broker/gregor/storage/logfile"
)

// position is the end of a batch.
type position struct {
	seg  *segment
	size int64 // of seg
	end  int64 // the offset after the batch
}

// unsyncedTail is the part of a log that a sync has to make durable. It may span rolls.
type unsyncedTail struct {
	from, to position
	// inSegments is Log.inSegments, and truncations is Log.syncedTruncations.
	inSegments  position
	truncations int64
}

func (l *Log) unsyncedTail() unsyncedTail {
	l.tailMu.RLock()
	defer l.tailMu.RUnlock()
	return l.unsyncedTailLocked()
}

func (l *Log) unsyncedTailLocked() unsyncedTail {
	return unsyncedTail{l.synced, position{l.tail.seg, l.tail.size, l.tail.end}, l.inSegments, l.syncedTruncations}
}

// canBeJournaled says that a replay would find the log, and would have all records before the tail.
func (t unsyncedTail) canBeJournaled() bool { return t.from.seg != nil }

// needsFlush says that an fsync of the active segment is not enough: a name, the topic id or an earlier segment may not be durable yet.
// Recovery would drop that segment, even if the journal has what the earlier one has lost.
func (t unsyncedTail) needsFlush() bool { return t.inSegments.seg != t.to.seg }

// segmentRange is the part of a tail that lies in one segment.
type segmentRange struct {
	seg      *segment
	from, to int64
}

// appendRanges appends the parts of a tail that can be journaled, and returns their size. It returns false if its segments may have changed.
func (l *Log) appendRanges(ranges []segmentRange, t unsyncedTail) (_ []segmentRange, size int64, ok bool) {
	seg, from := t.from.seg, t.from.size
	if seg != t.to.seg {
		segs := *l.segs.Load()
		if t.from.end < l.recoveryPoint.Load() { // the cleaner may have left a gap before the last segment
			return ranges, 0, false
		}
		for i := floorSegment(segs, seg.base); seg != t.to.seg; i, seg, from = i+1, segs[i+1], 0 {
			if i < 0 || i+1 == len(segs) || segs[i] != seg {
				return ranges, 0, false
			}
			ranges, size = append(ranges, segmentRange{seg, from, seg.size.Load()}), size+seg.size.Load()-from
		}
	}
	return append(ranges, segmentRange{seg, from, t.to.size}), size + t.to.size - from, true
}

// use calls f with the open file. A truncation does not take that call for a reader, which would make it copy the segment.
func (s *segment) use(f func(*logfile.Handle) error) error {
	h, err := s.acquire()
	if err != nil {
		return err
	}
	h.LimitToSlice(0)
	defer s.touch() // the segment may have been sealed and closed meanwhile
	defer h.ReleaseSlice(0)
	return f(h)
}

// noteJournaled records that a tail is durable in the journal.
func (l *Log) noteJournaled(t unsyncedTail) {
	l.tailMu.Lock()
	defer l.tailMu.Unlock()
	if t.truncations == l.syncedTruncations && t.to.end > l.synced.end {
		l.synced = t.to
	}
}

// noteSyncedInSegment records that the segment of a tail that needs no flush was synced.
func (l *Log) noteSyncedInSegment(t unsyncedTail) {
	l.tailMu.Lock()
	defer l.tailMu.Unlock()
	if t.truncations == l.syncedTruncations && t.to.end > l.inSegments.end {
		l.noteInSegments(t.to)
	}
}

// noteFlushed records that the log is durable up to a position, with its names and its topic id. Under housekeepingMu.
func (l *Log) noteFlushed(to position) {
	l.tailMu.Lock()
	defer l.tailMu.Unlock()
	if to.end >= l.inSegments.end {
		l.noteInSegments(to)
	}
}

// noteInSegments is called under tailMu.
func (l *Log) noteInSegments(to position) {
	l.inSegments = to
	if to.end >= l.synced.end {
		l.synced = to
	}
	if to.end == l.tail.end {
		l.dropKept()
	}
}

// requireFlushFrom makes the next sync a flush, and voids the syncs that are running. Under housekeepingMu.
func (l *Log) requireFlushFrom(offset int64) {
	l.tailMu.Lock()
	defer l.tailMu.Unlock()
	l.synced, l.inSegments = position{end: min(l.synced.end, offset)}, position{end: min(l.inSegments.end, offset)}
	l.syncedTruncations++
}

// unsyncFrom comes before a truncation. The next sync is then a flush, which waits for housekeepingMu, so the journal gets none of the
// removed records after its entry about the truncation. Under housekeepingMu.
func (l *Log) unsyncFrom(offset int64) error {
	l.requireFlushFrom(offset)
	return l.dir.syncer.truncate(l.noteKey(), offset)
}

// longestKeptTail bounds the memory of a log that waits for a round. For a longer tail, the read costs little beside the copy.
const longestKeptTail = 8 << 10

// keptBytes are the last bytes of the active segment, which spare the next round a read. Each change of the log's end either continues
// them or drops them, so they never differ from the segment.
type keptBytes struct{ bytes []byte }

var freeKeptBytes = sync.Pool{New: func() any { return new(keptBytes) }}

// keep is called with each batch that is appended. Under tailMu.
func (l *Log) keep(batch []byte, awaitsRound bool) {
	if !awaitsRound || l.kept.len()+len(batch) > longestKeptTail {
		l.dropKept()
		return
	}
	if l.kept == nil {
		l.kept = freeKeptBytes.Get().(*keptBytes)
	}
	l.kept.bytes = append(l.kept.bytes, batch...)
}

// dropKept is called under tailMu.
func (l *Log) dropKept() {
	l.kept.free()
	l.kept = nil
}

// takeTail returns the unsynced tail, and the bytes with which its last segment ends. The caller frees them. A new log keeps its bytes until
// it can use the journal.
func (l *Log) takeTail() (t unsyncedTail, kept *keptBytes) {
	l.tailMu.Lock()
	defer l.tailMu.Unlock()
	if t = l.unsyncedTailLocked(); t.canBeJournaled() {
		kept, l.kept = l.kept, nil
	}
	return t, kept
}

func (k *keptBytes) len() int {
	if k == nil {
		return 0
	}
	return len(k.bytes)
}

func (k *keptBytes) free() {
	if k != nil {
		k.bytes = k.bytes[:0]
		freeKeptBytes.Put(k)
	}
}

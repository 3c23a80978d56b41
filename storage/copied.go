package storage

import (
	"errors"
	"io"
	"io/fs"
	"math"
	"path"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/index"
	"github.com/gregor-broker/gregor/storage/producers"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// Copied says how much of a log is in the bucket.
type Copied struct {
	// End is the offset after the bucket's last record, and Epoch is the leader epoch of that record, or -1.
	End   int64
	Epoch int32
	// Tiered says that readers get the records below End from the bucket if the disk lacks them.
	Tiered bool
	// The bucket may have lost any of the offsets from LostStart to LostEnd, exclusive.
	LostStart, LostEnd int64
}

type copiedState struct {
	Copied
	// cleanerHeldMs is when the cleaner first had to wait at this End, or 0.
	cleanerHeldMs atomic.Int64
}

// cleanerCopyTimeout is how long the cleaner waits for a copy that does not advance.
const cleanerCopyTimeout = time.Hour

// SetCopied tells the log how far the bucket has it.
func (l *Log) SetCopied(c Copied) {
	if old := l.copied.Load(); old == nil || old.Copied != c {
		l.copied.Store(&copiedState{Copied: c})
	}
}

// CleanedBelow is the offset below which this replica's cleaner may have removed records, or -1.
func (l *Log) CleanedBelow() int64 { return l.cleaned.Load() }

// cleanableForCopy is the offset below which the cleaner may work now. The copier has to begin a whole new copy once the cleaner has
// passed it, because a tombstone may be gone. That is expensive, but better than a disk that stays full.
func (l *Log) cleanableForCopy(now time.Time, wanted int64) int64 {
	if !l.cfg.Load().Remote.BackedUp {
		return wanted
	}
	l.copied.CompareAndSwap(nil, new(copiedState))
	c := l.copied.Load()
	if c.End >= wanted {
		return wanted
	}
	c.cleanerHeldMs.CompareAndSwap(0, now.UnixMilli())
	if l.Full() != nil || now.UnixMilli()-c.cleanerHeldMs.Load() >= cleanerCopyTimeout.Milliseconds() {
		return wanted
	}
	return c.End
}

// deletableBelow is the offset below which the bucket has this log's records (rule T2).
func (l *Log) deletableBelow(logEnd int64) int64 {
	c := l.copied.Load()
	if c == nil || !c.Tiered || logEnd < c.End {
		return 0
	}
	if epoch := l.ClosestEpochAt(c.End-1, c.Epoch); epoch >= 0 && c.Epoch >= 0 && epoch != c.Epoch {
		return 0
	}
	return min(c.End, l.KeptFrom())
}

// KeptFrom is the offset from which the log may have the last copy of records that the bucket has lost, or math.MaxInt64. The log
// start must not pass that offset (rule T2).
func (l *Log) KeptFrom() int64 {
	if c, start := l.copied.Load(), l.start.Load(); c != nil && c.Tiered && max(start, c.LostStart) < c.LostEnd {
		return max(start, c.LostStart)
	}
	return math.MaxInt64
}

// expiredLocally is expired for a tiered log.
func (l *Log) expiredLocally(segs []*segment, logEnd int64, now time.Time) (n int, reason string, err error) {
	cfg := l.cfg.Load().Remote
	below, excess := min(l.deletableBelow(logEnd), l.hw.Load()), l.Size()-cfg.LocalRetentionBytes
	for i, s := range segs {
		end, size := segmentEnd(segs, i, logEnd), s.size.Load()
		switch {
		case i+1 == len(segs) && size == 0:
			return n, reason, nil
		case end <= l.start.Load():
			reason = "below the log start"
		case end > below:
			return n, reason, nil
		case cfg.LocalRetentionBytes >= 0 && excess >= size:
			reason = "local.retention.bytes"
		default:
			if aged, err := s.agedFor(cfg.LocalRetentionMs, now); !aged {
				return n, reason, err
			}
			reason = "local.retention.ms"
		}
		excess -= size
		n++
	}
	return n, reason, nil
}

func segmentEnd(segs []*segment, i int, logEnd int64) int64 {
	if i+1 < len(segs) {
		return segs[i+1].base
	}
	return logEnd
}

// agedFor says whether a segment is older than ms by its timestamps or by its arrival, whichever is older. Nothing is lost if that
// is wrong, and a timestamp in the future must not keep a segment on disk. A negative ms is never reached.
func (s *segment) agedFor(ms int64, now time.Time) (bool, error) {
	if ms < 0 {
		return false, nil
	}
	newest := s.lastAppend()
	claimed, _, err := s.maxTimestamp()
	var corrupt *CorruptError
	if err != nil && !errors.As(err, &corrupt) {
		return false, err
	}
	if err == nil && claimed >= 0 {
		newest = min(newest, claimed)
	}
	return now.UnixMilli()-newest > ms, nil
}

// ExpiredBelow returns where the log would start if retention.ms and retention.bytes applied to the disk alone.
func (l *Log) ExpiredBelow(now time.Time) (int64, error) {
	l.mu.Lock()
	segs, end := *l.segs.Load(), l.tail.end
	l.mu.Unlock()
	n, _, _, err := l.expired(segs, end, now)
	if err != nil {
		return 0, l.lookupError(err)
	}
	if n == 0 {
		return l.start.Load(), nil
	}
	return max(segmentEnd(segs, n-1, end), l.start.Load()), nil
}

// ExpiredTo is the log start that retention last chose while the log was not tiered, or 0 if it has chosen none since the log was opened.
func (l *Log) ExpiredTo() int64 { return l.expiredTo.Load() }

// Backlog describes the part of a log from some offset on.
type Backlog struct {
	// Bytes is an estimate for the first segment, and exact for the others. SealedBytes leaves the active segment out.
	Bytes, SealedBytes int64
	// Sealed counts the segments that take no more appends, and FirstEnd is where the first of them ends. FirstEnd is math.MaxInt64
	// if there is no such segment.
	Sealed   int
	FirstEnd int64
}

// BacklogFrom describes the log from an offset on. It does no I/O.
func (l *Log) BacklogFrom(offset int64) Backlog {
	b := Backlog{FirstEnd: math.MaxInt64}
	if offset >= l.LogEndOffset() {
		return b
	}
	segs := *l.segs.Load()
	segs = segs[max(floorSegment(segs, offset), 0):]
	position := segs[0].offsets.Estimate(index.ByOffset, offset-segs[0].base).Value
	b.Bytes, b.Sealed = sizeOfSegments(segs)-position, len(segs)-1
	if b.Sealed > 0 {
		b.FirstEnd, b.SealedBytes = segs[1].base, sizeOfSegments(segs[:b.Sealed])-position
	}
	return b
}

func sizeOfSegments(segs []*segment) (bytes int64) {
	for _, s := range segs {
		bytes += s.size.Load()
	}
	return bytes
}

// BytesFrom counts exactly the bytes of the batches that end at or above an offset.
func (l *Log) BytesFrom(offset int64) (int64, error) {
	segs := *l.segs.Load()
	segs = segs[max(floorSegment(segs, offset), 0):]
	h, err := segs[0].acquire()
	if err != nil {
		return 0, l.lookupError(err)
	}
	defer h.Release()
	size := l.segmentLimit(segs[0]) // a truncation may shorten the file until the handle is held
	position, _, err := segs[0].find(h, offset, size)
	if errors.Is(err, io.EOF) {
		position, err = size, nil
	}
	if err != nil {
		return 0, l.lookupError(err)
	}
	return size - position + sizeOfSegments(segs[1:]), nil
}

// LaggedBelow returns where the segments from an offset on end that are older than ms, or that are followed by so many bytes. A
// negative limit is never reached. Without such a segment it returns the offset.
func (l *Log) LaggedBelow(offset, ms, bytes int64, now time.Time) (int64, error) {
	logEnd, segs := l.LogEndOffset(), *l.segs.Load()
	segs = segs[max(floorSegment(segs, offset), 0):]
	newer := sizeOfSegments(segs)
	for i, s := range segs {
		if newer -= s.size.Load(); bytes < 0 || newer < bytes {
			aged, err := s.agedFor(ms, now)
			if err != nil {
				return offset, l.lookupError(err)
			}
			if !aged {
				break
			}
		}
		offset = max(offset, segmentEnd(segs, i, logEnd))
	}
	return offset, nil
}

// CameAt estimates when the batch with an offset reached the log: at its timestamp, but not after the last append to its segment. It
// reports false if the batch cannot be read.
func (l *Log) CameAt(offset int64) (time.Time, bool) {
	s, err := l.Read(offset, 1, math.MaxInt64, true)
	defer s.Release()
	header := make(protocol.Batch, protocol.BatchHeaderLen)
	if err != nil || s.Len < len(header) || s.Fill(header, 0) != nil {
		return time.Time{}, false
	}
	came := s.ArrivedMs()
	if ts := header.MaxTimestamp(); ts >= 0 {
		came = min(came, ts)
	}
	return time.UnixMilli(came), true
}

// ArrivedMs is a time at which all batches of the slice were in the log. The slice is not empty.
func (s *Slice) ArrivedMs() int64 { return s.segs[max(floorSegment(s.segs, s.UpTo-1), 0)].lastAppend() }

// EachAborted is Aborted with the offsets of the markers. The slice is not empty.
func (s *Slice) EachAborted(f func(t AbortedTxn, marker int64)) error {
	err := s.log.eachAborted(s.segs, s.Start, s.UpTo, func(e index.AbortedTxn) { f(AbortedTxn{e.ProducerID, e.FirstOffset}, e.LastOffset) })
	if err != nil {
		return s.log.lookupError(err)
	}
	return nil
}

// ProducersAtStart returns the state of the producers at the log start, which must be start, in the form of a snapshot file. The
// batches of these producers may be only in the bucket, so a follower that begins at start cannot learn the state from the log.
func (l *Log) ProducersAtStart(start int64) ([]byte, error) {
	l.housekeepingMu.Lock()
	defer l.housekeepingMu.Unlock()
	if err := l.inService(); err != nil {
		return nil, err
	}
	if now := l.start.Load(); now != start {
		return nil, protocol.Errorf(kerr.OffsetOutOfRange, "the log starts at %d, not at %d", now, start)
	}
	ps := producers.New()
	if err := l.replay(ps, start, nil); err != nil {
		return nil, l.lookupError(err)
	}
	return ps.Snapshot(), nil
}

// SetProducers durably gives a log that was just emptied the result of ProducersAtStart.
func (l *Log) SetProducers(snapshot []byte) error {
	l.housekeepingMu.Lock()
	defer l.housekeepingMu.Unlock()
	if err := l.inService(); err != nil {
		return err
	}
	return l.setProducers(snapshot)
}

// ReplayProducers is SetProducers for the last batches before an offset. The header of a batch is enough, except for a marker. It does
// nothing unless the log is empty and starts at that offset.
func (l *Log) ReplayProducers(end int64, batches []protocol.Batch) error {
	l.housekeepingMu.Lock()
	defer l.housekeepingMu.Unlock()
	if err := l.inService(); err != nil || l.start.Load() != end || l.LogEndOffset() != end {
		return err
	}
	ps := producers.New()
	for _, b := range batches {
		ps.Apply(b)
	}
	ps.CloseAll() // only stable records are copied, so the transactions have ended, and no marker will come
	if err := l.setProducers(ps.Snapshot()); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.producers.Adopt(ps) // with all batches that a producer may have in flight
	l.publishProducers()
	return nil
}

// NeedsProducers reports whether the log was emptied to start at an offset, and has got neither records nor SetProducers since.
func (l *Log) NeedsProducers(start int64) bool {
	if l.Size() > 0 || l.LogEndOffset() != start || len(l.ActiveProducers()) > 0 {
		return false
	}
	l.housekeepingMu.Lock()
	defer l.housekeepingMu.Unlock()
	_, err := l.fs.Stat(path.Join(l.path, format.FileName(start, format.SnapshotSuffix)))
	return errors.Is(err, fs.ErrNotExist) && len(l.snapshots) == 0
}

// setProducers is SetProducers under housekeepingMu.
func (l *Log) setProducers(snapshot []byte) error {
	end := l.LogEndOffset()
	name := path.Join(l.path, format.FileName(end, format.SnapshotSuffix))
	if err := producers.New().Restore(name, snapshot); err != nil || end != l.start.Load() {
		return err
	}
	if err := vfs.WriteFileAtomic(l.fs, name, snapshot); err != nil {
		return l.dir.failOpen(err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	err := l.producers.RestoreKeepingGuards(name, snapshot)
	l.publishTxns()
	return err
}

package storage

import (
	"math"
	"sort"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/logfile"
)

// ReadForClients is Read with three more rules for compacted logs. They hide the empty batches that tell a log's copy where a leader epoch
// begins and which sequence a producer has reached, so whoever builds a log uses Read.
//
//   - The slice has no placeholder of a leader epoch (see cleaner.Filter). So the slice ends with its leader epoch, and begins after
//     the placeholder.
//   - The slice has a record at or above the offset, because KafkaJS and kafka-go advance only by records. So batches are skipped
//     if they would make a slice without such a record.
//   - With noEmptyPairs, the slice has no two empty batches in a row, at which segmentio/kafka-go panics. That costs a copy
//     and more fetches, so other clients do not ask for it. kafka-go also takes markers for records, so the slice has none of the
//     markers with which an undelete makes a log forget its producers.
//
// The last batch below upTo is never skipped: other clients need that batch to reach the end.
func (l *Log) ReadForClients(offset int64, maxBytes int, upTo int64, minOneBatch, noEmptyPairs bool) (Slice, error) {
	if !l.cfg.Load().Compact && !l.mayBeCompactedFrom(offset) {
		return l.Read(offset, maxBytes, upTo, minOneBatch)
	}
	return l.ReadForOldClients(offset, maxBytes, upTo, minOneBatch, noEmptyPairs)
}

// ReadForOldClients applies the rules of ReadForClients to any log, at the cost of reading one more header. A log that was never compacted
// may have the empty batches and markers of a restore or an undelete, which begin a leader epoch. A slice of such a log does not end with its
// epoch, so with noEmptyPairs, all its headers are read if it may have a later epoch.
func (l *Log) ReadForOldClients(offset int64, maxBytes int, upTo int64, minOneBatch, noEmptyPairs bool) (Slice, error) {
	for from := offset; ; {
		nextEpoch, end := l.nextEpochAfter(from), upTo
		if l.cfg.Load().Compact || l.mayBeCompactedFrom(offset) {
			end = min(upTo, nextEpoch)
		}
		s, err := l.Read(from, maxBytes, end, minOneBatch)
		if err != nil {
			return s, err
		}
		skipTo := upTo
		switch {
		case s.Len > 0:
			compacted := l.mayBeCompactedFrom(from) // asked after the read, because a clean may have begun meanwhile
			skipTo = l.fit(&s, upTo, noEmptyPairs, compacted || nextEpoch < s.UpTo)
		case s.There == 0 && !s.More:
			skipTo = end
		}
		if skipTo >= upTo {
			s.Start, s.More = offset, s.More || end < upTo
			return s, nil
		}
		s.Release()
		from = skipTo
	}
}

// nextEpochAfter returns the first start of a leader epoch above an offset.
func (l *Log) nextEpochAfter(offset int64) int64 {
	l.epochMu.RLock()
	defer l.epochMu.RUnlock()
	entries := l.epochs.entries
	if i := sort.Search(len(entries), func(i int) bool { return entries[i].StartOffset > offset }); i < len(entries) {
		return entries[i].StartOffset
	}
	return math.MaxInt64
}

// FitForClients applies the rules of ReadForClients to batches of this log, which may also come from the bucket. It returns the offset from
// which the caller must read again, or upTo if the slice is to be sent. It may shorten the slice. An error of the disk is left to the
// sending of the slice.
func (l *Log) FitForClients(s *Slice, upTo int64, noEmptyPairs bool) int64 {
	return l.fit(s, upTo, noEmptyPairs, true)
}

// forgetsProducer reports whether a batch is a marker that ends no transaction, and only voids the sequence numbers of its producer.
func forgetsProducer(b protocol.Batch) bool { return b.IsControl() && b.ProducerEpoch() < 0 }

// fit is FitForClients. Unless anywhere is true, the batches to hide can only precede the first batch that a producer wrote.
func (l *Log) fit(s *Slice, upTo int64, noEmptyPairs, anywhere bool) int64 {
	s.log = l
	skipTo, end := upTo, upTo
	var hasRecord, afterEmpty bool
	for at, b := range s.headers {
		isEmpty := b.Count() == 0
		switch end = b.LastOffset() + 1; {
		case isEmpty && at == 0 && b.ProducerID() < 0:
			return end
		case noEmptyPairs && forgetsProducer(b):
			if hasRecord {
				s.endBefore(at, b.BaseOffset())
				return upTo
			}
			skipTo = end
		case isEmpty && afterEmpty && hasRecord:
			if at >= maxCopyForClients || !s.copyWithoutEmptyBatches() {
				s.endBefore(at, b.BaseOffset())
			}
			return upTo
		case isEmpty && afterEmpty:
			skipTo = b.BaseOffset()
		case !isEmpty && skipTo < upTo:
			return skipTo
		case !isEmpty && !hasRecord: // only the first batch can have offsets below the start
			hasRecord = int64(b.Count()) > s.Start-b.BaseOffset() || s.HasRecord(at, b.Size(), s.Start, math.MaxInt64)
		}
		if afterEmpty = isEmpty; hasRecord && (!noEmptyPairs || !anywhere && !b.IsControl()) {
			return upTo
		}
	}
	if !hasRecord && end < upTo {
		return end
	}
	return skipTo
}

// maxCopyForClients limits the bytes of a slice that are read into memory in order to leave out empty batches.
const maxCopyForClients = 256 << 10

// endBefore ends the slice before the batch with this position and base offset.
func (s *Slice) endBefore(at int, offset int64) {
	if s.Len, s.UpTo, s.More = at, offset, true; s.Mem != nil {
		s.Mem = s.Mem[:at]
	}
}

// copyWithoutEmptyBatches replaces the slice by the batches with records among its first maxCopyForClients bytes. Many short-lived
// producers leave empty batches everywhere, so ending the slice at each pair would cost a fetch for every few records.
func (s *Slice) copyWithoutEmptyBatches() (copied bool) {
	all := make([]byte, min(s.Len, maxCopyForClients))
	if s.Fill(all, 0) != nil {
		return false
	}
	var kept []byte
	for b := range protocol.Batches(all) {
		if b.Count() > 0 && !forgetsProducer(b) {
			kept, s.UpTo = append(kept, b...), b.LastOffset()+1
		}
	}
	if len(kept) == 0 { // a damaged batch, which the client has to see
		return false
	}
	s.Mem, s.Len, s.More = kept, len(kept), true
	return true
}

// headers yields the position in the slice and the header of each whole batch, up to the first one that cannot be read.
func (s *Slice) headers(yield func(int, protocol.Batch) bool) {
	if s.Mem != nil {
		for b, rest, err := protocol.NextBatch(s.Mem); err == nil; b, rest, err = protocol.NextBatch(rest) {
			if !yield(s.Len-len(rest)-len(b), b) {
				return
			}
		}
		return
	}
	r := logfile.NewHeaderReader(s.h.File, s.Off+int64(s.Len))
	defer r.Free()
	for pos := s.Off; ; {
		b, size, err := r.Header(pos)
		if err != nil || !yield(int(pos-s.Off), b) {
			return
		}
		pos += size
	}
}

// HasRecord reports whether the batch with this position and size has a record with an offset in [from, to]. It unpacks the batch, because
// the header does not say which records compaction has removed. A batch that cannot be read counts as having such a record.
func (s *Slice) HasRecord(at, size int, from, to int64) bool {
	whole := make([]byte, size)
	if s.log == nil || s.Fill(whole, at) != nil {
		return true
	}
	first, found, err := s.log.firstRecord(whole, func(offset, _ int64) bool { return offset >= from })
	return err != nil || found && first.Offset <= to
}

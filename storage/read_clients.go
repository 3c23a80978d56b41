package storage

import (
	"math"
	"sort"
)

// ReadForClients is Read without the empty batches that the cleaner keeps at the start of leader epochs. Only followers need those
// batches, and segmentio/kafka-go panics at two empty batches in a row. So the slice of a compacted log ends with its leader epoch.
func (l *Log) ReadForClients(offset int64, maxBytes int, upTo int64, minOneBatch bool) (Slice, error) {
	if !l.cfg.Load().Compact && l.cleaned.Load() <= offset && !l.hasBasisAbove(offset) {
		return l.Read(offset, maxBytes, upTo, minOneBatch)
	}
	for from := offset; ; {
		beginsEpoch, nextEpoch := l.epochAround(from)
		s, err := l.Read(from, maxBytes, min(upTo, nextEpoch), minOneBatch)
		if err != nil {
			return s, err
		}
		skipTo := upTo
		switch {
		case s.Len > 0 && beginsEpoch:
			skipTo = s.endOfEpochPlaceholder()
		case s.Len == 0 && s.There == 0 && !s.More:
			skipTo = nextEpoch
		}
		if skipTo >= upTo {
			s.Start, s.More = offset, s.More || nextEpoch < upTo
			return s, nil
		}
		s.Release()
		from = skipTo
	}
}

// epochAround reports whether a leader epoch or the log begins at an offset, and returns where the next epoch begins.
func (l *Log) epochAround(offset int64) (begins bool, next int64) {
	l.epochMu.RLock()
	defer l.epochMu.RUnlock()
	entries, next := l.epochs.entries, int64(math.MaxInt64)
	i := sort.Search(len(entries), func(i int) bool { return entries[i].StartOffset > offset })
	if i < len(entries) {
		next = entries[i].StartOffset
	}
	return i > 0 && entries[i-1].StartOffset == offset || offset == l.start.Load(), next
}

// endOfEpochPlaceholder is the offset after the slice's first batch if that has neither records nor a producer, and otherwise above all
// offsets. An error of the disk is left to the sending of the slice.
func (s *Slice) endOfEpochPlaceholder() int64 {
	r := newHeaderReader(s.h.file, s.Off+int64(s.Len))
	defer r.free()
	if b, _, err := r.header(s.Off); err == nil && b.Count() == 0 && b.ProducerID() < 0 {
		return b.LastOffset() + 1
	}
	return math.MaxInt64
}

package protocol

import (
	"errors"
	"io"
	"sync"
)

// RecordHead is what a record says of itself beside its contents.
type RecordHead struct {
	TimestampDelta int64
	OffsetDelta    int32
	Keyed          bool // the key is not null
	Length         int32
}

// RecordStream walks the records of a batch while its payload unpacks, piece by
// piece into the same memory, without gathering what they hold. It is as strict
// as [RecordReader].
//
//	s := OpenRecords(batch, limits)
//	defer s.Close()
//	for rec, ok := s.Next(); ok; rec, ok = s.Next() {
//	}
//	if err := s.Err(); err != nil {
type RecordStream struct {
	unpack unpacker
	piece  []byte
	at     int // in piece
	before int // the bytes before piece
	count  int32
	index  int32
	left   int // of a record that goes on in the next piece
	ended  bool
	err    error
}

var recordStreams = sync.Pool{New: func() any { return new(RecordStream) }}

// OpenRecords begins to unpack a batch: whether it can be unpacked within the
// limits on memory shows at once in Err. Close must be called.
func OpenRecords(b Batch, limits Limits) *RecordStream {
	return openStream(b.Codec(), b.Payload(), b.Count(), limits)
}

// OpenUnpacked is OpenRecords of a payload that is unpacked already.
func OpenUnpacked(payload []byte, count int32) *RecordStream {
	return openStream(None, payload, count, Limits{})
}

func openStream(codec Codec, payload []byte, count int32, limits Limits) *RecordStream {
	s := recordStreams.Get().(*RecordStream)
	s.unpack.open(codec, payload, limits)
	s.piece, s.at, s.before, s.count, s.index, s.ended, s.err = nil, 0, 0, count, 0, false, nil
	if count < 0 {
		s.fail("negative record count")
	} else {
		s.fill()
	}
	return s
}

// Close ends the walk, wherever it is.
func (s *RecordStream) Close() {
	s.unpack.close()
	s.piece = nil
	recordStreams.Put(s)
}

// Err is why the walk ended: nil after the last record. It is a [RecordError], or
// one of [Decompress] or [ErrNeedsMemory].
func (s *RecordStream) Err() error { return s.err }

// Unpacked is how many bytes were decompressed so far. That can be the whole payload, even
// before the first call of Next.
func (s *RecordStream) Unpacked() int { return s.unpack.total + s.unpack.discarded }

// Next returns the next record.
func (s *RecordStream) Next() (rec RecordHead, ok bool) {
	if s.err != nil || s.index >= s.count {
		s.finish()
		return RecordHead{}, false
	}
	length, at := varintAt(s.piece, s.at)
	if at < 0 || int(length) > len(s.piece)-at {
		return s.across()
	}
	if length < 1 {
		s.fail("record length is beyond the payload")
		return RecordHead{}, false
	}
	end := at + int(length)
	rec.Length = length
	p := s.piece[:end] // nothing below may read past the record's own length
	rec.TimestampDelta, at = varlongAt(p, at+1)
	rec.OffsetDelta, at = varintAt(p, at)
	rec.Keyed, at = skipBytesAt(p, at)
	_, at = skipBytesAt(p, at)
	headers, at := varintAt(p, at)
	if headers != 0 {
		at = skipHeadersAt(p, at, headers)
	}
	if at != end {
		s.fail(badPosition(at))
		return RecordHead{}, false
	}
	s.at = end
	s.index++
	return rec, true
}

// skipBytesAt returns the position behind a nullable byte slice.
func skipBytesAt(p []byte, at int) (present bool, next int) {
	n, at := varintAt(p, at)
	if at < 0 || n == -1 {
		return false, at
	}
	if n < 0 || int(n) > len(p)-at {
		return false, posBytes
	}
	return true, at + int(n)
}

func skipHeadersAt(p []byte, at int, n int32) int {
	if at < 0 {
		return at
	}
	if n < 0 || int64(n)*minHeaderLen > int64(len(p)-at) {
		return posHeaderCount
	}
	for range n {
		keyed, next := skipBytesAt(p, at)
		if next < 0 {
			return next
		}
		if !keyed {
			return posHeaderKey
		}
		if _, at = skipBytesAt(p, next); at < 0 {
			return at
		}
	}
	return at
}

// finish looks behind the last record: nothing may follow, and only at its end does
// a codec know whether its checksums are right.
func (s *RecordStream) finish() {
	for s.err == nil && !s.ended {
		if s.at < len(s.piece) {
			s.fail("bytes left over after the last record")
			return
		}
		s.fill()
	}
}

// fill unpacks the next piece.
func (s *RecordStream) fill() {
	s.before += len(s.piece)
	s.piece, s.at = nil, 0
	piece, err := s.unpack.next()
	switch {
	case err == nil:
		s.piece = piece
	case errors.Is(err, io.EOF):
		s.ended = true
	default:
		s.err = err
	}
}

func (s *RecordStream) fail(reason string) {
	if s.err == nil {
		s.err = &RecordError{Index: s.index, Offset: s.before + s.at, Reason: reason}
	}
}

// across reads a record that begins in one piece and ends in another. Its methods
// do nothing any more after the first fault.
func (s *RecordStream) across() (rec RecordHead, ok bool) {
	start := s.before + s.at
	s.left = maxVarintLen // of the length itself
	length := s.varint()
	if s.err == nil && length < 1 {
		s.fail("record length is beyond the payload")
	}
	s.left, rec.Length = int(length), length
	s.skip(1) // attributes
	rec.TimestampDelta = s.varlong()
	rec.OffsetDelta = s.varint()
	rec.Keyed = s.skipBytes()
	s.skipBytes()
	headers := int(s.varint())
	if headers < 0 || headers*minHeaderLen > s.left {
		s.fail(badPosition(posHeaderCount))
	}
	for i := 0; i < headers && s.err == nil; i++ {
		if !s.skipBytes() {
			s.fail(badPosition(posHeaderKey))
		}
		s.skipBytes()
	}
	if s.err == nil && s.left != 0 {
		s.fail(badPosition(0))
	}
	if s.err != nil {
		var bad *RecordError
		if errors.As(s.err, &bad) {
			bad.Offset = start
		}
		return RecordHead{}, false
	}
	s.index++
	return rec, true
}

const (
	maxVarintLen  = 5
	maxVarlongLen = 10
)

// more unpacks until there is something to read.
func (s *RecordStream) more() bool {
	for s.err == nil && s.at == len(s.piece) {
		if s.fill(); s.ended {
			s.fail("record length is beyond the payload")
		}
	}
	return s.err == nil
}

func (s *RecordStream) skip(n int) {
	if n > s.left {
		s.fail(badPosition(posBytes))
	}
	for s.left -= n; n > 0 && s.more(); {
		step := min(n, len(s.piece)-s.at)
		s.at += step
		n -= step
	}
}

// skipBytes skips a nullable byte slice.
func (s *RecordStream) skipBytes() (present bool) {
	n := s.varint()
	if n < -1 {
		s.fail(badPosition(posBytes))
	}
	if n < 0 {
		return false
	}
	s.skip(int(n))
	return true
}

func (s *RecordStream) varint() int32 {
	var b [maxVarintLen]byte
	v, n := varint32(s.varintBytes(b[:]))
	if n <= 0 {
		s.fail(badPosition(posVarint))
	}
	return v
}

func (s *RecordStream) varlong() int64 {
	var b [maxVarlongLen]byte
	v, n := varint64(s.varintBytes(b[:]))
	if n <= 0 {
		s.fail(badPosition(posVarint))
	}
	return v
}

// varintBytes moves the bytes of a varint to b, as many as it may have.
func (s *RecordStream) varintBytes(b []byte) []byte {
	for i := range b {
		if s.left == 0 || !s.more() {
			return nil
		}
		b[i] = s.piece[s.at]
		s.at++
		s.left--
		if b[i] < 0x80 {
			return b[:i+1]
		}
	}
	return b
}

package logfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// This file finds the damage in a segment, and the whole batches behind it. A doubtful batch counts only if the bytes after it continue it.

// DamageJudge decides where recovery cuts a segment.
type DamageJudge struct {
	file       vfs.File
	headers    *HeaderReader
	base, size int64
	// nextBase is the base of the next segment, or 0.
	nextBase int64
	// durable says that no write to the segment was torn.
	durable bool
	// chained says that the headers were found to lead to the end of the file.
	chained bool
}

// NewDamageJudge returns a judge for the segment with a base offset. Free ends its use.
func NewDamageJudge(file vfs.File, size, base, nextBase int64, durable bool) *DamageJudge {
	return &DamageJudge{file: file, headers: NewHeaderReader(file, size), base: base, size: size, nextBase: nextBase, durable: durable}
}

func (d *DamageJudge) Free() { d.headers.Free() }

// Judge says why the log must end before the batch at pos, or "". end is the offset after the batch before. A batch is rotten if its CRC has
// become wrong after it was durable. It stays, as it would without a recovery, unless the segment is cut further on: the segment would then be
// the active one, and the next crash would cut it at this batch.
func (d *DamageJudge) Judge(b protocol.Batch, pos, end int64) (reason string, rotten bool, err error) {
	if reason := WhyBroken(b, d.base, end); reason != "" {
		return reason, false, nil
	}
	if d.durable && d.nextBase > 0 && b.LastOffset() >= d.nextBase && (b.BaseOffset() > end || !b.ValidCRC()) {
		return fmt.Sprintf("offset %d, and the next segment begins at %d", b.LastOffset(), d.nextBase), false, nil
	}
	if b.BaseOffset() > end { // no CRC covers the base offset
		next, err := d.wholeBatchWithin(pos+int64(len(b)), end+1, b.LastOffset())
		if err != nil {
			return "", false, err
		}
		if next != nil {
			return fmt.Sprintf("offset %d between %d and %d", b.BaseOffset(), end, next.BaseOffset()), false, nil
		}
	}
	if b.ValidCRC() {
		return "", false, nil
	}
	if d.durable && !d.chained {
		last, err := endOfChain(d.file, pos, d.size)
		if err != nil {
			return "", false, err
		}
		d.chained = last == d.size
	}
	if d.chained {
		return "", true, nil
	}
	return "CRC does not match", false, nil
}

// wholeBatchWithin returns the batch at pos if it is whole and its base offset is from first to last, and otherwise nil. Bytes that only
// look like a header must not cost the log the batch before them.
func (d *DamageJudge) wholeBatchWithin(pos, first, last int64) (protocol.Batch, error) {
	header, _, err := d.headers.Header(pos)
	if err != nil || header.BaseOffset() < first || header.BaseOffset() > last {
		return nil, OnlyIOError(err)
	}
	batch, err := ReadBatch(d.file, pos, header)
	if err != nil || !batch.ValidCRC() {
		return nil, err
	}
	return batch, nil
}

// WhyBroken says what makes a batch, apart from its CRC, one that this log never wrote; "" if nothing.
func WhyBroken(b protocol.Batch, base, end int64) string {
	switch {
	case b.BaseOffset() < end || b.LastOffsetDelta() < 0:
		return fmt.Sprintf("offsets %d to %d after %d", b.BaseOffset(), b.LastOffset(), end)
	case b.LastOffset()-base > 1<<31-1:
		return fmt.Sprintf("offset %d is too far from the segment's base %d", b.LastOffset(), base)
	}
	return ""
}

// endOfChain returns the position up to which batch headers follow each other from pos on.
func endOfChain(file vfs.File, pos, limit int64) (int64, error) {
	err := EachHeader(file, pos, limit, func(b protocol.Batch, at int64) error {
		pos = at + SizeOfBatch(b)
		return nil
	})
	return pos, OnlyIOError(err)
}

// OnlyIOError drops the errors that say that no batch is at a position.
func OnlyIOError(err error) error {
	if errors.Is(err, io.EOF) || format.IsCorrupt(err) {
		return nil
	}
	return err
}

// EndOfNonZeros returns the position from which a file has only zeros up to limit, and at least pos.
func EndOfNonZeros(file vfs.File, pos, limit int64) (int64, error) {
	buf := make([]byte, min(ScanChunk, limit-pos))
	for limit > pos {
		chunk := buf[:min(ScanChunk, limit-pos)]
		limit -= int64(len(chunk))
		if err := vfs.ReadFull(file, chunk, limit); err != nil {
			return 0, err
		}
		if bytes.Count(chunk, []byte{0}) != len(chunk) {
			return limit + int64(len(bytes.TrimRight(chunk, "\x00"))), nil
		}
	}
	return pos, nil
}

// IntactRest is the part of a damaged segment from its next whole batch on, without padding. If there is no such batch, pos is limit.
type IntactRest struct {
	Pos, Limit int64
	Offset     int64 // of the batch at pos
}

// maxFalseBatches bounds the work of FindIntactRest in records that look like batch headers.
const maxFalseBatches = 16

// FindIntactRest searches a segment with this base from pos on.
func FindIntactRest(file vfs.File, pos, size, base int64) (IntactRest, error) {
	used, err := EndOfNonZeros(file, pos, size)
	if err != nil {
		return IntactRest{}, err
	}
	headers := NewHeaderReader(file, size)
	defer headers.Free()
	rest := IntactRest{Pos: used, Limit: used}
	for tries := 0; pos < used && pos+protocol.BatchHeaderLen <= size && tries < maxFalseBatches; pos++ {
		header, length, err := headers.peek(pos)
		if err != nil {
			return IntactRest{}, err
		}
		if !isHeader(header, length) || pos+length > size || WhyBroken(header, base, base) != "" {
			continue
		}
		batch, err := ReadBatch(file, pos, header)
		if err != nil {
			return IntactRest{}, err
		}
		if !batch.ValidCRC() {
			tries++
			continue
		}
		// A record may have a batch as its value.
		if next, _, _ := headers.Header(pos + length); pos+length >= used || next != nil && next.BaseOffset() > batch.LastOffset() {
			last, err := endOfChain(file, pos, size)
			if err != nil {
				return IntactRest{}, err
			}
			if pos < rest.Pos {
				rest.Pos, rest.Offset = pos, batch.BaseOffset()
			}
			// The search continues behind further damage, because only the last batch shows where its zeros end and the padding begins.
			rest.Limit, pos = max(last, used), max(pos, last-1)
		}
	}
	return rest, nil
}

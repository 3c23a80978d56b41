package logfile

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// HeaderReader walks batch headers of a log file through a small window, for finding a position from an index entry.
// It comes from a pool: on a stack the window would make every connection's stack large for good.
type HeaderReader struct {
	File   vfs.File
	Limit  int64 // nothing from here on is looked at
	win    [HeaderWindow]byte
	window int   // how much of win a read fills
	at     int64 // position of win
	have   int
}

var headerReaders = sync.Pool{New: func() any { return new(HeaderReader) }}

// NewHeaderReader returns a reader of the batches below limit; Free gives it back.
func NewHeaderReader(file vfs.File, limit int64) *HeaderReader {
	r := headerReaders.Get().(*HeaderReader)
	r.File, r.Limit, r.window, r.at, r.have = file, limit, HeaderWindow, 0, 0
	return r
}

func (r *HeaderReader) Free() {
	r.File = nil
	headerReaders.Put(r)
}

// ReadSingleHeaders is for a reader that does not walk, and so gains nothing from a window.
func (r *HeaderReader) ReadSingleHeaders() { r.window = protocol.BatchHeaderLen }

// HeaderWindow is a little more than the default index interval, so that most searches need one read.
const HeaderWindow = 8 << 10

// Header returns the first 61 bytes of the batch at pos and the batch's size. io.EOF: no whole batch is there before the
// limit.
func (r *HeaderReader) Header(pos int64) (protocol.Batch, int64, error) {
	if pos+protocol.BatchHeaderLen > r.Limit {
		return nil, 0, io.EOF
	}
	b, size, err := r.peek(pos)
	if err != nil {
		return nil, 0, err
	}
	if !isHeader(b, size) {
		return nil, 0, &format.CorruptError{File: r.File.Name(), Pos: pos, Reason: "not a batch header"}
	}
	if pos+size > r.Limit {
		return nil, 0, io.EOF
	}
	return b, size, nil
}

// StoredHeader is Header for a limit at which a batch ends. It returns io.EOF only there, because a batch that reaches beyond that limit
// has a damaged length.
func (r *HeaderReader) StoredHeader(pos int64) (protocol.Batch, int64, error) {
	b, size, err := r.Header(pos)
	if pos < r.Limit && errors.Is(err, io.EOF) {
		err = &format.CorruptError{File: r.File.Name(), Pos: pos, Reason: "batch is cut short"}
	}
	return b, size, err
}

// Each calls f with the header of each batch from pos on.
func (r *HeaderReader) Each(pos int64, f func(b protocol.Batch, pos int64) error) error {
	for pos < r.Limit {
		b, size, err := r.Header(pos)
		if err != nil {
			return err
		}
		if err := f(b, pos); err != nil {
			return err
		}
		pos += size
	}
	return nil
}

// Whole returns the batch of the latest header, until the next call. A small batch has usually been read with its header.
func (r *HeaderReader) Whole(pos int64, header protocol.Batch) (protocol.Batch, error) {
	if end := pos - r.at + SizeOfBatch(header); end <= int64(r.have) {
		return r.win[pos-r.at : end], nil
	}
	return ReadBatch(r.File, pos, header)
}

// WalkTo returns the header and the position of the first batch from pos on whose last offset is at least offset, or io.EOF.
func (r *HeaderReader) WalkTo(pos, offset int64) (protocol.Batch, int64, error) {
	for {
		b, size, err := r.StoredHeader(pos)
		if err != nil || b.LastOffset() >= offset {
			return b, pos, err
		}
		pos += size
	}
}

// peek returns the 61 bytes at pos, which must end before the limit, and the size that they state if they are a header.
func (r *HeaderReader) peek(pos int64) (protocol.Batch, int64, error) {
	if pos < r.at || pos+protocol.BatchHeaderLen > r.at+int64(r.have) {
		n := int(min(int64(r.window), r.Limit-pos))
		if err := vfs.ReadFull(r.File, r.win[:n], pos); err != nil {
			return nil, 0, err
		}
		r.at, r.have = pos, n
	}
	b := protocol.Batch(r.win[pos-r.at:][:protocol.BatchHeaderLen])
	return b, SizeOfBatch(b), nil
}

func isHeader(b protocol.Batch, size int64) bool {
	return size >= protocol.BatchHeaderLen && b.Magic() == protocol.Magic2
}

// SizeOfBatch is the size that the header of a batch states.
func SizeOfBatch(header protocol.Batch) int64 {
	return int64(int32(binary.BigEndian.Uint32(header[8:]))) + protocol.BatchOverhead
}

// ScanChunk is how much a full scan reads at once; a batch larger than that is read on its own.
const ScanChunk = 1 << 20

// ScanBatches calls f for every whole batch from pos up to limit. It ends at the limit, at f's error, or where the bytes
// are no batch: then the error is a *CorruptError with the place. It returns the position after the last batch that f took.
func ScanBatches(file vfs.File, pos, limit int64, f func(b protocol.Batch, pos int64) error) (int64, error) {
	return ScanChunks(file, pos, limit, ScanChunk, func(int) error { return nil }, f)
}

// ScanChunks is ScanBatches with a choice of how much is read at once, and with before called before each read.
func ScanChunks(file vfs.File, pos, limit, chunkSize int64, before func(n int) error, f func(b protocol.Batch, pos int64) error) (int64, error) {
	buf := make([]byte, min(chunkSize, max(limit-pos, 0)))
	for pos < limit {
		n := int(min(int64(len(buf)), limit-pos))
		if err := before(n); err != nil {
			return pos, err
		}
		if err := vfs.ReadFull(file, buf[:n], pos); err != nil {
			return pos, err
		}
		chunk := buf[:n]
		for len(chunk) > 0 {
			b, rest, err := protocol.NextBatch(chunk)
			if protocol.IsBatchShort(err) && int64(len(chunk)) < limit-pos {
				break // the rest of it is in the next chunk
			}
			if err != nil {
				return pos, &format.CorruptError{File: file.Name(), Pos: pos, Reason: err.Error()}
			}
			if err := f(b, pos); err != nil {
				return pos, err
			}
			pos += int64(len(b))
			chunk = rest
		}
		if len(chunk) == n { // not one batch in a full buffer
			size, err := BatchSize(file, pos, limit)
			if err != nil {
				return pos, err
			}
			buf = make([]byte, size)
		}
	}
	return pos, nil
}

// BatchSize reads the size of the batch at pos.
func BatchSize(file vfs.File, pos, limit int64) (int64, error) {
	r := NewHeaderReader(file, limit)
	defer r.Free()
	_, size, err := r.StoredHeader(pos)
	return size, err
}

// EndOffset is the offset after the last of the batches from pos up to limit, in a segment with that base offset. These must be whole.
func EndOffset(f vfs.File, pos, limit, base int64) (int64, error) {
	end, at := base, pos
	err := EachHeader(f, pos, limit, func(b protocol.Batch, p int64) error {
		if b.BaseOffset() < end {
			return &format.CorruptError{File: f.Name(), Pos: p, Reason: fmt.Sprintf("offset %d after %d", b.BaseOffset(), end)}
		}
		end, at = b.LastOffset()+1, p
		return nil
	})
	if errors.Is(err, io.EOF) {
		err = &format.CorruptError{File: f.Name(), Pos: at, Reason: "a batch is cut short"}
	}
	return end, err
}

// EachHeader calls f with the header of every batch from pos to limit.
func EachHeader(file vfs.File, pos, limit int64, f func(b protocol.Batch, pos int64) error) error {
	r := NewHeaderReader(file, limit)
	defer r.Free()
	return r.Each(pos, f)
}

// ReadBatch reads the whole batch at pos, whose header was read before.
func ReadBatch(file vfs.File, pos int64, header protocol.Batch) (protocol.Batch, error) {
	buf := make([]byte, SizeOfBatch(header))
	if err := vfs.ReadFull(file, buf, pos); err != nil {
		return nil, err
	}
	return buf, nil
}

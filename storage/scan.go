package storage

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// headerReader walks batch headers of a log file through a small window, for finding a position from an index entry.
// It comes from a pool: on a stack the window would make every connection's stack large for good.
type headerReader struct {
	file   vfs.File
	limit  int64 // nothing from here on is looked at
	win    [headerWindow]byte
	window int   // how much of win a read fills
	at     int64 // position of win
	have   int
}

var headerReaders = sync.Pool{New: func() any { return new(headerReader) }}

// newHeaderReader returns a reader of the batches below limit; free gives it back.
func newHeaderReader(file vfs.File, limit int64) *headerReader {
	r := headerReaders.Get().(*headerReader)
	r.file, r.limit, r.window, r.at, r.have = file, limit, headerWindow, 0, 0
	return r
}

func (r *headerReader) free() {
	r.file = nil
	headerReaders.Put(r)
}

// readSingleHeaders is for a reader that does not walk, and so gains nothing from a window.
func (r *headerReader) readSingleHeaders() { r.window = protocol.BatchHeaderLen }

// headerWindow is a little more than the default index interval, so that most searches need one read.
const headerWindow = 8 << 10

// header returns the first 61 bytes of the batch at pos and the batch's size. io.EOF: no whole batch is there before the
// limit.
func (r *headerReader) header(pos int64) (protocol.Batch, int64, error) {
	if pos+protocol.BatchHeaderLen > r.limit {
		return nil, 0, io.EOF
	}
	b, size, err := r.peek(pos)
	if err != nil {
		return nil, 0, err
	}
	if !isHeader(b, size) {
		return nil, 0, &CorruptError{File: r.file.Name(), Pos: pos, Reason: "not a batch header"}
	}
	if pos+size > r.limit {
		return nil, 0, io.EOF
	}
	return b, size, nil
}

// storedHeader is header for a limit at which a batch ends. It returns io.EOF only there, because a batch that reaches beyond that limit
// has a damaged length.
func (r *headerReader) storedHeader(pos int64) (protocol.Batch, int64, error) {
	b, size, err := r.header(pos)
	if pos < r.limit && errors.Is(err, io.EOF) {
		err = &CorruptError{File: r.file.Name(), Pos: pos, Reason: "batch is cut short"}
	}
	return b, size, err
}

// each calls f with the header of each batch from pos on.
func (r *headerReader) each(pos int64, f func(b protocol.Batch, pos int64) error) error {
	for pos < r.limit {
		b, size, err := r.header(pos)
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

// whole returns the batch of the latest header, until the next call. A small batch has usually been read with its header.
func (r *headerReader) whole(pos int64, header protocol.Batch) (protocol.Batch, error) {
	if end := pos - r.at + sizeOfBatch(header); end <= int64(r.have) {
		return r.win[pos-r.at : end], nil
	}
	return readBatch(r.file, pos, header)
}

// walkTo returns the header and the position of the first batch from pos on whose last offset is at least offset, or io.EOF.
func (r *headerReader) walkTo(pos, offset int64) (protocol.Batch, int64, error) {
	for {
		b, size, err := r.storedHeader(pos)
		if err != nil || b.LastOffset() >= offset {
			return b, pos, err
		}
		pos += size
	}
}

// peek returns the 61 bytes at pos, which must end before the limit, and the size that they state if they are a header.
func (r *headerReader) peek(pos int64) (protocol.Batch, int64, error) {
	if pos < r.at || pos+protocol.BatchHeaderLen > r.at+int64(r.have) {
		n := int(min(int64(r.window), r.limit-pos))
		if err := readFull(r.file, r.win[:n], pos); err != nil {
			return nil, 0, err
		}
		r.at, r.have = pos, n
	}
	b := protocol.Batch(r.win[pos-r.at:][:protocol.BatchHeaderLen])
	return b, sizeOfBatch(b), nil
}

func isHeader(b protocol.Batch, size int64) bool {
	return size >= protocol.BatchHeaderLen && b.Magic() == protocol.Magic2
}

// sizeOfBatch is the size that the header of a batch states.
func sizeOfBatch(header protocol.Batch) int64 {
	return int64(int32(binary.BigEndian.Uint32(header[8:]))) + protocol.BatchOverhead
}

// scanChunk is how much a full scan reads at once; a batch larger than that is read on its own.
const scanChunk = 1 << 20

// scanBatches calls f for every whole batch from pos up to limit. It ends at the limit, at f's error, or where the bytes
// are no batch: then the error is a *CorruptError with the place. It returns the position after the last batch that f took.
func scanBatches(file vfs.File, pos, limit int64, f func(b protocol.Batch, pos int64) error) (int64, error) {
	return scanChunks(file, pos, limit, scanChunk, func(int) error { return nil }, f)
}

// scanChunks is scanBatches with a choice of how much is read at once, and with before called before each read.
func scanChunks(file vfs.File, pos, limit, chunkSize int64, before func(n int) error, f func(b protocol.Batch, pos int64) error) (int64, error) {
	buf := make([]byte, min(chunkSize, max(limit-pos, 0)))
	for pos < limit {
		n := int(min(int64(len(buf)), limit-pos))
		if err := before(n); err != nil {
			return pos, err
		}
		if err := readFull(file, buf[:n], pos); err != nil {
			return pos, err
		}
		chunk := buf[:n]
		for len(chunk) > 0 {
			b, rest, err := protocol.NextBatch(chunk)
			if protocol.IsBatchShort(err) && int64(len(chunk)) < limit-pos {
				break // the rest of it is in the next chunk
			}
			if err != nil {
				return pos, &CorruptError{File: file.Name(), Pos: pos, Reason: err.Error()}
			}
			if err := f(b, pos); err != nil {
				return pos, err
			}
			pos += int64(len(b))
			chunk = rest
		}
		if len(chunk) == n { // not one batch in a full buffer
			size, err := batchSize(file, pos, limit)
			if err != nil {
				return pos, err
			}
			buf = make([]byte, size)
		}
	}
	return pos, nil
}

// batchSize reads the size of the batch at pos.
func batchSize(file vfs.File, pos, limit int64) (int64, error) {
	r := newHeaderReader(file, limit)
	defer r.free()
	_, size, err := r.storedHeader(pos)
	return size, err
}

// endOffset is the offset after the last of the batches from pos up to limit, in a segment with that base offset. These must be whole.
func endOffset(f vfs.File, pos, limit, base int64) (int64, error) {
	end, at := base, pos
	err := eachHeader(f, pos, limit, func(b protocol.Batch, p int64) error {
		if b.BaseOffset() < end {
			return &CorruptError{File: f.Name(), Pos: p, Reason: fmt.Sprintf("offset %d after %d", b.BaseOffset(), end)}
		}
		end, at = b.LastOffset()+1, p
		return nil
	})
	if errors.Is(err, io.EOF) {
		err = &CorruptError{File: f.Name(), Pos: at, Reason: "a batch is cut short"}
	}
	return end, err
}

package protocol

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"

	"github.com/klauspost/compress/zstd"

	"github.com/gregor-broker/gregor/protocol/internal/gunzip"
)

// Limits bound what [OpenRecords] unpacks.
type Limits struct {
	// Total is how many bytes of records a compressed batch may unpack to; more
	// is [ErrTooLarge].
	Total int
	// Memory is how much of that may be in memory at a time. A payload whose
	// codec needs more is [ErrNeedsMemory].
	Memory int
}

// ErrNeedsMemory says that a payload cannot be read piece by piece within the
// memory allowed, because of a large Snappy block or Zstandard window.
var ErrNeedsMemory = errors.New("protocol: payload has to be unpacked as a whole")

// unpacker unpacks a payload piece by piece, each into the same memory. A piece
// is good until the next one is asked for.
type unpacker struct {
	codec  Codec
	src    []byte // not unpacked yet
	buf    []byte // kept for the next payload
	limits Limits
	total  int // unpacked so far
	// discarded is the most that was unpacked by an attempt that failed.
	discarded int

	begun bool
	lz4   lz4Frame
	sum   xxh32Digest // of the LZ4 frame, where it has one
	gzip  *gzipStream // nil: the payload is unpacked at once
	zstd  *zstdStream // nil: the payload is unpacked at once
}

// Sizes of pieces. What is in the processor's cache is walked for nearly
// nothing, so a payload is unpacked at once only where its codec gains by it.
const (
	gzipPiece    = 32 << 10
	zstdPiece    = 64 << 10
	zstdAtOnce   = 1 << 20
	keepUnpacker = 4 << 20 // what the memory of an unpacker may have grown to
)

func (u *unpacker) open(c Codec, src []byte, limits Limits) {
	u.codec, u.src, u.limits = c, src, limits
	u.total, u.discarded, u.begun = 0, 0, false
}

// close gives back what the codec took, and what aliases the payload.
func (u *unpacker) close() {
	if u.gzip != nil {
		u.gzip.close()
	}
	if u.zstd != nil {
		u.zstd.close()
	}
	u.src, u.gzip, u.zstd, u.limits = nil, nil, nil, Limits{}
	if cap(u.buf) > keepUnpacker {
		u.buf = nil
	}
}

// next returns the next piece, or io.EOF. Errors are those of [Decompress], and
// [ErrNeedsMemory].
func (u *unpacker) next() ([]byte, error) {
	first := !u.begun
	u.begun = true
	if u.codec == None {
		if !first {
			return nil, io.EOF
		}
		return u.src, nil
	}
	piece, err := u.piece(first)
	if err != nil {
		if !isOneOf(err, io.EOF, ErrTooLarge, errCodec, ErrNeedsMemory) {
			err = errCorruptPayload(u.codec, err)
		}
		return nil, err
	}
	if u.total += len(piece); u.total > u.limits.Total {
		return nil, ErrTooLarge
	}
	return piece, nil
}

func isOneOf(err error, targets ...error) bool {
	for _, t := range targets {
		if errors.Is(err, t) {
			return true
		}
	}
	return false
}

func (u *unpacker) piece(first bool) ([]byte, error) {
	switch u.codec {
	case Gzip:
		return u.gzipPiece(first)
	case Snappy:
		return u.snappyPiece(first)
	case LZ4:
		return u.lz4Piece(first)
	case Zstd:
		return u.zstdPiece(first)
	}
	return nil, errCodec
}

// maxPieceBytes is the largest size of the next piece. One byte beyond the limit shows that there is more data.
func (u *unpacker) maxPieceBytes() int { return u.limits.Total - u.total + 1 }

// piecesOf makes the buffer one of n bytes.
func (u *unpacker) piecesOf(n int) {
	if cap(u.buf) < n {
		u.buf = make([]byte, n)
	}
	u.buf = u.buf[:n]
}

func (u *unpacker) gzipPiece(first bool) (piece []byte, err error) {
	if !first {
		if u.gzip == nil {
			return nil, io.EOF
		}
		return readPiece(u.gzip, u.buf)
	}
	if size, ok := gunzip.Size(u.src); ok && size <= min(u.limits.Total, u.limits.Memory) {
		if u.piecesOf(size); gunzipAtOnce(u.buf, u.src) {
			return u.buf, nil
		}
		u.discarded = size
	}
	u.piecesOf(gzipPiece)
	if u.gzip, err = openGzip(u.src); err != nil {
		return nil, noEOF(err)
	}
	return readPiece(u.gzip, u.buf)
}

// readPiece returns what a read of r gives. A read may give an error together
// with bytes; it is there again at the next one.
func readPiece(r io.Reader, buf []byte) ([]byte, error) {
	n, err := r.Read(buf)
	if n > 0 {
		return buf[:n], nil
	}
	return nil, err
}

// noEOF keeps the end of a header from being taken for that of the records.
func noEOF(err error) error {
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}

func (u *unpacker) snappyPiece(first bool) ([]byte, error) {
	if first {
		if !isXerial(u.src) {
			block := u.src
			u.src = nil
			return u.snappyBlock(block)
		}
		u.src = u.src[xerialHeaderLen:]
	}
	if len(u.src) == 0 {
		return nil, io.EOF
	}
	block, rest, err := nextXerialBlock(u.src)
	if err != nil {
		return nil, err
	}
	u.src = rest
	return u.snappyBlock(block)
}

func (u *unpacker) snappyBlock(block []byte) ([]byte, error) {
	n, err := snappyLen(block, u.limits.Total-u.total)
	if err != nil {
		return nil, err
	}
	switch {
	case n <= u.limits.Memory:
	case u.total == 0:
		return nil, ErrNeedsMemory
	default:
		return nil, ErrTooLarge // the blocks before were small, as all that clients write
	}
	u.piecesOf(n)
	return appendSnappyBlock(u.buf[:0], block, n)
}

func (u *unpacker) lz4Piece(first bool) (piece []byte, err error) {
	if first {
		if u.lz4, u.src, err = readLZ4Header(u.src); err != nil {
			return nil, err
		}
		u.buf = u.buf[:0]
		u.sum = newXXH32()
	}
	if len(u.src) < 4 {
		return nil, errLZ4Short
	}
	size := binary.LittleEndian.Uint32(u.src)
	u.src = u.src[4:]
	if size == 0 {
		if err := u.lz4.checkContent(&u.sum, u.src); err != nil {
			return nil, err
		}
		return nil, io.EOF
	}
	block, rest, err := u.lz4.nextBlock(u.src, int(size&^lz4Stored))
	if err != nil {
		return nil, err
	}
	u.src = rest
	// What later blocks may refer to stays in front of the piece.
	window := 0
	if u.lz4.flags&lz4FlagIndependent == 0 {
		window = copy(u.buf, u.buf[max(0, len(u.buf)-lz4WindowLen):])
	}
	u.buf = u.buf[:window]
	if u.buf, err = u.lz4.appendBlock(u.buf, 0, block, size&lz4Stored != 0, window+u.limits.Total-u.total); err != nil {
		return nil, err
	}
	piece = u.buf[window:]
	if u.lz4.flags&lz4FlagContentChecksum != 0 {
		u.sum.write(piece)
	}
	return piece, nil
}

func (u *unpacker) zstdPiece(first bool) ([]byte, error) {
	if !first {
		if u.zstd == nil {
			return nil, io.EOF
		}
		return readPiece(u.zstd, u.buf)
	}
	content, window, err := zstdExtent(u.src)
	switch {
	case err != nil:
		return nil, err
	case content <= min(zstdAtOnce, u.maxPieceBytes()):
		u.piecesOf(content + zstdSlack)
		return decompressZstd(u.buf[:0], u.src, content)
	case window > u.limits.Memory:
		return nil, ErrNeedsMemory
	}
	u.piecesOf(zstdPiece)
	if u.zstd, err = openZstd(u.src); err != nil {
		return nil, noEOF(err)
	}
	return readPiece(u.zstd, u.buf)
}

// zstdStream is a decoder with a window of its own.
type zstdStream struct {
	*zstd.Decoder

	src bytes.Reader
}

func openZstd(src []byte) (*zstdStream, error) {
	r, ok := zstdStreams.Get().(*zstdStream)
	if !ok {
		r = &zstdStream{Decoder: newZstdDecoder()}
	}
	r.src.Reset(src)
	if err := r.Reset(&r.src); err != nil {
		r.close()
		return nil, err
	}
	return r, nil
}

func (r *zstdStream) close() {
	r.src.Reset(nil)
	if r.Reset(nil) == nil {
		zstdStreams.Put(r)
	}
}

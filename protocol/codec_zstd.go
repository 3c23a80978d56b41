package protocol

import (
	"errors"
	"io"
	"math"
	"sync"

	"github.com/klauspost/compress/zstd"
)

// Coders are pooled, encoders by their speed.
var (
	zstdEncoders [zstd.SpeedBestCompression + 1]sync.Pool
	zstdDecoders sync.Pool
	zstdStreams  sync.Pool // of *zstdStream
)

// zstdMaxWindow is the largest window that libzstd decodes unasked (2^27). It
// costs nothing here, because the output itself serves as the window.
const zstdMaxWindow = 128 << 20

const zstdDefaultLevel = 3

// No block decodes to more than zstdMaxBlock.
const (
	zstdMaxBlock    = 128 << 10
	zstdChecksumLen = 4
	// zstdSlack is the room behind the content with which the decoder copies in
	// large steps up to the end.
	zstdSlack = zstdMaxBlock + 64
)

var errZstdContent = errors.New("size of frame or block cannot be")

func compressZstd(dst []byte, level int, src []byte) []byte {
	if level == 0 {
		level = zstdDefaultLevel
	}
	// Above this speed, the library takes up to 100 MB for an encoder, and up to 40 times as long.
	speed := min(zstd.EncoderLevelFromZstd(level), zstd.SpeedBestCompression)
	pool := &zstdEncoders[speed]
	e, ok := pool.Get().(*zstd.Encoder)
	if !ok {
		e = newZstdEncoder(speed)
	}
	defer pool.Put(e)
	return e.EncodeAll(src, dst)
}

func newZstdEncoder(speed zstd.EncoderLevel) *zstd.Encoder {
	e, err := zstd.NewWriter(nil,
		zstd.WithEncoderLevel(speed),
		zstd.WithEncoderConcurrency(1),
		zstd.WithZeroFrames(true),
		zstd.WithEncoderCRC(false))
	if err != nil {
		panic("protocol: zstd encoder options: " + err.Error())
	}
	return e
}

// decompressZstd decodes into a buffer of fixed capacity. That is the one bound
// of the decoder which does not also forbid frames whose window is larger than
// the bound, and such frames are what Kafka's own clients write. The size of
// the content is seldom declared, so the buffer begins small and is grown until
// decoding succeeds or cannot; the decoder does not say reliably which of its
// errors stand for a full buffer. Who gives a buffer that is large enough has it
// decoded once.
func decompressZstd(dst, src []byte, limit int) ([]byte, error) {
	most, _, err := zstdExtent(src)
	if err != nil {
		return dst, err
	}
	d, ok := zstdDecoders.Get().(*zstd.Decoder)
	if !ok {
		d = newZstdDecoder()
	}
	defer zstdDecoders.Put(d)

	start := len(dst)
	for capacity := max(8*len(src), 32<<10, cap(dst)-start-zstdSlack); ; capacity *= 4 {
		capacity = max(min(capacity, most, limit), 0)
		dst = grow(dst, capacity+zstdSlack)
		out, err := d.DecodeAll(src, dst[start:start:start+capacity+zstdSlack])
		switch {
		case err == nil && len(out) <= limit:
			return dst[:start+len(out)], nil
		case capacity == most:
			return dst, err
		case capacity >= limit:
			return dst, ErrTooLarge
		}
	}
}

// zstdExtent walks the headers of all blocks for the most that they can decode to,
// which is exact where a frame declares its size, and for the largest window.
func zstdExtent(src []byte) (most, window int, err error) {
	if len(src) == 0 {
		return 0, 0, io.ErrUnexpectedEOF
	}
	for len(src) > 0 {
		var h zstd.Header
		if err := h.Decode(src); err != nil {
			return 0, 0, err
		}
		src = src[h.HeaderSize:]
		if h.Skippable {
			if uint64(h.SkippableSize) > uint64(len(src)) {
				return 0, 0, io.ErrUnexpectedEOF
			}
			src = src[h.SkippableSize:]
			continue
		}
		n, rest, err := zstdBlocks(src)
		if err != nil {
			return 0, 0, err
		}
		if h.HasFCS {
			if h.FrameContentSize > uint64(n) {
				return 0, 0, errZstdContent
			}
			n = int(h.FrameContentSize)
		}
		most += n
		if h.SingleSegment {
			window = max(window, n)
		} else {
			window = int(max(uint64(window), min(h.WindowSize, math.MaxInt32)))
		}
		src = rest
		if h.HasCheckSum {
			if len(src) < zstdChecksumLen {
				return 0, 0, io.ErrUnexpectedEOF
			}
			src = src[zstdChecksumLen:]
		}
	}
	return most, window, nil
}

// zstdBlocks walks the blocks of one frame. Each begins with three bytes: bit 0
// for the last, two bits of type, 21 bits of size.
func zstdBlocks(src []byte) (most int, rest []byte, err error) {
	for last := false; !last; {
		if len(src) < 3 {
			return 0, nil, io.ErrUnexpectedEOF
		}
		header := uint32(src[0]) | uint32(src[1])<<8 | uint32(src[2])<<16
		src = src[3:]
		last = header&1 != 0
		size := int(header >> 3)
		stored := size
		switch header >> 1 & 3 {
		case 0: // as is
			most += size
		case 1: // one byte, repeated
			most += size
			stored = 1
		default:
			most += zstdMaxBlock
		}
		if size > zstdMaxBlock {
			return 0, nil, errZstdContent
		}
		if stored > len(src) {
			return 0, nil, io.ErrUnexpectedEOF
		}
		src = src[stored:]
	}
	return most, src, nil
}

func newZstdDecoder() *zstd.Decoder {
	d, err := zstd.NewReader(nil,
		zstd.WithDecoderConcurrency(1),
		zstd.WithDecoderLowmem(true),
		zstd.WithDecoderMaxWindow(zstdMaxWindow),
		zstd.WithDecodeAllCapLimit(true))
	if err != nil {
		panic("protocol: zstd decoder options: " + err.Error())
	}
	return d
}

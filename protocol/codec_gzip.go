package protocol

import (
	"bytes"
	"errors"
	"io"
	"sync"

	"github.com/klauspost/compress/gzip"

	"github.com/gregor-broker/gregor/protocol/internal/gunzip"
)

// These pools keep the codec's tables, which cost more than most batches. There
// is a pool of writers for each level, -1 to 9.
var (
	gzipDecoders = sync.Pool{New: func() any { return new(gunzip.Decoder) }}
	gzipReaders  sync.Pool
	gzipWriters  [gzip.BestCompression - gzip.DefaultCompression + 1]sync.Pool
)

// appendWriter is an io.Writer that appends.
type appendWriter struct{ dst []byte }

func (w *appendWriter) Write(p []byte) (int, error) {
	w.dst = append(w.dst, p...)
	return len(p), nil
}

func compressGzip(dst []byte, level int, src []byte) ([]byte, error) {
	if level == 0 { // gzip's own level 0 does not compress, and Kafka has none
		level = gzip.DefaultCompression
	}
	level = min(max(level, gzip.DefaultCompression), gzip.BestCompression)
	pool := &gzipWriters[level-gzip.DefaultCompression]
	out := appendWriter{dst: dst}
	w, ok := pool.Get().(*gzip.Writer)
	if ok {
		w.Reset(&out)
	} else {
		var err error
		if w, err = gzip.NewWriterLevel(&out, level); err != nil {
			return dst, err
		}
	}
	if _, err := w.Write(src); err != nil {
		return dst, err
	}
	if err := w.Close(); err != nil {
		return dst, err
	}
	pool.Put(w)
	return out.dst, nil
}

func decompressGzip(dst, src []byte, limit int) ([]byte, error) {
	if size, ok := gunzip.Size(src); ok && size <= limit {
		dst = grow(dst, size)
		if out := dst[:len(dst)+size]; gunzipAtOnce(out[len(dst):], src) {
			return out, nil
		}
	}
	r, err := openGzip(src)
	if err != nil {
		return dst, err
	}
	defer r.close()
	return readBounded(dst, r, limit)
}

// gunzipAtOnce is the fast path for an ordinary payload; dst has the length that
// [gunzip.Size] returned. False does not mean that the payload is invalid: only
// [gzipStream] rejects a payload.
func gunzipAtOnce(dst, src []byte) bool {
	d := gzipDecoders.Get().(*gunzip.Decoder)
	defer gzipDecoders.Put(d)
	return d.Decode(dst, src)
}

// gzipStream reads a payload as Java's GZIPInputStream does, by which Kafka
// judges: members follow each other, and whatever follows the last one and is no
// member is ignored. Some producers pad their payload.
type gzipStream struct {
	*gzip.Reader

	src   bytes.Reader
	ended bool
}

func openGzip(src []byte) (*gzipStream, error) {
	r, ok := gzipReaders.Get().(*gzipStream)
	if !ok {
		r = &gzipStream{Reader: new(gzip.Reader)}
	}
	r.src.Reset(src)
	r.ended = false
	if err := r.nextMember(); err != nil {
		r.close()
		return nil, err
	}
	return r, nil
}

func (r *gzipStream) nextMember() error {
	if err := r.Reset(&r.src); err != nil {
		return err
	}
	r.Multistream(false)
	return nil
}

func (r *gzipStream) Read(p []byte) (int, error) {
	if r.ended {
		return 0, io.EOF
	}
	n, err := r.Reader.Read(p)
	if errors.Is(err, io.EOF) {
		if r.ended = r.nextMember() != nil; !r.ended {
			err = nil
		}
	}
	return n, err
}

func (r *gzipStream) close() {
	r.src.Reset(nil)
	gzipReaders.Put(r)
}

// readBounded appends all of r to dst, growing as bytes come and never beyond
// limit by more than the one byte that proves there is more.
func readBounded(dst []byte, r io.Reader, limit int) ([]byte, error) {
	base := len(dst)
	for {
		if len(dst) == cap(dst) {
			dst = grow(dst, min(max(len(dst)-base, 4<<10), limit-(len(dst)-base)+1))
		}
		spare := dst[len(dst):min(cap(dst), base+limit+1)]
		n, err := r.Read(spare)
		dst = dst[:len(dst)+n]
		if len(dst)-base > limit {
			return dst, ErrTooLarge
		}
		if err == io.EOF {
			return dst, nil
		}
		if err != nil {
			return dst, err
		}
	}
}

// grow makes room for n more bytes at the end of b, and for no more than that:
// append would round up to its own idea.
func grow(b []byte, n int) []byte {
	if cap(b)-len(b) >= n {
		return b
	}
	bigger := make([]byte, len(b), len(b)+n)
	copy(bigger, b)
	return bigger
}

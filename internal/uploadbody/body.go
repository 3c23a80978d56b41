// Package uploadbody has the HTTP body with which the drivers of buckets upload an object.
package uploadbody

import (
	"errors"
	"fmt"
	"io"
	"sync/atomic"
)

// Body tells a failure of the content from a failure of the store. It ends with the call, because the HTTP client may go on reading
// after an early response.
type Body struct {
	content io.Reader
	left    atomic.Int64
	ended   atomic.Bool
	failure atomic.Pointer[error]
}

// New returns a body with the first size bytes of content.
func New(content io.Reader, size int64) *Body {
	b := &Body{content: content}
	b.left.Store(size)
	return b
}

// Left is the number of bytes that were not read yet.
func (b *Body) Left() int64 { return b.left.Load() }

// End prevents further reads of the content, and returns the error of the content, if it had one.
func (b *Body) End() error {
	b.ended.Store(true)
	if failure := b.failure.Load(); failure != nil {
		return *failure
	}
	return nil
}

// Read implements io.Reader.
func (b *Body) Read(p []byte) (int, error) {
	switch {
	case b.Left() == 0:
		return 0, io.EOF
	case b.ended.Load():
		return 0, io.ErrClosedPipe
	}
	n, err := b.content.Read(p[:min(int64(len(p)), b.Left())])
	left := b.left.Add(-int64(n))
	if err == nil || errors.Is(err, io.EOF) && left == 0 {
		return n, nil
	}
	failure := err
	if errors.Is(err, io.EOF) {
		failure = fmt.Errorf("the content lacks %d bytes: %w", left, io.ErrUnexpectedEOF)
	}
	b.failure.Store(&failure)
	return 0, failure
}

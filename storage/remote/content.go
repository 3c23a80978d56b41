package remote

import (
	"bytes"
	"crypto/md5"
	"fmt"
	"io"

	"github.com/gregor-broker/gregor/internal/background"
)

// Checksum is the MD5 digest of an object. MD5 is the only checksum that every server with S3's API verifies. It protects against
// accidents, not against attackers.
type Checksum [md5.Size]byte

// Content is content for Store.Put that knows its checksum and can be sent again. A store that receives other bytes than the
// checksum describes stores nothing, and fails with ErrChecksum.
type Content struct {
	sum    Checksum
	open   func() io.Reader
	reader io.Reader
}

// NewContent returns content with the bytes that each reader from open has. The readers must be independent of each other, because
// an attempt that was given up may leave one Read running.
func NewContent(sum Checksum, open func() io.Reader) *Content {
	return &Content{sum: sum, open: open}
}

// Bytes returns content that consists of parts. The caller must not change the parts afterwards.
func Bytes(parts ...[]byte) *Content {
	open := func() io.Reader {
		readers := make([]io.Reader, len(parts))
		for i, part := range parts {
			readers[i] = bytes.NewReader(part)
		}
		return background.Reader(io.MultiReader(readers...))
	}
	digest := md5.New()
	_, _ = io.Copy(digest, open()) // neither side can fail
	return NewContent(Checksum(digest.Sum(nil)), open)
}

// Read implements io.Reader.
func (c *Content) Read(p []byte) (int, error) {
	if c.reader == nil {
		c.reader = c.open()
	}
	return c.reader.Read(p)
}

// Paced returns the same content, whose readers call wait with the size of each piece that they have read. The time in wait does not
// count towards the deadline of a Put.
func (c *Content) Paced(wait func(bytes int) error) *Content {
	return NewContent(c.sum, func() io.Reader {
		from := c.open()
		return readerFunc(func(p []byte) (int, error) {
			n, err := from.Read(p)
			if err == nil {
				err = wait(n)
			}
			return n, err
		})
	})
}

// ChecksumOf returns the checksum of the content of a Put, if the content is a Content. It is for the implementations of Store.
func ChecksumOf(content io.Reader) (sum Checksum, known bool) {
	if c, is := content.(*Content); is {
		return c.sum, true
	}
	return sum, false
}

// readThrough returns content that is read through a wrapper. A Content keeps its checksum, and begins at its first byte.
func readThrough(content io.Reader, wrap func(io.Reader) io.Reader) io.Reader {
	if c, is := content.(*Content); is {
		return NewContent(c.sum, func() io.Reader { return wrap(c.open()) })
	}
	return wrap(content)
}

// copyContent copies exactly size bytes of the content of a Put, and verifies their checksum if the content has one.
func copyContent(to io.Writer, content io.Reader, size int64) error {
	want, known := ChecksumOf(content)
	digest := md5.New()
	if known {
		to = io.MultiWriter(digest, to)
	}
	n, err := io.CopyBuffer(to, io.LimitReader(content, size), make([]byte, min(size+1, 256<<10)))
	switch {
	case err != nil:
		return err
	case n < size:
		return fmt.Errorf("the content has %d of %d bytes: %w", n, size, io.ErrUnexpectedEOF)
	case known && Checksum(digest.Sum(nil)) != want:
		return ErrChecksum
	}
	return nil
}

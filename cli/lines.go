package cli

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
)

// Lines reads lines that end in \n, \r or \r\n, as Java does.
type Lines struct {
	in *bufio.Reader
	// limit is how long a line may be.
	limit int
	// afterCR says that a \n that comes now belongs to the line before.
	afterCR bool
}

// NewLines reads lines of at most limit bytes.
func NewLines(in io.Reader, limit int) *Lines {
	return &Lines{in: bufio.NewReaderSize(in, 64<<10), limit: limit}
}

// LongLineError is about a line beyond the limit, all of which has been read.
type LongLineError struct{ Size, Limit int }

func (e *LongLineError) Error() string {
	return fmt.Sprintf("The message is %d bytes when serialized which is larger than %d, which is the value of the max.request.size configuration.", e.Size, e.Limit)
}

// Next is the next line without its end, and io.EOF after the last.
func (l *Lines) Next() ([]byte, error) { return l.NextInto([]byte{}) }

// NextInto is Next, but overwrites buffer if the line fits there.
func (l *Lines) NextInto(buffer []byte) ([]byte, error) {
	line, size := buffer[:0], 0
	for {
		if l.in.Buffered() == 0 {
			if _, err := l.in.Peek(1); err != nil {
				if errors.Is(err, io.EOF) && size > 0 {
					return l.end(line, size)
				}
				return nil, err
			}
		}
		buffered, _ := l.in.Peek(l.in.Buffered())
		if l.afterCR {
			l.afterCR = false
			if buffered[0] == '\n' {
				_, _ = l.in.Discard(1)
				continue
			}
		}
		end := lineEnd(buffered)
		part := buffered
		if end >= 0 {
			part = buffered[:end]
			l.afterCR = buffered[end] == '\r'
		}
		if size += len(part); size <= l.limit {
			line = append(line, part...)
		}
		if end >= 0 {
			_, _ = l.in.Discard(end + 1)
			return l.end(line, size)
		}
		_, _ = l.in.Discard(len(part))
	}
}

func (l *Lines) end(line []byte, size int) ([]byte, error) {
	if size > l.limit {
		return nil, &LongLineError{size, l.limit}
	}
	return line, nil
}

func lineEnd(p []byte) int {
	end := bytes.IndexByte(p, '\n')
	if end >= 0 {
		p = p[:end]
	}
	if carriageReturn := bytes.IndexByte(p, '\r'); carriageReturn >= 0 {
		return carriageReturn
	}
	return end
}

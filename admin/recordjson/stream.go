package recordjson

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/go-json-experiment/json/jsontext"
)

// ErrTooLong means that the JSON of one record exceeds the limit of the Reader.
var ErrTooLong = errors.New("the JSON of the record is too long")

// Reader reads JSON in UTF-8 and holds one record at a time. The records may follow each other with any white space, or be
// the elements of arrays. An error names its line, and ends the use of the Reader.
type Reader struct {
	in      *lineCounter
	decoder *jsontext.Decoder
	line    int
	// topic is that of the previous record, which saves an allocation.
	topic string
	// exporter and hasEscapedReplacement are about the record that is being read.
	exporter              exporter
	hasEscapedReplacement bool
}

// NewReader reads records whose JSON has at most limit bytes.
func NewReader(in io.Reader, limit int) *Reader {
	counter := &lineCounter{in: in, limit: limit, line: 1}
	return &Reader{in: counter, decoder: jsontext.NewDecoder(counter, jsontext.AllowInvalidUTF8(true))}
}

// Line is the line on which the latest record begins.
func (r *Reader) Line() int { return r.line }

// NextValue reads input that has values in place of records, and returns io.EOF after the last value. With arrays, an array
// is one value instead of a list of values.
func (r *Reader) NextValue(arrays bool) ([]byte, error) {
	if !arrays {
		if err := r.skipBrackets(); err != nil {
			return nil, r.locate(err)
		}
	}
	value, err := r.readValue()
	if err != nil {
		return nil, r.locate(err)
	}
	r.line = r.in.advance(r.decoder.InputOffset() - int64(len(value)))
	r.in.advance(r.decoder.InputOffset())
	return bytes.Clone(value), nil
}

// skipBrackets enters and leaves the arrays at the top level.
func (r *Reader) skipBrackets() error {
	for {
		kind := r.decoder.PeekKind()
		if failed, opens := kind == 0, kind == '[' && r.decoder.StackDepth() == 0; !failed && !opens && kind != ']' {
			return nil
		}
		if _, err := r.decoder.ReadToken(); err != nil {
			return err
		}
	}
}

// locate adds the line and the field to an error.
func (r *Reader) locate(err error) error {
	if errors.Is(err, io.EOF) {
		return io.EOF
	}
	offset, pointer := r.decoder.InputOffset(), r.decoder.StackPointer()
	if syntax, ok := errors.AsType[*jsontext.SyntacticError](err); ok {
		offset, pointer, err = syntax.ByteOffset, syntax.JSONPointer, fmt.Errorf("invalid JSON: %w", syntax.Err)
	}
	switch {
	case errors.Is(err, ErrTooLong):
		err = fmt.Errorf("%w (more than %d bytes)", ErrTooLong, r.in.limit)
	case errors.Is(err, io.ErrUnexpectedEOF):
		err = errors.New("the input ends in the middle of the JSON")
	}
	if field := fieldPath(pointer); field != "" {
		err = fmt.Errorf("%.100s: %w", field, err)
	}
	return fmt.Errorf("line %d: %w", r.in.advance(offset), err)
}

// fieldPath spells a pointer as jq does, such as headers[1].key.
func fieldPath(pointer jsontext.Pointer) string {
	var path strings.Builder
	for token := range pointer.Tokens() {
		if strings.Trim(token, "0123456789") == "" {
			path.WriteString("[" + token + "]")
		} else {
			path.WriteString("." + token)
		}
	}
	return strings.TrimPrefix(path.String(), ".")
}

// lineCounter turns the decoder's offsets into lines, and limits how far the decoder reads beyond the previous record.
type lineCounter struct {
	in    io.Reader
	limit int
	// pending is the input from offset on, which is on line.
	pending bytes.Buffer
	offset  int64
	line    int
}

func (c *lineCounter) Read(p []byte) (int, error) {
	bytesLeft := c.limit - c.pending.Len()
	if bytesLeft <= 0 {
		return 0, ErrTooLong
	}
	n, err := c.in.Read(p[:min(len(p), bytesLeft)])
	c.pending.Write(p[:n])
	return n, err
}

// advance forgets the input before an offset, and returns the line of that offset.
func (c *lineCounter) advance(offset int64) int {
	passed := c.pending.Next(int(max(offset-c.offset, 0)))
	c.offset += int64(len(passed))
	c.line += bytes.Count(passed, []byte{'\n'})
	return c.line
}

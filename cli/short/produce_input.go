package short

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"

	"github.com/gregor-broker/gregor/admin/recordjson"
	"github.com/gregor-broker/gregor/cli"
	"github.com/gregor-broker/gregor/cli/internal/schemas"
	"github.com/gregor-broker/gregor/internal/text"
)

// input is where produce takes its records from.
type input interface {
	// Next returns io.EOF after the last record. Other errors name their line.
	Next() (recordjson.Record, error)
	// Line is where the latest record begins, or 0 for an argument.
	Line() int
}

// jsonExpansion is how much longer than a record its JSON may be. An escape has six bytes.
const jsonExpansion = 8

// openInput reads the arguments, or standard input if there are none. limit is the size of the largest record.
func (p *producer) openInput(arguments []string, stdin io.Reader, limit int) input {
	var in io.Reader = strings.NewReader(strings.Join(arguments, "\n"))
	if len(arguments) == 0 {
		widenPipe(p.session.In)
		in = text.NewReader(stdin)
	}
	switch encoder := p.serializer.encoders[schemas.Value]; {
	case p.readsRecords():
		return &previewedInput{source: recordjson.NewReader(in, jsonExpansion*limit)}
	case encoder != nil && p.keys.separator == "" && !p.keys.tombstone:
		return valueInput{recordjson.NewReader(in, jsonExpansion*limit), encoder.TakesArrays()}
	case len(arguments) > 0:
		return &argumentInput{arguments, p.keys.separator}
	}
	return &lineInput{lines: cli.NewLines(in, limit), separator: p.keys.separator, hasKeys: p.keys.areInInput()}
}

func originOfLatest(in input) origin {
	from := origin{line: in.Line()}
	if lines, ok := in.(*lineInput); ok {
		from.buffer = lines.latest
	}
	return from
}

// withFileHint explains the error of an argument that is a file's name in place of a value.
func withFileHint(err error, arguments []string) error {
	if err != nil && len(arguments) > 0 {
		if _, missing := os.Stat(arguments[0]); missing == nil {
			return fmt.Errorf("%w\nAn argument is the data itself; to read the file, write < %s", err, arguments[0])
		}
	}
	return err
}

func atLine(line int, err error) error {
	if line == 0 || err == nil {
		return err
	}
	return fmt.Errorf("line %d: %w", line, err)
}

// valueInput has JSON values for a schema.
type valueInput struct {
	*recordjson.Reader
	arrays bool
}

func (v valueInput) Next() (r recordjson.Record, err error) {
	r.Value.Decoded, err = v.NextValue(v.arrays)
	return r, err
}

// lineInput has a record on each line. An empty line is an empty value, unless lines have keys.
type lineInput struct {
	lines     *cli.Lines
	separator string
	hasKeys   bool
	number    int
	// latest has the bytes of the latest record.
	latest *lineBuffer
}

// lineBuffer belongs to a record until its delivery has finished. With large records, a new buffer for each line costs a sixth of the
// command's CPU time.
type lineBuffer struct{ bytes []byte }

// A buffer is never nil, because an empty line is not a tombstone.
var lineBuffers = sync.Pool{New: func() any { return &lineBuffer{[]byte{}} }}

func (l *lineInput) Line() int { return l.number }

func (l *lineInput) Next() (recordjson.Record, error) {
	l.latest, _ = lineBuffers.Get().(*lineBuffer)
	for {
		l.number++
		line, err := l.lines.NextInto(l.latest.bytes)
		if err != nil {
			return recordjson.Record{}, atLine(l.number, err)
		}
		if l.latest.bytes = line; len(line) > 0 || !l.hasKeys {
			r, err := splitKey(line, l.separator)
			return r, atLine(l.number, err)
		}
	}
}

// argumentInput has a record in each argument.
type argumentInput struct {
	rest      []string
	separator string
}

func (*argumentInput) Line() int { return 0 }

func (a *argumentInput) Next() (recordjson.Record, error) {
	if len(a.rest) == 0 {
		return recordjson.Record{}, io.EOF
	}
	argument := a.rest[0]
	a.rest = a.rest[1:]
	return splitKey([]byte(argument), a.separator)
}

func splitKey(text []byte, separator string) (r recordjson.Record, _ error) {
	if r.Value.Bytes = text; separator != "" {
		var ok bool
		if r.Key.Bytes, r.Value.Bytes, ok = bytes.Cut(text, []byte(separator)); !ok {
			return r, fmt.Errorf("no key: there is no %q in it", separator)
		}
	}
	return r, nil
}

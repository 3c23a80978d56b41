package avro

import (
	"cmp"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/gregor-broker/gregor/schema/decimal"
	"github.com/gregor-broker/gregor/schema/registry"
)

// maxJSON bounds the text that shows a payload. Every value adds to the text, so this bounds the time
// as well. A null takes no bytes, and a short payload can stand for any number of them.
const maxJSON = 16 << 20

var (
	errLarge       = errors.New("the record stands for too much text to show")
	errShort       = errors.New("the record ends in the middle of a value")
	errDeepPayload = fmt.Errorf("the record is nested more than %d levels deep", deepest)
)

// JSON shows a value that was written with the schema. Decimals are numbers, times are in ISO 8601, and
// a union is its value without the name of the branch.
func (s *Schema) JSON(payload []byte) ([]byte, error) { return s.readPayload(payload, false) }

// UnambiguousJSON is JSON, but names the branch of each union that has several branches besides null. Payload then chooses the same
// branch, even after the value was edited.
func (s *Schema) UnambiguousJSON(payload []byte) ([]byte, error) { return s.readPayload(payload, true) }

func (s *Schema) readPayload(payload []byte, namesBranches bool) ([]byte, error) {
	r := &payloadReader{in: payload, namesBranches: namesBranches}
	l := s.layout()
	if l.kind == "bytes" { // Serializers write no length where bytes are all there is, although Avro has one.
		r.in = append(binary.AppendVarint(nil, int64(len(payload))), payload...)
	}
	if r.value(l, 0); len(r.in) > 0 {
		r.fail(fmt.Errorf("%d bytes follow the value", len(r.in)))
	}
	if r.err != nil {
		return nil, r.err
	}
	return r.out, nil
}

var _ registry.Union = (*Schema)(nil)

// BranchOf implements registry.Union.
func (s *Schema) BranchOf(payload []byte) string {
	l, r := s.layout(), &payloadReader{in: payload}
	if i, ok := r.choice(l, len(l.branches)); ok {
		return l.branches[i].name
	}
	return ""
}

// payloadReader turns a payload into JSON. It keeps the first error.
type payloadReader struct {
	in, out       []byte
	err           error
	namesBranches bool
}

func (r *payloadReader) fail(err error)    { r.err = cmp.Or(r.err, err) }
func (r *payloadReader) write(text string) { r.out = append(r.out, text...) }

func (r *payloadReader) quote(text string) {
	r.out = registry.AppendText(r.out, strings.ToValidUTF8(text, "\ufffd"))
}

func (r *payloadReader) long() int64 {
	n, size := binary.Varint(r.in)
	if size <= 0 {
		r.fail(errShort)
		return 0
	}
	r.in = r.in[size:]
	return n
}

func (r *payloadReader) take(n int64) (b []byte) {
	if n < 0 || n > int64(len(r.in)) {
		r.fail(errShort)
		return nil
	}
	b, r.in = r.in[:n], r.in[n:]
	return b
}

// choice reads the index of a symbol or a branch.
func (r *payloadReader) choice(l *layout, count int) (index int64, ok bool) {
	if index = r.long(); index < 0 || index >= int64(count) {
		r.fail(fmt.Errorf("%s has no choice number %d", l.name, index))
	}
	return index, r.err == nil
}

func (r *payloadReader) value(l *layout, depth int) {
	if depth > deepest {
		r.fail(errDeepPayload)
		return
	}
	switch l.kind {
	case "record":
		r.record(l, depth)
	case "array":
		r.write("[")
		r.blocks(l, depth)
		r.write("]")
	case "map":
		r.write("{")
		r.blocks(l, depth)
		r.write("}")
	case "union":
		r.union(l, depth)
	default:
		r.scalar(l)
	}
	if len(r.out) > maxJSON {
		r.fail(errLarge)
	}
}

func (r *payloadReader) union(l *layout, depth int) {
	i, ok := r.choice(l, len(l.branches))
	if !ok {
		return
	}
	branch := l.branches[i]
	isOnlyChoice := len(l.branches) == 1 || len(l.branches) == 2 && l.branches[1-i].kind == "null"
	if !r.namesBranches || isOnlyChoice || branch.kind == "null" {
		r.value(branch, depth+1)
		return
	}
	r.write("{")
	r.quote(branch.name)
	r.write(":")
	r.value(branch, depth+1)
	r.write("}")
}

func (r *payloadReader) scalar(l *layout) {
	switch l.kind {
	case "null":
		r.write("null")
	case "boolean":
		r.write(strconv.FormatBool(string(r.take(1)) == "\x01"))
	case "int", "long":
		r.integer(l, r.long())
	case "float":
		if b := r.take(4); b != nil {
			r.float(math.Float32frombits(binary.LittleEndian.Uint32(b)))
		}
	case "double":
		if b := r.take(8); b != nil {
			r.float(math.Float64frombits(binary.LittleEndian.Uint64(b)))
		}
	case "string":
		r.quote(string(r.take(r.long())))
	case "bytes":
		r.bytes(l, r.take(r.long()))
	case "fixed":
		r.bytes(l, r.take(int64(l.size)))
	case "enum":
		if i, ok := r.choice(l, len(l.symbols)); ok {
			r.quote(l.symbols[i])
		}
	default:
		r.fail(fmt.Errorf("the type %q is not defined", l.name))
	}
}

func (r *payloadReader) integer(l *layout, n int64) {
	if t, ok := timeTypes[l.meaning]; ok {
		if text, ok := t.format(n); ok {
			r.quote(text)
			return
		}
	}
	r.out = strconv.AppendInt(r.out, n, 10)
}

func (r *payloadReader) float(f any) {
	if text, err := json.Marshal(f); err == nil {
		r.out = append(r.out, text...)
		return
	}
	// JSON has no NaN and no infinity. Java writes them in quotes.
	r.quote(strings.Replace(strings.TrimPrefix(fmt.Sprint(f), "+"), "Inf", "Infinity", 1))
}

func (r *payloadReader) bytes(l *layout, b []byte) {
	if l.isDecimal() {
		if n, ok := decimal.FromBytes(b, l.scale); ok {
			r.write(n.String())
			return
		}
	}
	if l.isUUID() && len(b) == l.size {
		r.out = fmt.Appendf(r.out, `"%x-%x-%x-%x-%x"`, b[:4], b[4:6], b[6:8], b[8:10], b[10:])
		return
	}
	r.write(`"`)
	for _, c := range b { // Avro's JSON has one character for each byte.
		if c < ' ' || c > '~' || c == '"' || c == '\\' {
			r.out = fmt.Appendf(r.out, `\u%04x`, c)
		} else {
			r.out = append(r.out, c)
		}
	}
	r.write(`"`)
}

func (r *payloadReader) record(l *layout, depth int) {
	if start := r.in; l.isVariableDecimal() {
		scale := int32(r.long())
		if n, ok := decimal.FromBytes(r.take(r.long()), int(scale)); ok {
			r.write(n.String())
			return
		}
		r.in = start
	}
	r.write("{")
	for i := 0; i < len(l.fields) && r.err == nil; i++ {
		if i > 0 {
			r.write(",")
		}
		r.quote(l.fields[i].name)
		r.write(":")
		r.value(l.fields[i].of, depth+1)
	}
	r.write("}")
}

// blocks reads the elements of an array or a map.
func (r *payloadReader) blocks(l *layout, depth int) {
	separator := ""
	for count := r.long(); count != 0 && r.err == nil; count = r.long() {
		if count < 0 { // The block's size in bytes follows.
			count = -count
			r.long()
		}
		for ; count > 0 && r.err == nil; count-- {
			r.write(separator)
			separator = ","
			if l.kind == "map" {
				r.quote(string(r.take(r.long())))
				r.write(":")
			}
			r.value(l.element, depth+1)
		}
	}
}

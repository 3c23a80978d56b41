package avro

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/gregor-broker/gregor/internal/text"
	"github.com/gregor-broker/gregor/schema/decimal"
	"github.com/gregor-broker/gregor/schema/internal/jsontree"
	"github.com/gregor-broker/gregor/schema/registry"
)

var _ registry.Encoder = (*Schema)(nil)

const (
	// maxSteps bounds the work on one payload. Defaults can double with each level, and so can the
	// attempts to find the branches of nested unions.
	maxSteps   = 2 << 20
	maxPayload = 8 << 20
)

var errCostly = errors.New("the record is too large, or too many of its unions do not name their branch")

var parsers = sync.Pool{New: func() any { return new(jsontree.Parser) }}

// Payload writes JSON in Avro's binary form. It takes what JSON shows, and Avro's own JSON with the
// names of branches. A missing field gets its default.
func (s *Schema) Payload(text []byte, _ string) ([]byte, error) {
	parser := parsers.Get().(*jsontree.Parser)
	defer parsers.Put(parser)
	v, err := parser.Parse(text, deepest)
	if err != nil {
		if err := json.Unmarshal(text, new(json.RawMessage)); err != nil { // its messages are plainer
			return nil, fmt.Errorf("this is not JSON: %w", err)
		}
		return nil, errDeepPayload
	}
	w := &payloadWriter{out: make([]byte, 0, len(text))}
	if err := w.value(s.layout(), v); err != nil {
		return nil, cmp.Or(w.limit, err)
	}
	if s.layout().kind == "bytes" { // Deserializers would take the length for data: see JSON.
		_, lengthSize := binary.Varint(w.out)
		return w.out[lengthSize:], nil
	}
	return w.out, nil
}

type payloadWriter struct {
	out          []byte
	steps, depth int
	// inDefault is set inside a default, where bytes are always in Avro's own form.
	inDefault bool
	// exact rejects other spellings, such as 12.0 for a long, while a union looks for a branch that takes the value as it is.
	exact bool
	// limit is the bound that was passed, or an ambiguity. No other branch is tried after that.
	limit error
}

// misfit is an error at a place in the JSON.
type misfit struct {
	// path leads from the place outwards.
	path []string
	err  error
}

func (m *misfit) Error() string {
	path := slices.Clone(m.path)
	slices.Reverse(path)
	return "$" + strings.Join(path, "") + ": " + m.err.Error()
}

func misfitAt(step string, err error) error {
	m, ok := errors.AsType[*misfit](err)
	if !ok {
		m = &misfit{err: err}
	}
	m.path = append(m.path, step)
	return m
}

func (l *layout) expected() error {
	return errors.New("a value of the type " + l.name + " is expected")
}

func (w *payloadWriter) long(n int) { w.out = binary.AppendVarint(w.out, int64(n)) }

func (w *payloadWriter) sized(b string) {
	w.long(len(b))
	w.out = append(w.out, b...)
}

func (w *payloadWriter) value(l *layout, v *jsontree.Value) error {
	const bytesPerStep = 64
	number, _ := v.Scalar.(json.Number)
	w.steps += 1 + len(v.Members) + (len(v.Text())+len(number)+len(l.symbols)+len(l.branches))/bytesPerStep
	w.depth++
	defer func() { w.depth-- }()
	switch {
	case w.depth > deepest:
		w.limit = errDeepPayload
	case w.steps > maxSteps || len(w.out)+l.size > maxPayload:
		w.limit = errCostly
	}
	switch {
	case w.limit != nil:
		return w.limit
	case l.kind == "union":
		return w.union(l, v)
	case l.kind == "record" && v.Object:
		return w.record(l, v)
	case l.kind == "array" && v.Array, l.kind == "map" && v.Object:
		return w.block(l, v)
	case v.Object || v.Array:
		return l.expected()
	}
	return w.scalar(l, v.Scalar)
}

func (w *payloadWriter) scalar(l *layout, scalar any) error {
	switch s := scalar.(type) {
	case json.Number:
		return w.number(l, s.String())
	case string:
		return w.text(l, s)
	}
	switch {
	case l.kind == "null" && scalar == nil:
	case l.kind == "boolean" && scalar == true:
		w.out = append(w.out, 1)
	case l.kind == "boolean" && scalar == false:
		w.out = append(w.out, 0)
	default:
		return l.expected()
	}
	return nil
}

func (l *layout) numberBits() int {
	if l.kind == "int" || l.kind == "float" {
		return 32
	}
	return 64
}

func (w *payloadWriter) number(l *layout, text string) error {
	switch {
	case l.isDecimal(), l.isVariableDecimal():
		return w.decimal(l, text)
	case l.kind == "int", l.kind == "long":
		n, err := strconv.ParseInt(text, 10, l.numberBits())
		if err != nil && !w.exact {
			n, err = strconv.ParseInt(withoutFraction(text), 10, l.numberBits())
		}
		if err != nil {
			return fmt.Errorf("a whole number of %d bits is expected", l.numberBits())
		}
		w.out = binary.AppendVarint(w.out, n)
		return nil
	}
	f, err := strconv.ParseFloat(text, l.numberBits())
	switch {
	case err == nil && l.kind == "float":
		w.out = binary.LittleEndian.AppendUint32(w.out, math.Float32bits(float32(f)))
	case err == nil && l.kind == "double":
		w.out = binary.LittleEndian.AppendUint64(w.out, math.Float64bits(f))
	default:
		return l.expected()
	}
	return nil
}

// withoutFraction turns 1200.0 into 1200. It leaves numbers from 2^53 on, which have probably been rounded to a double.
func withoutFraction(text string) string {
	n, ok := decimal.Parse(text)
	whole, err := n.Rescale(0)
	if f, _ := strconv.ParseFloat(text, 64); !ok || err != nil || math.Abs(f) >= 1<<53 {
		return text
	}
	return whole.String()
}

// quotedDecimal rejects text that may be in Avro's own JSON encoding, in which "09" are the bytes of the number 12345.
func (w *payloadWriter) quotedDecimal(l *layout, text string) error {
	if _, isNumber := decimal.Parse(text); isNumber && !strings.Contains(text, ".") {
		w.limit = fmt.Errorf("the decimal %.40q is ambiguous: %s", text, decimalAdvice)
		return w.limit
	}
	return w.decimal(l, text)
}

const decimalAdvice = "in Avro's JSON encoding it stands for bytes, and so for another amount; write decimals without quotes, or with a point"

func (w *payloadWriter) decimal(l *layout, text string) error {
	n, ok := decimal.Parse(text)
	if !ok {
		return errors.New("a decimal number is expected")
	}
	scale := l.scale
	if l.isVariableDecimal() {
		scale = n.Scale
		w.long(scale)
	}
	n, err := n.Rescale(scale)
	if err != nil {
		return err
	}
	if l.precision > 0 && n.Precision() > l.precision {
		return fmt.Errorf("the number has more than %d digits", l.precision)
	}
	b := n.Bytes()
	sign := byte(int8(b[0]) >> 7)
	return w.bytes(l, append(bytes.Repeat([]byte{sign}, max(0, l.size-len(b))), b...))
}

func (w *payloadWriter) bytes(l *layout, b []byte) error {
	switch {
	case l.kind != "fixed":
		w.long(len(b))
	case len(b) != l.size:
		return fmt.Errorf("%s has %d bytes, not %d", l.name, l.size, len(b))
	}
	w.out = append(w.out, b...)
	return nil
}

func (w *payloadWriter) text(l *layout, written string) error {
	switch l.kind {
	case "string":
		w.sized(written)
		return nil
	case "enum":
		i := slices.Index(l.symbols, written)
		if i < 0 {
			return fmt.Errorf("a symbol of %s is expected, such as %q", l.name, l.symbols[:min(len(l.symbols), 10)])
		}
		w.long(i)
		return nil
	case "bytes", "fixed":
		return w.textAsBytes(l, written)
	case "float", "double":
		if isNonFinite(written) {
			return w.number(l, written)
		}
	case "int", "long":
		if t, ok := timeTypes[l.meaning]; ok {
			count, err := t.parse(written)
			if err != nil && !w.exact {
				count, err = t.parse(text.NormalizeTime(written))
			}
			if err != nil {
				return err
			}
			return w.number(l, strconv.FormatInt(count, 10))
		}
	}
	return l.expected()
}

func (w *payloadWriter) textAsBytes(l *layout, text string) error {
	switch {
	case w.inDefault:
	case l.isDecimal(): // Taken as bytes, "12.50" would be a very different amount.
		return w.quotedDecimal(l, text)
	case l.isUUID():
		b, err := hex.DecodeString(strings.ReplaceAll(text, "-", ""))
		if err != nil {
			return errors.New("a UUID is expected")
		}
		return w.bytes(l, b)
	}
	b := make([]byte, 0, len(text))
	for _, c := range text {
		if c > math.MaxUint8 {
			return errors.New(`bytes are written as the characters \u0000 to \u00ff`)
		}
		b = append(b, byte(c))
	}
	return w.bytes(l, b)
}

func (w *payloadWriter) record(l *layout, v *jsontree.Value) error {
	if slices.EqualFunc(l.fields, v.Members, func(f fieldLayout, m jsontree.Member) bool { return f.name == m.Name }) {
		return w.fieldsInOrder(l, v)
	}
	given := make(map[string]*jsontree.Value, len(v.Members))
	for _, m := range v.Members {
		given[m.Name] = m.Value
	}
	for _, f := range l.fields {
		if err := w.field(f, given[f.name]); err != nil {
			return misfitAt("."+f.name, err)
		}
		delete(given, f.name)
	}
	for _, m := range v.Members {
		if given[m.Name] != nil && !w.inDefault {
			return misfitAt("."+m.Name, errors.New(l.name+" has no such field"))
		}
	}
	return nil
}

// fieldsInOrder spares the usual record a map of its members.
func (w *payloadWriter) fieldsInOrder(l *layout, v *jsontree.Value) error {
	for i, f := range l.fields {
		if err := w.value(f.of, v.Members[i].Value); err != nil {
			return misfitAt("."+f.name, err)
		}
	}
	return nil
}

func (w *payloadWriter) field(f fieldLayout, given *jsontree.Value) error {
	switch {
	case given != nil:
		return w.value(f.of, given)
	case f.defaultValue == nil:
		return errors.New("the field is missing and has no default")
	}
	defer func(was bool) { w.inDefault = was }(w.inDefault)
	w.inDefault = true
	return w.value(f.of, f.defaultValue)
}

// block writes the elements of an array or a map.
func (w *payloadWriter) block(l *layout, v *jsontree.Value) error {
	if count := len(v.Items) + len(v.Members); count > 0 {
		w.long(count)
	}
	for i, item := range v.Items {
		if err := w.value(l.element, item); err != nil {
			return misfitAt("["+strconv.Itoa(i)+"]", err)
		}
	}
	for _, m := range v.Members {
		w.sized(m.Name)
		if err := w.value(l.element, m.Value); err != nil {
			return misfitAt("."+m.Name, err)
		}
	}
	w.long(0)
	return nil
}

// union prefers a branch that takes the value as it is spelled, so that 12.0 is a double even if a long comes first.
func (w *payloadWriter) union(l *layout, v *jsontree.Value) error {
	if w.exact {
		return w.branch(l, v)
	}
	w.exact = true
	err := w.branch(l, v)
	w.exact = false
	if err != nil {
		return w.branch(l, v)
	}
	return nil
}

// branch writes the branch that the value names, or else the first one that it fits. If it fails, it has written nothing.
func (w *payloadWriter) branch(l *layout, v *jsontree.Value) error {
	start := len(w.out)
	var first error
	fits := func(branch int, v *jsontree.Value) bool {
		w.long(branch)
		err := w.value(l.branches[branch], v)
		if err != nil {
			w.out = w.out[:start]
		}
		if l.branches[branch].kind != "null" { // "null is expected" helps nobody
			first = cmp.Or(first, err)
		}
		return err == nil
	}
	if len(v.Members) == 1 && !w.inDefault {
		named := slices.IndexFunc(l.branches, func(b *layout) bool { return b.name == v.Members[0].Name })
		if text, quoted := v.Members[0].Value.Scalar.(string); named >= 0 && quoted && l.branches[named].isDecimal() && !strings.Contains(text, ".") {
			return fmt.Errorf("the decimal %.40q is ambiguous: %s", text, decimalAdvice)
		}
		if named >= 0 && fits(named, v.Members[0].Value) {
			return nil
		}
	}
	for branch := range l.branches {
		if fits(branch, v) {
			return nil
		}
	}
	return cmp.Or(first, l.expected())
}

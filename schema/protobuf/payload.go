package protobuf

import (
	"encoding/base64"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/gregor-broker/gregor/schema/registry"
)

const (
	// maxJSON bounds the text that shows a record.
	maxJSON = 16 << 20
	// maxFields bounds the values in a record. Each takes many times the memory of its bytes.
	maxFields = 256 << 10
	maxDepth  = 100
)

var (
	errLarge = errors.New("the record stands for too much text to show")

	_ registry.Decoder = (*schema)(nil)
)

// JSON shows a message. The payload begins with the indexes of the message in the file, from the
// outside in; none means the first one.
func (s *schema) JSON(payload []byte) ([]byte, error) {
	message, fields, err := s.message(payload)
	if err != nil {
		if first, _ := s.messageAt([]int64{0}, s.inText); first != nil && len(payload) > 0 && s.fits(first, payload) {
			err = fmt.Errorf("the record is a %s without the indexes that belong before it, as KafkaJS's client writes it", first.FullName())
		}
		return nil, err
	}
	if countFields(message, fields, 0) > maxFields {
		return nil, errLarge
	}
	value := dynamicpb.NewMessage(message)
	if err := unmarshal(fields, value, s.types); err != nil {
		return nil, fmt.Errorf("the record is not a %s: %s", message.FullName(), strings.TrimPrefix(err.Error(), "proto:\u00a0"))
	}
	w := &jsonWriter{types: s.types}
	w.message(value, 0)
	if w.Len() > maxJSON {
		return nil, errLarge
	}
	return []byte(w.String()), nil
}

// unmarshal reads what a producer wrote. The library panics at a map's entry that repeats its key with another wire type.
func unmarshal(fields []byte, into proto.Message, types *dynamicpb.Types) (err error) {
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("its fields cannot be read: %v", cause)
		}
	}()
	return proto.UnmarshalOptions{AllowPartial: true, RecursionLimit: maxDepth, Resolver: types}.Unmarshal(fields, into)
}

// shownName is a field's name in JSON, unless that also means another field, as with user_id and userId.
func shownName(f protoreflect.FieldDescriptor) string {
	fields := f.ContainingMessage().Fields()
	if named := fields.ByTextName(f.JSONName()); fields.ByJSONName(f.JSONName()) != f || named != nil && named != f {
		return f.TextName()
	}
	return f.JSONName()
}

// countFields counts the values that a payload has, without taking memory for them.
func countFields(message protoreflect.MessageDescriptor, payload []byte, depth int) int {
	count := 1
	for len(payload) > 0 && depth <= maxDepth {
		number, kind, n := protowire.ConsumeTag(payload)
		if n < 0 {
			break // Whoever decodes it will say so.
		}
		payload = payload[n:]
		if n = protowire.ConsumeFieldValue(number, kind, payload); n < 0 {
			break
		}
		value := payload[:n]
		payload = payload[n:]
		count++
		field := message.Fields().ByNumber(number)
		switch {
		case kind == protowire.StartGroupType:
			count += len(value) / 2
		case kind != protowire.BytesType || field == nil:
		case field.Message() != nil:
			inner, _ := protowire.ConsumeBytes(value)
			count += countFields(field.Message(), inner, depth+1)
		case field.IsList() && field.Kind() != protoreflect.StringKind && field.Kind() != protoreflect.BytesKind:
			const packed = 8 // Such a value takes a small part of what others take.
			count += len(value) / packed
		}
	}
	return count
}

// jsonWriter writes messages as protojson does, but takes what that refuses: times out of range, an
// Any of a type that the schema does not know. It stops when there is too much text.
type jsonWriter struct {
	strings.Builder
	types *dynamicpb.Types
}

func (w *jsonWriter) message(m protoreflect.Message, depth int) {
	if w.Len() > maxJSON || depth > maxDepth {
		w.WriteString("null")
		return
	}
	if text, ok := wellKnown(m); ok {
		w.WriteString(text)
		return
	}
	w.WriteByte('{')
	separator := ""
	member := func(name string) {
		w.WriteString(separator)
		separator = ","
		w.string(name)
		w.WriteByte(':')
	}
	if m.Descriptor().FullName() == "google.protobuf.Any" {
		if inner := w.unpack(m); inner != nil {
			member("@type")
			w.string(m.Get(m.Descriptor().Fields().ByNumber(1)).String())
			member("value")
			w.message(inner, depth+1)
			w.WriteByte('}')
			return
		}
	}
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		f := fields.Get(i)
		if !m.Has(f) && (f.HasPresence() || f.IsList() || f.IsMap()) {
			continue
		}
		member(shownName(f))
		w.field(f, m.Get(f), depth)
	}
	if m.Descriptor().ExtensionRanges().Len() > 0 {
		m.Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
			if f.IsExtension() {
				member("[" + string(f.FullName()) + "]")
				w.field(f, v, depth)
			}
			return true
		})
	}
	if unknown := m.GetUnknown(); len(unknown) > 0 {
		member("@unknown")
		w.string(base64.StdEncoding.EncodeToString(unknown))
	}
	w.WriteByte('}')
}

// unpack is the message in an Any, if the schema has its type.
func (w *jsonWriter) unpack(m protoreflect.Message) protoreflect.Message {
	fields := m.Descriptor().Fields()
	kind, err := w.types.FindMessageByURL(m.Get(fields.ByNumber(1)).String())
	if err != nil {
		return nil
	}
	inner := kind.New()
	if unmarshal(m.Get(fields.ByNumber(2)).Bytes(), inner.Interface(), w.types) != nil {
		return nil
	}
	return inner
}

func (w *jsonWriter) field(f protoreflect.FieldDescriptor, v protoreflect.Value, depth int) {
	switch {
	case f.IsMap():
		w.WriteByte('{')
		var keys []protoreflect.MapKey
		v.Map().Range(func(k protoreflect.MapKey, _ protoreflect.Value) bool {
			keys = append(keys, k)
			return true
		})
		slices.SortFunc(keys, func(a, b protoreflect.MapKey) int { return strings.Compare(a.String(), b.String()) })
		for i, k := range keys {
			if i > 0 {
				w.WriteByte(',')
			}
			w.string(k.String())
			w.WriteByte(':')
			w.value(f.MapValue(), v.Map().Get(k), depth)
		}
		w.WriteByte('}')
	case f.IsList():
		w.WriteByte('[')
		for i := range v.List().Len() {
			if w.Len() > maxJSON {
				return
			}
			if i > 0 {
				w.WriteByte(',')
			}
			w.value(f, v.List().Get(i), depth)
		}
		w.WriteByte(']')
	default:
		w.value(f, v, depth)
	}
}

func (w *jsonWriter) value(f protoreflect.FieldDescriptor, v protoreflect.Value, depth int) {
	switch f.Kind() {
	case protoreflect.MessageKind, protoreflect.GroupKind:
		w.message(v.Message(), depth+1)
	case protoreflect.EnumKind:
		if value := f.Enum().Values().ByNumber(v.Enum()); value != nil {
			w.string(string(value.Name()))
		} else {
			w.WriteString(strconv.Itoa(int(v.Enum())))
		}
	case protoreflect.StringKind:
		w.string(v.String())
	case protoreflect.BytesKind:
		w.string(base64.StdEncoding.EncodeToString(v.Bytes()))
	case protoreflect.FloatKind, protoreflect.DoubleKind:
		bits := 64
		if f.Kind() == protoreflect.FloatKind {
			bits = 32
		}
		text := strconv.FormatFloat(v.Float(), 'g', -1, bits)
		if math.IsNaN(v.Float()) || math.IsInf(v.Float(), 0) {
			text = `"` + strings.Replace(strings.TrimPrefix(text, "+"), "Inf", "Infinity", 1) + `"`
		}
		w.WriteString(text)
	case protoreflect.Int64Kind, protoreflect.Sint64Kind, protoreflect.Sfixed64Kind, protoreflect.Uint64Kind, protoreflect.Fixed64Kind:
		w.WriteString(`"` + v.String() + `"`) // As protojson does: many languages lose digits of such numbers.
	default:
		w.WriteString(v.String())
	}
}

func (w *jsonWriter) string(s string) {
	w.Write(registry.AppendText(nil, strings.ToValidUTF8(s, "\ufffd")))
}

// wellKnown writes the types that have a form of their own in JSON.
func wellKnown(m protoreflect.Message) (string, bool) {
	switch m.Descriptor().FullName() {
	case "google.protobuf.Timestamp", "google.protobuf.Duration", "google.protobuf.FieldMask",
		"google.protobuf.Struct", "google.protobuf.Value", "google.protobuf.ListValue",
		"google.protobuf.DoubleValue", "google.protobuf.FloatValue", "google.protobuf.Int64Value",
		"google.protobuf.UInt64Value", "google.protobuf.Int32Value", "google.protobuf.UInt32Value",
		"google.protobuf.BoolValue", "google.protobuf.StringValue", "google.protobuf.BytesValue":
		text, err := protojson.MarshalOptions{AllowPartial: true}.Marshal(m.Interface())
		return string(text), err == nil && len(m.GetUnknown()) == 0
	}
	return readable(m)
}

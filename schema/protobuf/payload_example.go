package protobuf

import (
	"slices"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"
)

// Example has every field of a message, but only the first of each oneof.
func (s *schema) Example(message string) []byte {
	m, err := s.messageNamed(message)
	if err != nil {
		return []byte("{}")
	}
	w := &jsonWriter{types: s.types}
	w.exampleMessage(m, nil)
	return []byte(w.String())
}

var shortExamples = map[protoreflect.FullName]string{
	decimalMessage: "0", dateMessage: `"2026-01-31"`, clockMessage: `"13:45:00"`,
	"google.protobuf.Timestamp": `"2026-01-31T13:45:00Z"`, "google.protobuf.Any": "{}", "google.protobuf.Value": "null",
}

// exampleMessage does not enter the messages again that it is inside of.
func (w *jsonWriter) exampleMessage(m protoreflect.MessageDescriptor, inside []protoreflect.FullName) {
	const maxExample = 32 << 10
	short, ok := shortExamples[m.FullName()]
	if !ok {
		short, ok = wellKnown(dynamicpb.NewMessage(m))
	}
	if ok {
		w.WriteString(short)
		return
	}
	inside = append(inside, m.FullName())
	w.WriteByte('{')
	for i, start := 0, w.Len(); i < m.Fields().Len() && w.Len() < maxExample; i++ {
		f := m.Fields().Get(i)
		if oneof := f.ContainingOneof(); oneof != nil && oneof.Fields().Get(0).Number() != f.Number() {
			continue
		}
		if w.Len() > start {
			w.WriteByte(',')
		}
		w.string(shownName(f))
		w.WriteByte(':')
		w.exampleField(f, inside)
	}
	w.WriteByte('}')
}

func (w *jsonWriter) exampleField(f protoreflect.FieldDescriptor, inside []protoreflect.FullName) {
	switch m := f.Message(); {
	case f.IsMap():
		w.WriteString("{}")
	case m == nil && f.IsList():
		w.WriteString("[]")
	case m == nil:
		w.value(f, f.Default(), 0)
	case slices.Contains(inside, m.FullName()):
		w.WriteString("null")
	case f.IsList():
		w.WriteByte('[')
		w.exampleMessage(m, inside)
		w.WriteByte(']')
	default:
		w.exampleMessage(m, inside)
	}
}

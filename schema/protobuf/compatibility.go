package protobuf

import (
	"fmt"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/gregor-broker/gregor/schema/registry"
)

// maxReasons bounds a list that somebody has to read.
const maxReasons = 50

// comparison finds why a reader's file cannot read what was written with the writer's. On the
// wire a field is its number and one of a few encodings, so names and most additions do not
// matter. The rules are those of Confluent's registry, and those of meanings.go.
type comparison struct {
	// readers and writers are the extensions that the two files declare.
	readers, writers extensions
	reasons          []string
	lenient          bool
	// enums has what [comparison.enum] answered.
	enums map[[2]protoreflect.FullName]bool
	// seen has the pairs of messages that were compared, for messages that contain themselves.
	seen map[[2]protoreflect.FullName]bool
}

// Incompatible implements [registry.Schema].
func (s *schema) Incompatible(writer registry.Schema) []string { return s.incompatible(writer, false) }

// IncompatibleLeniently implements [registry.Lenient]. It leaves out the rules of meanings.go.
func (s *schema) IncompatibleLeniently(writer registry.Schema) []string {
	return s.incompatible(writer, true)
}

func (s *schema) incompatible(writer registry.Schema, lenient bool) []string {
	w, ok := writer.(*schema)
	if !ok {
		return []string{"the writer's schema is not of Protobuf"}
	}
	reads, writes := recordsFile(s.file), recordsFile(w.file)
	c := &comparison{
		readers: extensions{}.collect(reads), writers: extensions{}.collect(writes),
		seen: map[[2]protoreflect.FullName]bool{}, enums: map[[2]protoreflect.FullName]bool{}, lenient: lenient,
	}
	if is, was := s.recordsPackage(), w.recordsPackage(); is != was {
		c.add("PACKAGE_CHANGED", "the package is %q, and was %q in the writer's schema", is, was)
	}
	c.scope(reads, writes)
	return c.reasons
}

// recordsPackage is the package of the [recordsFile], as it was written.
func (s *schema) recordsPackage() string {
	if file := recordsFile(s.file); file != s.file {
		return string(file.Package())
	}
	return s.compiled.written.pkg
}

// extensions are found by their place in a record, wherever a file declares them.
type extensions map[fieldPlace]protoreflect.FieldDescriptor

type fieldPlace struct {
	message string
	number  protoreflect.FieldNumber
}

func placeOf(f protoreflect.FieldDescriptor) fieldPlace {
	return fieldPlace{relative(f.ContainingMessage()), f.Number()}
}

func (e extensions) collect(in parent) extensions {
	for _, f := range listOf(in.Extensions()) {
		// An option of schemas is in no record.
		if f.ContainingMessage().ParentFile().Path() != "google/protobuf/descriptor.proto" {
			e[placeOf(f)] = f
		}
	}
	for _, m := range listOf(in.Messages()) {
		e.collect(m)
	}
	return e
}

func (c *comparison) add(errorType, format string, args ...any) {
	if len(c.reasons) < maxReasons {
		c.reasons = append(c.reasons, registry.Reason(errorType, fmt.Sprintf(format, args...)))
	}
}

// scope compares what two files or messages declare.
func (c *comparison) scope(reader, writer parent) {
	for i := range writer.Messages().Len() {
		w := writer.Messages().Get(i)
		if w.IsMapEntry() {
			continue
		}
		r := reader.Messages().ByName(w.Name())
		if r == nil || r.IsMapEntry() {
			c.add("MESSAGE_REMOVED", "message %s of the writer's schema is missing", relative(w))
			continue
		}
		c.message(r, w)
		c.scope(r, w)
	}
	// An enum may be declared only for the fields of other files.
	for _, w := range listOf(writer.Enums()) {
		if r := reader.Enums().ByName(w.Name()); r != nil {
			c.enum(r, w)
		}
	}
	for _, w := range listOf(writer.Extensions()) {
		if r := c.readers[placeOf(w)]; r != nil {
			c.field(r, w)
		}
	}
}

func (c *comparison) message(reader, writer protoreflect.MessageDescriptor) {
	pair := [2]protoreflect.FullName{reader.FullName(), writer.FullName()}
	if c.seen[pair] {
		return
	}
	c.seen[pair] = true
	for i := range writer.Fields().Len() {
		w := writer.Fields().Get(i)
		r := reader.Fields().ByNumber(w.Number())
		if r == nil {
			r = c.readers[placeOf(w)]
		}
		c.renumbered(reader, writer, w)
		switch {
		case r != nil:
			c.field(r, w)
		case w.Cardinality() == protoreflect.Required:
			c.add("REQUIRED_FIELD_REMOVED", "required field %s was removed", place(w))
		}
	}
	for i := range reader.Fields().Len() {
		r := reader.Fields().Get(i)
		if w := c.writers[placeOf(r)]; w != nil {
			c.field(r, w)
		}
		if r.Cardinality() == protoreflect.Required && writer.Fields().ByNumber(r.Number()) == nil {
			c.add("REQUIRED_FIELD_ADDED", "field %s is required, and the writer's schema has none of that number", place(r))
		}
	}
	c.oneofs(reader, writer)
}

// oneofs finds fields that a record can have both and a reader would see only one of, and fields
// whose loss looks like a oneof that was not set.
func (c *comparison) oneofs(reader, writer protoreflect.MessageDescriptor) {
	for i := range reader.Oneofs().Len() {
		o := reader.Oneofs().Get(i)
		var first protoreflect.FieldDescriptor
		for j := range o.Fields().Len() {
			w := writer.Fields().ByNumber(o.Fields().Get(j).Number())
			switch {
			case w == nil:
			case first == nil:
				first = w
			case oneofOf(w) == nil || oneofOf(w) != oneofOf(first):
				c.add("MULTIPLE_FIELDS_MOVED_TO_ONEOF", "fields %s and %s are both in oneof %s, and a record of the writer's schema can have the two",
					place(first), place(w), o.Name())
			}
		}
	}
	for i := range writer.Oneofs().Len() {
		o := writer.Oneofs().Get(i)
		if o.IsSynthetic() {
			continue
		}
		var gone []protoreflect.FieldDescriptor
		for j := range o.Fields().Len() {
			if w := o.Fields().Get(j); reader.Fields().ByNumber(w.Number()) == nil {
				gone = append(gone, w)
			}
		}
		if len(gone) == o.Fields().Len() && reader.Oneofs().ByName(o.Name()) == nil {
			continue // The whole oneof is gone, and nobody asks for it any more.
		}
		for _, w := range gone {
			c.add("ONEOF_FIELD_REMOVED", "field %s was removed from oneof %s", place(w), o.Name())
		}
	}
}

func oneofOf(f protoreflect.FieldDescriptor) protoreflect.OneofDescriptor {
	if o := f.ContainingOneof(); o != nil && !o.IsSynthetic() {
		return o
	}
	return nil
}

func (c *comparison) field(reader, writer protoreflect.FieldDescriptor) {
	if reader.Cardinality() == protoreflect.Required && writer.Cardinality() != protoreflect.Required {
		c.add("REQUIRED_FIELD_ADDED", "field %s is required, and was not in the writer's schema", place(reader))
	}
	if reader.IsMap() != writer.IsMap() {
		c.add("FIELD_KIND_CHANGED", "field %s is %s, and was %s in the writer's schema", place(reader), describe(reader), describe(writer))
		return
	}
	if reader.IsMap() {
		c.kind(reader, reader.MapKey(), writer.MapKey())
		c.kind(reader, reader.MapValue(), writer.MapValue())
		return
	}
	if reader.IsList() != writer.IsList() && encoding(writer) != "message" && encoding(writer) != "bytes" {
		c.add("FIELD_NUMERIC_LABEL_CHANGED", "field %s is %s, and was %s in the writer's schema; only messages, strings and bytes can change between one and many",
			place(reader), describe(reader), describe(writer))
		return
	}
	c.kind(reader, reader, writer)
}

// kind compares the types of two values of the field at.
func (c *comparison) kind(at, reader, writer protoreflect.FieldDescriptor) {
	if encoding(reader) != encoding(writer) {
		errorType := "FIELD_SCALAR_KIND_CHANGED"
		if reader.Message() != nil || writer.Message() != nil {
			errorType = "FIELD_KIND_CHANGED"
		}
		c.add(errorType, "field %s is %s, and was %s in the writer's schema", place(at), describe(reader), describe(writer))
		return
	}
	if reader.Message() == nil {
		c.scalar(at, reader, writer)
		return
	}
	if relative(reader.Message()) != relative(writer.Message()) {
		c.add("FIELD_NAMED_TYPE_CHANGED", "field %s has type %s, and had %s in the writer's schema", place(at), relative(reader.Message()), relative(writer.Message()))
		return
	}
	c.message(reader.Message(), writer.Message())
}

// encoding names how a value is written. Types of the same encoding can read each other.
func encoding(f protoreflect.FieldDescriptor) string {
	switch f.Kind() {
	case protoreflect.BoolKind, protoreflect.EnumKind, protoreflect.Int32Kind, protoreflect.Int64Kind,
		protoreflect.Uint32Kind, protoreflect.Uint64Kind:
		return "varint"
	case protoreflect.Sint32Kind, protoreflect.Sint64Kind:
		return "zigzag"
	case protoreflect.Fixed32Kind, protoreflect.Sfixed32Kind:
		return "fixed32"
	case protoreflect.Fixed64Kind, protoreflect.Sfixed64Kind:
		return "fixed64"
	case protoreflect.StringKind, protoreflect.BytesKind:
		return "bytes"
	}
	return f.Kind().String()
}

func describe(f protoreflect.FieldDescriptor) string {
	what := f.Kind().String()
	switch {
	case f.IsMap():
		return "a map"
	case f.Message() != nil:
		what = "message " + relative(f.Message())
	case f.Enum() != nil:
		what = "enum " + relative(f.Enum())
	}
	if f.IsList() {
		return "repeated " + what
	}
	return what
}

// relative is a name without its package: a type that moved with its package is the same one.
func relative(d protoreflect.Descriptor) string {
	name := string(d.FullName())
	if pkg := d.ParentFile().Package(); pkg != "" {
		return strings.TrimPrefix(name, string(pkg)+".")
	}
	return name
}

// place names a field for people.
func place(f protoreflect.FieldDescriptor) string {
	return fmt.Sprintf("%s (%d)", relative(f), f.Number())
}

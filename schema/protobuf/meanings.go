package protobuf

import (
	"fmt"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

// The changes in this file keep the encoding. A reader gets another value than was written, or none.

func (c *comparison) addMeaning(errorType, format string, args ...any) {
	if !c.lenient {
		c.add(errorType, format, args...)
	}
}

// renumbered finds a field whose name has another number now. A schema that retires one of the two
// numbers says that it means two fields.
func (c *comparison) renumbered(reader, writer protoreflect.MessageDescriptor, w protoreflect.FieldDescriptor) {
	if r := reader.Fields().ByName(w.Name()); r != nil && r.Number() != w.Number() && !retires(reader, w.Number()) && !retires(writer, r.Number()) {
		c.addMeaning("FIELD_NUMBER_CHANGED", "field %s had the number %d in the writer's schema; if it is another field, reserve the old number", place(r), w.Number())
	}
}

func retires(m protoreflect.MessageDescriptor, number protoreflect.FieldNumber) bool {
	if f := m.Fields().ByNumber(number); f != nil {
		options, _ := f.Options().(*descriptorpb.FieldOptions)
		return options.GetDeprecated()
	}
	return m.ReservedRanges().Has(number)
}

func retiresValue(e protoreflect.EnumDescriptor, number protoreflect.EnumNumber) bool {
	if v := e.Values().ByNumber(number); v != nil {
		options, _ := v.Options().(*descriptorpb.EnumValueOptions)
		return options.GetDeprecated()
	}
	return e.ReservedRanges().Has(number)
}

// enum finds values that have another number now. It says whether the reader knows all of the writer's.
func (c *comparison) enum(reader, writer protoreflect.EnumDescriptor) (knowsAll bool) {
	pair := [2]protoreflect.FullName{reader.FullName(), writer.FullName()}
	if known, ok := c.enums[pair]; ok {
		return known
	}
	knowsAll = writer.IsClosed()
	for _, w := range listOf(writer.Values()) {
		knowsAll = knowsAll && reader.Values().ByNumber(w.Number()) != nil
		if r := reader.Values().ByName(w.Name()); r != nil && r.Number() != w.Number() && !retiresValue(reader, w.Number()) && !retiresValue(writer, r.Number()) {
			c.addMeaning("ENUM_CONST_NUMBER_CHANGED", "in enum %s, %s is %d, and was %d in the writer's schema", relative(reader), r.Name(), r.Number(), w.Number())
		}
	}
	c.enums[pair] = knowsAll
	return knowsAll
}

// scalar compares two values of the field at that have one encoding.
func (c *comparison) scalar(at, reader, writer protoreflect.FieldDescriptor) {
	if e := reader.Enum(); e != nil {
		// A closed enum leaves its field unset for a number that it does not know.
		knowsAll := writer.Enum() != nil && c.enum(e, writer.Enum())
		if !knowsAll && e.IsClosed() && reader.Cardinality() == protoreflect.Required {
			c.addMeaning("ENUM_CONST_REMOVED", "field %s is required, and its enum lacks values that the writer's schema allows", place(at))
		}
	}
	if at == reader && !reader.IsList() && writer.Cardinality() == protoreflect.Optional {
		if is, was := unsetValue(reader), unsetValue(writer); is != was {
			c.addMeaning("FIELD_DEFAULT_CHANGED", "field %s has the default %.100q, and had %.100q in the writer's schema; records do not hold defaults", place(at), is, was)
		}
	}
}

// unsetValue is the value of a field that a record leaves out, in one form for all types of an encoding.
func unsetValue(f protoreflect.FieldDescriptor) string {
	switch v := f.Default().Interface().(type) {
	case []byte:
		return string(v)
	case bool:
		if v {
			return "1"
		}
		return "0"
	default:
		return fmt.Sprint(v)
	}
}

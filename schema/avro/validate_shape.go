package avro

import (
	"strings"

	"github.com/gregor-broker/gregor/schema/schemacheck"
)

// encoding is how the values of a type are written.
type encoding uint8

const (
	asFixed encoding = iota + 1 // any bytes of a known length
	asBoolean
	asInt
	asLong
	asEnum
	asBytes
	asString
	asUnion
	asRecord
	asArray
	asMap
)

var encodings = map[string]encoding{
	"null": asFixed, "float": asFixed, "double": asFixed, "fixed": asFixed, "boolean": asBoolean, "int": asInt, "long": asLong, "enum": asEnum,
	"bytes": asBytes, "string": asString, "union": asUnion, "record": asRecord, "array": asArray, "map": asMap,
}

// shape is the part of a layout that validation needs. A broker keeps the shapes of thousands of schemas.
type shape struct {
	encoding encoding
	// size is a length in bytes, or an enum's number of symbols.
	size int
	// parts are a record's fields, a union's branches, or the element of an array or a map.
	parts []*shape
	// names are those of a record's fields.
	names []string
}

type validator struct {
	root *shape
	size int
}

var _ schemacheck.Compiler = (*Schema)(nil)

// Validator builds the broker's validator for the schema.
func (s *Schema) Validator() schemacheck.Validator {
	v := &validator{}
	v.root = v.shapeOf(s.layout(), map[*layout]*shape{})
	return v
}

// Size implements schemacheck.Validator.
func (v *validator) Size() int { return v.size }

func (v *validator) shapeOf(l *layout, built map[*layout]*shape) *shape {
	const shapeBytes = 112
	v.size += shapeBytes
	if s := built[l]; s != nil {
		return s
	}
	s := &shape{encoding: encodings[l.kind], size: l.size}
	built[l] = s
	switch l.kind {
	case "float":
		s.size = 4
	case "double":
		s.size = 8
	case "enum":
		s.size = len(l.symbols)
	case "array", "map":
		s.parts = []*shape{v.shapeOf(l.element, built)}
	case "union":
		for _, branch := range l.branches {
			s.parts = append(s.parts, v.shapeOf(branch, built))
		}
	case "record":
		for _, field := range l.fields {
			s.parts = append(s.parts, v.shapeOf(field.of, built))
			s.names = append(s.names, strings.Clone(field.name))
			v.size += len(field.name)
		}
	}
	return s
}

package avro

import (
	"slices"
	"strings"

	"github.com/gregor-broker/gregor/schema/registry"
)

// Example has every field, and one element in each array and map.
func (s *Schema) Example(string) []byte { return appendExample(nil, s.layout(), nil) }

// appendExample does not enter the records again that it is inside of.
func appendExample(b []byte, l *layout, inside []*layout) []byte {
	const maxExample = 32 << 10
	switch {
	case len(b)+l.size > maxExample || slices.Contains(inside, l):
		return append(b, "null"...)
	case l.kind == "record" && !l.isVariableDecimal():
		b, inside = append(b, '{'), append(inside, l)
		for i, f := range l.fields {
			if i > 0 {
				b = append(b, ',')
			}
			b = appendExample(append(registry.AppendText(b, f.name), ':'), f.of, inside)
		}
		return append(b, '}')
	case l.kind == "array":
		if b = append(b, '['); !slices.Contains(inside, l.element) {
			b = appendExample(b, l.element, inside)
		}
		return append(b, ']')
	case l.kind == "map":
		if b = append(b, '{'); !slices.Contains(inside, l.element) {
			b = appendExample(append(b, `"key":`...), l.element, inside)
		}
		return append(b, '}')
	}
	for _, branch := range l.branches {
		if branch.kind != "null" && !slices.Contains(inside, branch) {
			return appendExample(b, branch, inside)
		}
	}
	return append(b, scalarExample(l)...)
}

func scalarExample(l *layout) string {
	t, isTime := timeTypes[l.meaning]
	switch {
	case isTime && (l.kind == "int" || l.kind == "long"):
		return `"` + t.example() + `"`
	case l.kind == "int", l.kind == "long", l.kind == "float", l.kind == "double", l.isDecimal(), l.isVariableDecimal():
		return "0"
	case l.kind == "boolean":
		return "false"
	case l.isUUID(), l.kind == "string" && l.meaning == "uuid":
		return `"00000000-0000-0000-0000-000000000000"`
	case l.kind == "string", l.kind == "bytes", l.kind == "fixed":
		return `"` + strings.Repeat("0", l.size) + `"`
	case len(l.symbols) > 0:
		return string(registry.AppendText(nil, l.symbols[0]))
	}
	return "null"
}

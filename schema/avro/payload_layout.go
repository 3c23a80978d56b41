package avro

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
)

// layout says how the values of one type lie in a payload, and what they mean.
//
// Payloads are read and written here and not by the library. It has no readable form for decimals and
// times, does not know Kafka Connect's types, and builds a whole value before its size can be judged.
type layout struct {
	// kind is a primitive type, or record, enum, fixed, array, map or union.
	kind string
	// name is what a union calls this type.
	name string
	// meaning is the logical type, or the name that Kafka Connect gave the type.
	meaning          string
	precision, scale int
	size             int
	symbols          []string
	fields           []fieldLayout
	// element is the type of an array's items or of a map's values.
	element  *layout
	branches []*layout
}

type fieldLayout struct {
	name         string
	of           *layout
	defaultValue *value
}

// layouts builds each named type once, which lets a type contain itself.
type layouts struct {
	own, refs types
	built     map[string]*layout
}

func layoutOf(schema *value, refs types) *layout {
	all := layouts{own: types{}, refs: refs, built: map[string]*layout{}}
	all.own.collect(schema, "")
	return all.build(schema, "")
}

func (all layouts) build(v *value, space string) *layout {
	switch {
	case v.array:
		l := &layout{kind: "union", name: "union"}
		for _, branch := range v.items {
			l.branches = append(l.branches, all.build(branch, space))
		}
		return l
	case !v.object:
		return all.byName(v.text(), space)
	}
	kind := v.get("type").text()
	l := &layout{kind: kind, name: kind}
	l.annotate(v)
	switch kind {
	case "record", "error", "enum", "fixed":
		return all.define(l, v, nameOf(v, space))
	case "array":
		l.element = all.build(v.get("items"), space)
	case "map":
		l.element = all.build(v.get("values"), space)
	default:
		if !slices.Contains(primitives, kind) {
			return all.build(v.get("type"), space)
		}
	}
	return l
}

func (all layouts) byName(text, space string) *layout {
	if !slices.Contains(primitives, text) {
		for _, full := range []string{parseName(text, space).full(), text} {
			if d := cmp.Or(all.own[full], all.refs[full]); d.at != nil {
				return all.build(d.at, d.space)
			}
		}
	}
	return &layout{kind: text, name: text}
}

func (all layouts) define(l *layout, v *value, n name) *layout {
	if built := all.built[n.full()]; built != nil {
		return built
	}
	l.name = n.full()
	all.built[l.name] = l
	switch l.kind {
	case "fixed":
		l.size = max(0, attributeNumber(v.get("size")))
	case "enum":
		for _, symbol := range v.get("symbols").items {
			l.symbols = append(l.symbols, symbol.text())
		}
	default:
		l.kind = "record"
		for _, f := range v.get("fields").items {
			l.fields = append(l.fields, fieldLayout{f.get("name").text(), all.build(f.get("type"), n.space), f.get("default")})
		}
	}
	return l
}

func (l *layout) annotate(v *value) {
	l.meaning = cmp.Or(v.get("logicalType").text(), v.get("connect.name").text())
	l.precision, l.scale = attributeNumber(v.get("precision")), attributeNumber(v.get("scale"))
	if l.meaning == "org.apache.kafka.connect.data.Decimal" {
		l.meaning, l.scale = "decimal", attributeNumber(v.get("connect.parameters").get("scale"))
	}
	if l.scale > l.precision {
		l.precision = 0 // Oracle's NUMBER comes with scale 127 and a precision that means nothing.
	}
}

// attributeNumber reads a number that may stand in quotes. Anything else is 0.
func attributeNumber(v *value) int {
	if v == nil {
		return 0
	}
	n, _ := strconv.ParseInt(strings.Trim(string(v.append(nil)), `"`), 10, 31)
	return int(n)
}

func (l *layout) isDecimal() bool {
	return l.meaning == "decimal" && (l.kind == "bytes" || l.kind == "fixed")
}

// isVariableDecimal recognizes Debezium's record for numbers whose scale differs from row to row.
func (l *layout) isVariableDecimal() bool {
	return l.name == "io.debezium.data.VariableScaleDecimal" && len(l.fields) == 2 && l.fields[0].of.kind == "int" && l.fields[1].of.kind == "bytes"
}

func (l *layout) isUUID() bool { return l.meaning == "uuid" && l.size == 16 }

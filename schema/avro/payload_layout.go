package avro

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/gregor-broker/gregor/schema/internal/jsontree"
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
	defaultValue *jsontree.Value
}

// layouts builds each named type once, which lets a type contain itself.
type layouts struct {
	own, refs types
	built     map[string]*layout
}

func layoutOf(schema *jsontree.Value, refs types) *layout {
	all := layouts{own: types{}, refs: refs, built: map[string]*layout{}}
	all.own.collect(schema, "")
	return all.build(schema, "")
}

func (all layouts) build(v *jsontree.Value, space string) *layout {
	switch {
	case v.Array:
		l := &layout{kind: "union", name: "union"}
		for _, branch := range v.Items {
			l.branches = append(l.branches, all.build(branch, space))
		}
		return l
	case !v.Object:
		return all.byName(v.Text(), space)
	}
	kind := v.Get("type").Text()
	l := &layout{kind: kind, name: kind}
	l.annotate(v)
	switch kind {
	case "record", "error", "enum", "fixed":
		return all.define(l, v, nameOf(v, space))
	case "array":
		l.element = all.build(v.Get("items"), space)
	case "map":
		l.element = all.build(v.Get("values"), space)
	default:
		if !slices.Contains(primitives, kind) {
			return all.build(v.Get("type"), space)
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

func (all layouts) define(l *layout, v *jsontree.Value, n name) *layout {
	if built := all.built[n.full()]; built != nil {
		return built
	}
	l.name = n.full()
	all.built[l.name] = l
	switch l.kind {
	case "fixed":
		l.size = max(0, attributeNumber(v.Get("size")))
	case "enum":
		for _, symbol := range v.Get("symbols").Items {
			l.symbols = append(l.symbols, symbol.Text())
		}
	default:
		l.kind = "record"
		for _, f := range v.Get("fields").Items {
			l.fields = append(l.fields, fieldLayout{f.Get("name").Text(), all.build(f.Get("type"), n.space), f.Get("default")})
		}
	}
	return l
}

func (l *layout) annotate(v *jsontree.Value) {
	l.meaning = cmp.Or(v.Get("logicalType").Text(), v.Get("connect.name").Text())
	l.precision, l.scale = attributeNumber(v.Get("precision")), attributeNumber(v.Get("scale"))
	if l.meaning == "org.apache.kafka.connect.data.Decimal" {
		l.meaning, l.scale = "decimal", attributeNumber(v.Get("connect.parameters").Get("scale"))
	}
	if l.scale > l.precision {
		l.precision = 0 // Oracle's NUMBER comes with scale 127 and a precision that means nothing.
	}
}

// attributeNumber reads a number that may stand in quotes. Anything else is 0.
func attributeNumber(v *jsontree.Value) int {
	if v == nil {
		return 0
	}
	n, _ := strconv.ParseInt(strings.Trim(string(appendJSON(nil, v)), `"`), 10, 31)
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

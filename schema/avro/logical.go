package avro

import (
	"cmp"
	"math"

	"github.com/gregor-broker/gregor/schema/internal/jsontree"
)

// logicalType is what a value means beyond its type. It is zero for one that readers ignore, which is
// any that is unknown or invalid.
type logicalType struct {
	name  string
	scale int
}

// annotated has the type that each logical type of the specification belongs to, if there is only one.
var annotated = map[string]string{
	"big-decimal": "bytes", "date": "int", "time-millis": "int", "time-micros": "long",
	"timestamp-millis": "long", "timestamp-micros": "long", "timestamp-nanos": "long",
	"local-timestamp-millis": "long", "local-timestamp-micros": "long", "local-timestamp-nanos": "long",
}

// logicalTypeOf reads the attributes of a primitive type or a fixed.
func logicalTypeOf(v *jsontree.Value) logicalType {
	l := layout{kind: v.Get("type").Text(), size: attributeNumber(v.Get("size"))}
	l.annotate(v)
	switch {
	case l.isDecimal():
		return decimalOf(&l, v)
	case annotated[l.meaning] == l.kind, l.isUUID(), l.meaning == "uuid" && l.kind == "string", l.meaning == "duration" && l.size == 12:
		return logicalType{name: l.meaning}
	}
	return logicalType{}
}

func decimalOf(l *layout, v *jsontree.Value) logicalType {
	// Connect's converter also reads the decimals that Avro calls invalid.
	if v.Get("connect.parameters").Get("scale") != nil {
		return logicalType{l.meaning, l.scale}
	}
	if l.precision <= 0 || l.scale < 0 || l.kind == "fixed" && float64(l.precision) > math.Log10(2)*(8*float64(l.size)-1) {
		return logicalType{}
	}
	return logicalType{l.meaning, l.scale}
}

func (l logicalType) isDecimal() bool { return l.name == "decimal" || l.name == "big-decimal" }

// meanings finds values that a reader gets without an error, but as something else. Java converts by the
// reader's logical type alone. A type may gain or lose one, as its values stay the same. Readers do not
// look at a decimal's precision.
func (c *comparison) meanings(reader, writer *dataType) {
	switch r, w := reader.logical, writer.logical; {
	case c.lenient:
	case r.name != w.name:
		if r.name != "" && w.name != "" || reader.kind != writer.kind && (r.isDecimal() || w.isDecimal()) {
			c.add("TYPE_MISMATCH", "the reader would take the writer's %s for a %s", cmp.Or(w.name, writer.kind), cmp.Or(r.name, reader.kind))
		}
	case r.scale != w.scale:
		c.add("TYPE_MISMATCH", "the reader's decimal has the scale %d and the writer's %d, so it would read other numbers", r.scale, w.scale)
	}
}

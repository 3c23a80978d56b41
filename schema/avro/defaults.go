package avro

import (
	"cmp"
	"encoding/json"
	"slices"
	"strconv"

	"github.com/gregor-broker/gregor/schema/internal/jsontree"
)

// mostSteps bounds the check of a schema's defaults, and the comparison of two schemas.
const mostSteps = 4 << 20

// defaultCheck judges defaults as Java's Avro does.
type defaultCheck struct {
	// reading asks whether a reader can use the default. The parser is content with less.
	reading bool
	// renamed has the names that aliases give to fields.
	renamed      map[*recordField]string
	steps, depth int
}

func (c *defaultCheck) field(f *recordField) bool {
	if text := f.defaultValue.Text(); text != "" && (f.of.kind == "float" || f.of.kind == "double") {
		return isNonFinite(text) || isNumber(text)
	}
	return c.fits(f.of, f.defaultValue)
}

// isNonFinite reports whether a string stands for NaN or an infinity, for which JSON has no numbers.
func isNonFinite(text string) bool {
	return slices.Contains([]string{"NaN", "Infinity", "+Infinity", "-Infinity"}, text)
}

func isNumber(text string) bool {
	_, err := strconv.ParseFloat(text, 64)
	return err == nil && json.Valid([]byte(text))
}

func (c *defaultCheck) fits(t *dataType, v *jsontree.Value) bool {
	if c.steps++; v == nil || c.steps > mostSteps || c.depth > 2*deepest {
		return false
	}
	c.depth++
	defer func() { c.depth-- }()
	switch t.kind {
	case "union":
		for _, b := range t.branches {
			// Java's reader does not look past an enum or a record.
			if fits := c.fits(b, v); fits || c.reading && (b.kind == "enum" || b.kind == "record") {
				return fits
			}
		}
		return false
	case "array":
		return v.Array && !slices.ContainsFunc(v.Items, func(item *jsontree.Value) bool { return !c.fits(t.element, item) })
	case "map":
		return v.Object && !slices.ContainsFunc(v.Members, func(m jsontree.Member) bool { return !c.fits(t.element, m.Value) })
	case "record":
		return v.Object && c.fitsRecord(t, v)
	}
	return c.fitsScalar(t, v)
}

func (c *defaultCheck) fitsRecord(t *dataType, v *jsontree.Value) bool {
	given := make(map[string]*jsontree.Value, len(v.Members))
	for _, m := range v.Members {
		given[m.Name] = m.Value
	}
	c.steps += len(v.Members) + len(t.fields)
	return !slices.ContainsFunc(t.fields, func(f *recordField) bool {
		member := given[cmp.Or(c.renamed[f], f.name)]
		if member == nil {
			return !c.field(f)
		}
		return !c.fits(f.of, member)
	})
}

func (c *defaultCheck) fitsScalar(t *dataType, v *jsontree.Value) bool {
	switch s := v.Scalar.(type) {
	case bool:
		return t.kind == "boolean"
	case string:
		_, known := t.symbols[s]
		return t.kind == "string" || t.kind == "bytes" || t.kind == "fixed" || t.kind == "enum" && (known || !c.reading)
	case json.Number:
		n, err := s.Int64()
		return t.kind == "float" || t.kind == "double" || err == nil && (t.kind == "long" || t.kind == "int" && int64(int32(n)) == n)
	}
	return t.kind == "null" && v.IsNull()
}

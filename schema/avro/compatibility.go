package avro

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/gregor-broker/gregor/schema/registry"
)

// mostReasons bounds a list that somebody has to read.
const mostReasons = 50

// promotions lists the types that a reader's type can read besides itself.
var promotions = map[string][]string{
	"long": {"int"}, "float": {"int", "long"}, "double": {"int", "long", "float"}, "string": {"bytes"}, "bytes": {"string"},
}

// comparison finds why Java's reader would fail on a record, or read it as something else.
type comparison struct {
	seen     map[[2]*dataType]bool
	path     []string
	reasons  []string
	defaults defaultCheck
	// renamed are the writer's fields that an alias gives another name.
	renamed map[*recordField]string
	steps   int
	// layouts has what sameLayout answered, and assumed the pairs that it took for the same, in their order.
	layouts map[[2]*dataType]bool
	assumed [][2]*dataType
	lenient bool
}

// Incompatible says why a reader with this schema cannot read what the writer wrote.
func (s *Schema) Incompatible(writer registry.Schema) []string { return s.incompatible(writer, false) }

// IncompatibleLeniently implements [registry.Lenient]. It ignores logical types.
func (s *Schema) IncompatibleLeniently(writer registry.Schema) []string {
	return s.incompatible(writer, true)
}

func (s *Schema) incompatible(writer registry.Schema, lenient bool) []string {
	w, ok := writer.(*Schema)
	if !ok {
		return []string{"the writer's schema is not of Avro"}
	}
	if whole := (style{normal: true, inline: true}); s.normalized == w.normalized && write(s.text, s.refs, whole) == write(w.text, w.refs, whole) {
		return nil // Readers apply no aliases to their own schema.
	}
	c := &comparison{
		seen: map[[2]*dataType]bool{}, layouts: map[[2]*dataType]bool{}, renamed: map[*recordField]string{}, defaults: defaultCheck{reading: true},
		lenient: lenient,
	}
	if c.compare(s.model.root, w.model.root); c.steps > mostSteps {
		return []string{"the schemas are too large to compare"}
	}
	c.writersDefaults(w.model.withDefault)
	return c.reasons
}

// writersDefaults finds defaults that name a renamed field. Java checks the writer's schema again
// after it has applied aliases, and reads nothing if a default does not fit any more.
func (c *comparison) writersDefaults(fields []*recordField) {
	if len(c.renamed) == 0 {
		return
	}
	check := defaultCheck{renamed: c.renamed}
	for _, f := range fields {
		if !check.field(f) {
			c.add("TYPE_MISMATCH", "the default of the writer's field %s does not fit once aliases have renamed fields", f.name)
		}
	}
}

func (c *comparison) add(errorType, format string, args ...any) {
	if len(c.reasons) == mostReasons {
		return
	}
	sentence := fmt.Sprintf(format, args...)
	if len(c.path) > 0 {
		sentence = "field " + strings.Join(c.path, ".") + ": " + sentence
	}
	c.reasons = append(c.reasons, registry.Reason(errorType, sentence))
}

func (c *comparison) compare(reader, writer *dataType) {
	switch c.steps++; {
	case c.steps > mostSteps || len(c.path) > 2*deepest:
		c.steps = mostSteps + 1
	case writer.kind == "union":
		c.union(reader, writer)
	case reader.kind == "union":
		if branch := c.branchFor(reader, writer); branch != nil {
			c.compare(branch, writer)
		} else {
			c.add("MISSING_UNION_BRANCH", "the reader's union has no branch for the writer's %s", writer)
		}
	case reader.kind != writer.kind && !slices.Contains(promotions[reader.kind], writer.kind):
		c.add("TYPE_MISMATCH", "the reader's %s is incompatible with the writer's %s", reader, writer)
	case reader.element != nil:
		c.compare(reader.element, writer.element)
	case !reader.isNamed():
		c.meanings(reader, writer)
	case !c.seen[[2]*dataType{reader, writer}]:
		c.seen[[2]*dataType{reader, writer}] = true
		c.meanings(reader, writer)
		c.named(reader, writer)
	}
}

func (c *comparison) union(reader, writer *dataType) {
	// Java reads two unions with the same layout branch by branch, whatever their namespaces.
	byPosition := slices.ContainsFunc(writer.branches, (*dataType).isNamed) && c.sameLayout(reader, writer)
	for i, branch := range writer.branches {
		if byPosition {
			c.compare(reader.branches[i], branch)
		} else {
			c.compare(reader, branch)
		}
	}
}

// sameLayout remembers its answers, since each optional record asks for all that it contains. Types may
// contain themselves: a pair that is being compared counts as the same.
func (c *comparison) sameLayout(a, b *dataType) bool {
	pair := [2]*dataType{a, b}
	if same, known := c.layouts[pair]; known {
		return same
	}
	start := len(c.assumed)
	c.layouts[pair], c.assumed = true, append(c.assumed, pair)
	c.steps += 1 + len(a.symbols)
	if c.steps <= mostSteps && a.kind == b.kind && a.name.short == b.name.short && a.size == b.size && maps.Equal(a.symbols, b.symbols) &&
		(a.element == nil || c.sameLayout(a.element, b.element)) && slices.EqualFunc(a.branches, b.branches, c.sameLayout) &&
		slices.EqualFunc(a.fields, b.fields, func(a, b *recordField) bool { return a.name == b.name && c.sameLayout(a.of, b.of) }) {
		return true
	}
	// What was taken for the same because this pair was is open again.
	for _, stale := range c.assumed[start:] {
		delete(c.layouts, stale)
	}
	c.layouts[pair], c.assumed = false, c.assumed[:start]
	return false
}

// branchFor is the branch that a reader takes for a type. It tries no other if that one fails.
func (c *comparison) branchFor(union, writer *dataType) (found *dataType) {
	full := writer.name.full()
	for _, b := range union.branches {
		c.steps += 1 + len(b.aliases)
		switch {
		case b.kind != writer.kind:
			if found == nil && slices.Contains(promotions[b.kind], writer.kind) {
				found = b
			}
		case slices.Contains(b.aliases, full):
			return b
		case b.name == writer.name:
			found = b
		case b.kind == "record" && b.name.short == writer.name.short && (found == nil || found.name != writer.name):
			found = b
		}
	}
	return found
}

func (c *comparison) named(reader, writer *dataType) {
	c.steps += len(reader.aliases) + len(writer.symbols)
	aliased := slices.Contains(reader.aliases, writer.name.full())
	if reader.name.short != writer.name.short && !aliased {
		c.add("NAME_MISMATCH", "the names differ, and the reader's %s has no alias %s", reader, writer.name.full())
	}
	if reader.size != writer.size {
		c.add("FIXED_SIZE_MISMATCH", "%s has %s bytes, and had %s in the writer's schema", reader, reader.size, writer.size)
	}
	missing := slices.DeleteFunc(slices.Sorted(maps.Keys(writer.symbols)), func(symbol string) bool {
		_, known := reader.symbols[symbol]
		return known
	})
	if len(missing) > 0 && !reader.hasFallback {
		c.add("MISSING_ENUM_SYMBOLS", "the reader's %s has no default and lacks %s", reader, strings.Join(missing, ", "))
	}
	c.fields(reader, writer, aliased || reader.name == writer.name)
}

// fields compares two records. A reader first gives the writer's fields the names that its aliases
// say. It does so only if it knows the writer's record by its full name.
func (c *comparison) fields(reader, writer *dataType, renames bool) {
	renamed := map[string]string{}
	for _, f := range reader.fields {
		c.steps += 1 + len(f.aliases)
		for _, alias := range f.aliases {
			renamed[alias] = f.name
		}
	}
	c.steps += len(writer.fields)
	written := map[string]*recordField{}
	for _, f := range writer.fields {
		to, ok := renamed[f.name]
		if !ok || !renames {
			to = f.name
		} else {
			c.renamed[f] = to
		}
		if other := written[to]; other != nil {
			c.add("NAME_MISMATCH", "an alias makes the writer's fields %s and %s both the field %s", other.name, f.name, to)
		}
		written[to] = f
	}
	for _, f := range reader.fields {
		c.path = append(c.path, f.name)
		c.field(f, written[f.name])
		// Readers in other languages match a field by its name or any alias.
		for _, name := range append([]string{f.name}, f.aliases...) {
			if other := writer.byName[name]; other != nil && other != written[f.name] {
				c.compare(f.of, other.of)
			}
		}
		c.path = c.path[:len(c.path)-1]
	}
}

func (c *comparison) field(reader, writer *recordField) {
	switch {
	case writer != nil:
		c.compare(reader.of, writer.of)
	case reader.defaultValue == nil:
		c.add("READER_FIELD_MISSING_DEFAULT_VALUE", "it has no default, and is missing in the writer's schema")
	case !c.defaults.field(reader):
		c.add("READER_FIELD_MISSING_DEFAULT_VALUE", "it is missing in the writer's schema, and a reader cannot use its default (in a union, put the default's type first)")
	}
}

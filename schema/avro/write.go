package avro

import (
	"slices"
	"strings"

	"github.com/gregor-broker/gregor/schema/internal/jsontree"
	"github.com/gregor-broker/gregor/schema/registry"
)

// types are definitions by their full names.
type types map[string]definition

// definition is where a type is defined, with the namespace around it.
type definition struct {
	at    *jsontree.Value
	space string
}

func (d definition) fullName() string { return nameOf(d.at, d.space).full() }

// collect notes the types that a schema defines.
func (t types) collect(v *jsontree.Value, space string) {
	for _, d := range appendDefinitions(nil, v, space) {
		t[d.fullName()] = d
	}
}

// appendDefinitions adds those of a schema in the order of its text.
func appendDefinitions(all []definition, v *jsontree.Value, space string) []definition {
	if v == nil {
		return all
	}
	for _, branch := range v.Items {
		all = appendDefinitions(all, branch, space)
	}
	switch v.Get("type").Text() {
	case "enum", "fixed":
		return append(all, definition{v, space})
	case "record", "error":
		all = append(all, definition{v, space})
		if fields, inside := v.Get("fields"), nameOf(v, space).space; fields != nil {
			for _, f := range fields.Items {
				all = appendDefinitions(all, f.Get("type"), inside)
			}
		}
	case "array":
		return appendDefinitions(all, v.Get("items"), space)
	case "map":
		return appendDefinitions(all, v.Get("values"), space)
	}
	return all
}

// name is that of a type.
type name struct{ space, short string }

func (n name) full() string {
	if n.space == "" {
		return n.short
	}
	return n.space + "." + n.short
}

// within is how the name is written inside a namespace.
func (n name) within(space string) string {
	if n.space == space {
		return n.short
	}
	return n.full()
}

func parseName(text, space string) name {
	if i := strings.LastIndexByte(text, '.'); i >= 0 {
		return name{text[:i], text[i+1:]}
	}
	return name{space, text}
}

// aliasName ignores a leading dot, because the text that Java writes does not keep it.
func aliasName(text, space string) name {
	if n := parseName(text, space); n.space != "" {
		return n
	}
	return name{space, strings.TrimPrefix(text, ".")}
}

func nameOf(v *jsontree.Value, space string) name {
	if own := v.Get("namespace"); own != nil {
		space = own.Text()
	}
	return parseName(v.Get("name").Text(), space)
}

// style is what a schema is written for.
type style struct {
	// normal writes full names, and attributes in one order.
	normal bool
	// inline puts the definitions of other schemas where they are first used.
	inline bool
	// bare leaves out properties and the defaults of fields, terse docs and aliases.
	bare, terse bool
	// shallow writes the types inside a definition by their names.
	shallow bool
}

type writer struct {
	style
	refs types
	// own are the types that are defined in the text, done those that were written.
	own  types
	done map[string]bool
	b    []byte
}

// write writes a schema that [buildModel] has accepted.
func write(v *jsontree.Value, refs types, s style) string {
	w := &writer{style: s, refs: refs, own: types{}, done: map[string]bool{}}
	w.own.collect(v, "")
	w.schema(v, "")
	return string(w.b)
}

// outline is the same for two definitions that agree.
func outline(d definition, all types) string {
	w := &writer{style: style{normal: true, terse: true, shallow: true}, own: all, done: map[string]bool{}}
	w.schema(d.at, d.space)
	return string(w.b)
}

func (w *writer) raw(s string) { w.b = append(w.b, s...) }

// attribute begins a member of an object that has others already.
func (w *writer) attribute(name string) {
	w.b = append(registry.AppendText(append(w.b, ','), name), ':')
}

func (w *writer) textAttribute(name, text string) {
	w.attribute(name)
	w.b = registry.AppendText(w.b, text)
}

var primitives = []string{"null", "boolean", "int", "long", "float", "double", "bytes", "string"}

func (w *writer) schema(v *jsontree.Value, space string) {
	switch {
	case v.Array:
		w.raw("[")
		for i, branch := range v.Items {
			if i > 0 {
				w.raw(",")
			}
			w.schema(branch, space)
		}
		w.raw("]")
	case v.Object:
		w.object(v, space)
	default:
		w.reference(v.Text(), space)
	}
}

// reference writes the name of a type that is defined elsewhere.
func (w *writer) reference(text, space string) {
	if slices.Contains(primitives, text) {
		w.b = registry.AppendText(w.b, text)
		return
	}
	n := parseName(text, space)
	if _, known := w.find(n.full()); !known && n.space == space {
		if _, known := w.find(n.short); known {
			n.space = "" // from outside of all namespaces
		}
	}
	if d, ok := w.refs[n.full()]; ok && w.inline && !w.done[n.full()] {
		if _, own := w.own[n.full()]; !own {
			w.named(d.at, n, space)
			return
		}
	}
	w.typeName(n, space)
}

func (w *writer) typeName(n name, space string) {
	if w.normal {
		w.b = registry.AppendText(w.b, n.full())
		return
	}
	w.b = registry.AppendText(w.b, n.within(space))
}

func (w *writer) find(full string) (definition, bool) {
	if d, ok := w.own[full]; ok {
		return d, true
	}
	d, ok := w.refs[full]
	return d, ok
}

// Attributes that have a place of their own. All others of a type are its properties.
var (
	reserved      = []string{"doc", "fields", "items", "name", "namespace", "size", "symbols", "values", "type", "aliases"}
	reservedEnum  = append(slices.Clone(reserved), "default")
	reservedField = []string{"default", "doc", "name", "order", "type", "aliases"}
)

func (w *writer) object(v *jsontree.Value, space string) {
	kind := v.Get("type")
	switch text := kind.Text(); text {
	case "record", "error", "enum", "fixed":
		w.named(v, nameOf(v, space), space)
	case "array", "map":
		w.raw(`{"type":"` + text + `"`)
		inner := map[string]string{"array": "items", "map": "values"}[text]
		w.attribute(inner)
		w.schema(v.Get(inner), space)
		w.properties(v, reserved)
		w.raw("}")
	default:
		if !slices.Contains(primitives, text) {
			w.schema(kind, space)
			return
		}
		before := len(w.b)
		w.raw(`{"type":"` + text + `"`)
		bare := len(w.b)
		if w.properties(v, reserved); len(w.b) == bare {
			w.b = w.b[:before]
			w.reference(text, space)
			return
		}
		w.raw("}")
	}
}

// named writes the definition of a type.
func (w *writer) named(v *jsontree.Value, n name, space string) {
	if w.done[n.full()] || w.shallow && len(w.done) > 0 {
		w.typeName(n, space)
		return
	}
	w.done[n.full()] = true
	kind := v.Get("type").Text()
	w.raw(`{"type":"` + kind + `"`)
	if w.normal {
		w.textAttribute("name", n.full())
	} else {
		w.textAttribute("name", n.short)
		if n.space != space {
			w.textAttribute("namespace", n.space)
		}
	}
	w.doc(v)
	others := reserved
	switch kind {
	case "enum":
		others = reservedEnum
		w.attribute("symbols")
		w.b = appendJSON(w.b, v.Get("symbols"))
		if d := v.Get("default"); d != nil && !d.IsNull() {
			w.attribute("default")
			w.b = appendJSON(w.b, d)
		}
	case "fixed":
		w.attribute("size")
		w.b = appendJSON(w.b, v.Get("size"))
	default:
		w.fields(v.Get("fields"), n.space)
	}
	w.properties(v, others)
	w.aliases(v, n.space)
	w.raw("}")
}

func (w *writer) doc(v *jsontree.Value) {
	if doc := v.Get("doc"); doc != nil && !w.terse {
		if text, ok := doc.Scalar.(string); ok {
			w.textAttribute("doc", text)
		}
	}
}

func (w *writer) fields(fields *jsontree.Value, space string) {
	w.attribute("fields")
	w.raw("[")
	for i, f := range fields.Items {
		if i > 0 {
			w.raw(",")
		}
		w.raw(`{"name":`)
		w.b = registry.AppendText(w.b, f.Get("name").Text())
		w.attribute("type")
		w.schema(f.Get("type"), space)
		w.doc(f)
		if d := f.Get("default"); d != nil && !w.bare {
			w.attribute("default")
			w.data(d)
		}
		if order := f.Get("order").Text(); order != "" && !strings.EqualFold(order, "ascending") {
			w.textAttribute("order", strings.ToLower(order))
		}
		if aliases := f.Get("aliases"); aliases != nil && len(aliases.Items) > 0 && !w.terse {
			w.attribute("aliases")
			w.b = appendJSON(w.b, aliases)
		}
		w.properties(f, reservedField)
		w.raw("}")
	}
	w.raw("]")
}

// aliases writes the other names of a type, seen from its namespace.
func (w *writer) aliases(v *jsontree.Value, space string) {
	aliases := v.Get("aliases")
	if aliases == nil || len(aliases.Items) == 0 || w.terse {
		return
	}
	w.attribute("aliases")
	w.raw("[")
	for i, a := range aliases.Items {
		if i > 0 {
			w.raw(",")
		}
		w.typeName(aliasName(a.Text(), space), space)
	}
	w.raw("]")
}

// properties writes the attributes that Avro leaves to its users.
func (w *writer) properties(v *jsontree.Value, but []string) {
	if w.bare {
		return
	}
	last := map[string]int{} // the last of several with one name wins
	for i, m := range v.Members {
		last[m.Name] = i
	}
	var all []jsontree.Member
	for i, m := range v.Members {
		if last[m.Name] == i && !slices.Contains(but, m.Name) {
			all = append(all, m)
		}
	}
	if w.normal {
		slices.SortFunc(all, func(a, b jsontree.Member) int { return strings.Compare(a.Name, b.Name) })
	}
	for _, m := range all {
		w.attribute(m.Name)
		w.data(m.Value)
	}
}

// data writes a default or the value of a property.
func (w *writer) data(v *jsontree.Value) {
	if w.normal {
		v = v.Sorted()
	}
	w.b = appendJSON(w.b, v)
}

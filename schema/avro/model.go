package avro

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/avro"

	"github.com/gregor-broker/gregor/schema/internal/jsontree"
)

// longestName bounds the full name of a type, which each use of the type repeats.
const longestName = 1024

// dataType is a type as a reader sees it. A named type has one dataType, however often it is used.
type dataType struct {
	// kind is the name of a primitive type, or record, enum, fixed, array, map or union.
	kind    string
	name    name
	aliases []string // full names
	fields  []*recordField
	byName  map[string]*recordField
	symbols map[string]int
	// hasFallback says that an enum has a default for symbols that it does not know.
	hasFallback bool
	size        string
	logical     logicalType
	element     *dataType
	branches    []*dataType
}

type recordField struct {
	name         string
	aliases      []string
	of           *dataType
	defaultValue *jsontree.Value
}

func (t *dataType) isNamed() bool { return t.name.short != "" }

func (t *dataType) String() string { return strings.TrimSpace(t.kind + " " + t.name.full()) }

// modeler builds the dataTypes of a schema. It checks the structure that [write] relies on.
type modeler struct {
	defined types
	built   map[string]*dataType
	visited map[*jsontree.Value]*dataType
	// withDefault are the fields whose defaults can be checked once all types are complete.
	withDefault []*recordField
	depth       int
	// flaw is the first thing that Java's Avro refuses only when it validates a schema.
	flaw error
}

func (m *modeler) build(v *jsontree.Value, space string) (*dataType, error) {
	if m.depth++; m.depth > 2*deepest {
		return nil, errDeep
	}
	defer func() { m.depth-- }()
	switch kind := v.Get("type").Text(); {
	case v == nil:
		return nil, errors.New(`"type", "items" or "values" is missing`)
	case v.Array:
		return m.union(v, space)
	case !v.Object:
		return m.lookUp(v, space)
	case kind == "record" || kind == "error" || kind == "enum" || kind == "fixed":
		return m.define(v, space)
	case kind == "array":
		element, err := m.build(v.Get("items"), space)
		return &dataType{kind: kind, element: element}, err
	case kind == "map":
		element, err := m.build(v.Get("values"), space)
		return &dataType{kind: kind, element: element}, err
	case kind == "":
		return nil, fmt.Errorf(`"type" is not the name of a type in %.100s`, appendJSON(nil, v))
	case slices.Contains(primitives, kind):
		return &dataType{kind: kind, logical: logicalTypeOf(v)}, nil
	}
	return m.lookUp(v.Get("type"), space)
}

func (m *modeler) union(v *jsontree.Value, space string) (*dataType, error) {
	t := &dataType{kind: "union"}
	for _, item := range v.Items {
		branch, err := m.build(item, space)
		if err != nil {
			return nil, err
		}
		t.branches = append(t.branches, branch)
	}
	return t, nil
}

func (m *modeler) lookUp(v *jsontree.Value, space string) (*dataType, error) {
	text := v.Text()
	if text == "" {
		return nil, fmt.Errorf("%.100s is no type", appendJSON(nil, v))
	}
	if slices.Contains(primitives, text) {
		return &dataType{kind: text}, nil
	}
	for _, full := range []string{parseName(text, space).full(), text} {
		if t := m.built[full]; t != nil {
			return t, nil
		}
		if d, ok := m.defined[full]; ok {
			return m.build(d.at, d.space)
		}
	}
	return nil, fmt.Errorf("Undefined schema: %.100s", text)
}

// define builds a named type. Generated schemas repeat definitions, which is fine if they agree.
func (m *modeler) define(v *jsontree.Value, space string) (*dataType, error) {
	if t := m.visited[v]; t != nil {
		return t, nil
	}
	t := &dataType{kind: v.Get("type").Text(), name: nameOf(v, space)}
	if !t.isNamed() {
		return nil, fmt.Errorf("a %s has no name", t.kind)
	}
	full := t.name.full()
	if m.built[full] == nil {
		m.built[full] = t
	}
	m.visited[v] = m.built[full]
	m.checkNames(strings.Split(full, ".")...)
	aliases, err := textsOf(v, "aliases")
	if err != nil {
		return nil, err
	}
	for _, alias := range aliases {
		t.aliases = append(t.aliases, aliasName(alias, t.name.space).full())
	}
	return m.built[full], m.fill(t, v)
}

func (m *modeler) fill(t *dataType, v *jsontree.Value) error {
	switch t.kind {
	case "fixed":
		if v.Get("size") == nil {
			return fmt.Errorf("%.100s has no size", t)
		}
		t.size = strings.Trim(string(appendJSON(nil, v.Get("size"))), `"`)
		t.logical = logicalTypeOf(v)
		if v.Get("size").Text() != "" {
			m.note(fmt.Errorf("the size of %.100s is a string", t))
		}
		return nil
	case "enum":
		if v.Get("symbols") == nil {
			return fmt.Errorf("%.100s has no symbols", t)
		}
		symbols, err := textsOf(v, "symbols")
		m.checkNames(symbols...)
		t.symbols, t.hasFallback = map[string]int{}, v.Get("default").Text() != ""
		for i, symbol := range symbols {
			t.symbols[symbol] = i
		}
		return err
	}
	t.kind, t.byName = "record", map[string]*recordField{}
	fields := v.Get("fields")
	if fields == nil || !fields.Array {
		return fmt.Errorf("%.100s has no list of fields", t)
	}
	for _, f := range fields.Items {
		if err := m.addField(t, f); err != nil {
			return err
		}
	}
	return nil
}

func (m *modeler) addField(record *dataType, v *jsontree.Value) (err error) {
	f := &recordField{name: v.Get("name").Text(), defaultValue: v.Get("default")}
	if f.name == "" || v.Get("type") == nil {
		return fmt.Errorf("field %d of %.100s needs a name and a type", len(record.fields)+1, record)
	}
	m.checkNames(f.name)
	if f.aliases, err = textsOf(v, "aliases"); err != nil {
		return err
	}
	if f.defaultValue != nil {
		m.withDefault = append(m.withDefault, f)
	}
	record.fields, record.byName[f.name] = append(record.fields, f), f
	f.of, err = m.build(v.Get("type"), record.name.space)
	return err
}

func (m *modeler) checkNames(all ...string) {
	for _, text := range all {
		if err := avro.JavaNaming(text); err != nil {
			m.note(fmt.Errorf("invalid name %.100q: %w", text, err))
		}
	}
}

func (m *modeler) note(flaw error) {
	if m.flaw == nil {
		m.flaw = flaw
	}
}

// textsOf reads an attribute that is a list of strings, if it is there.
func textsOf(v *jsontree.Value, attribute string) (all []string, err error) {
	list := v.Get(attribute)
	if list == nil || list.IsNull() {
		return nil, nil
	}
	if all = list.Texts(); !list.Array || len(all) != len(list.Items) {
		return nil, fmt.Errorf("the %s of %.100q are not a list of strings", attribute, v.Get("name").Text())
	}
	return all, nil
}

// model is the root type of a schema, and what is wrong with the schema without making it unreadable.
type model struct {
	root        *dataType
	withDefault []*recordField
	flaw        error
}

// buildModel checks a schema together with the definitions of those that it refers to.
func buildModel(tree *jsontree.Value, referred []definition) (model, error) {
	m := &modeler{defined: types{}, built: map[string]*dataType{}, visited: map[*jsontree.Value]*dataType{}}
	all := appendDefinitions(slices.Clip(referred), tree, "")
	for _, d := range all {
		full := d.fullName()
		if len(full) > longestName {
			return model{}, fmt.Errorf("the name %.100q... has more than %d bytes with its namespace", full, longestName)
		}
		m.defined[full] = d
	}
	root, err := m.build(tree, "")
	if err == nil {
		err = m.checkRepeats(all)
	}
	if err != nil {
		return model{}, err
	}
	check := defaultCheck{}
	for _, f := range m.withDefault {
		if m.flaw == nil && !check.field(f) {
			m.note(fmt.Errorf("invalid default for field %.100q: %.100s is no %.100s", f.name, appendJSON(nil, f.defaultValue), f.of))
		}
	}
	return model{root, m.withDefault, m.flaw}, nil
}

// checkRepeats refuses two different definitions of one name.
func (m *modeler) checkRepeats(all []definition) error {
	outlines := map[string]string{}
	for _, d := range all {
		full := d.fullName()
		last := m.defined[full]
		if last.at == d.at {
			continue
		}
		for _, one := range []definition{d, last} {
			if _, err := m.define(one.at, one.space); err != nil {
				return err
			}
		}
		if outlines[full] == "" {
			outlines[full] = outline(last, m.defined)
		}
		if outline(d, m.defined) != outlines[full] {
			return fmt.Errorf("the type %.100q has two different definitions", full)
		}
	}
	return nil
}

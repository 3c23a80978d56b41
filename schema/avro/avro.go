package avro

import (
	"fmt"
	"strings"
	"sync"

	"github.com/twmb/avro"

	"github.com/gregor-broker/gregor/schema/internal/jsontree"
	"github.com/gregor-broker/gregor/schema/registry"
)

// Format is the language of Avro.
type Format struct{}

var _ registry.Format = Format{}

// Schema is a schema of Avro.
type Schema struct {
	canonical, normalized string
	model                 model
	// text and refs are what it was parsed from.
	text *jsontree.Value
	refs types
	// layout says how payloads are read and written.
	layout func() *layout
}

// anyNames leaves the check of names to the model, for which a bad one is only a flaw.
var anyNames = avro.WithLaxNames(func(string) error { return nil })

// Parse checks a schema; see registry.Format.
func (Format) Parse(text string, references []registry.Reference) (registry.Schema, error) {
	s, err := parseSchema(text, references)
	if err == nil {
		return s, nil
	}
	// References may reach two versions of a type. Java reads only the first.
	if first := registry.FirstOfEachName(references); first != nil {
		return parseSchema(text, first)
	}
	return nil, err
}

func parseSchema(text string, references []registry.Reference) (registry.Schema, error) {
	if strings.TrimSpace(text) == "" {
		return nil, fmt.Errorf("the schema is empty")
	}
	tree, err := parseJSON(text)
	if err != nil {
		return nil, err
	}
	referred, err := appendReferred(nil, references, map[*registry.Source]bool{})
	if err != nil {
		return nil, err
	}
	refs := types{}
	for _, d := range referred {
		refs[d.fullName()] = d
	}
	s := &Schema{text: tree, refs: refs}
	if s.model, err = buildModel(tree, referred); err != nil {
		return nil, err
	}
	// The library checks the rest, such as doubles among fields, symbols and branches.
	if _, err := avro.Parse(write(tree, refs, style{inline: true, terse: true, bare: true}), anyNames); err != nil {
		return nil, plain(err)
	}
	s.canonical = write(tree, refs, style{})
	s.normalized = write(tree, refs, style{normal: true})
	s.layout = sync.OnceValue(func() *layout { return layoutOf(tree, refs) })
	return s, nil
}

// appendReferred adds the definitions in what a schema refers to, the deepest first.
func appendReferred(all []definition, references []registry.Reference, seen map[*registry.Source]bool) ([]definition, error) {
	for _, r := range references {
		if seen[r.Source] {
			continue
		}
		seen[r.Source] = true
		tree, err := parseJSON(r.Source.Text)
		if err != nil {
			return nil, fmt.Errorf("reference %q: %w", r.Name, err)
		}
		if all, err = appendReferred(all, r.Source.References, seen); err != nil {
			return nil, err
		}
		all = appendDefinitions(all, tree, "")
	}
	return all, nil
}

// Flaw is a wrong default or name; see registry.Tolerant.
func (s *Schema) Flaw() error { return s.model.flaw }

// TopLevelFields names the fields of a schema that is a record.
func (s *Schema) TopLevelFields() (names []string) {
	for _, f := range s.model.root.fields {
		names = append(names, f.name)
	}
	return names
}

// plain takes the library's name off its errors.
func plain(err error) error {
	if text, ok := strings.CutPrefix(err.Error(), "avro: "); ok {
		return fmt.Errorf("%s", text)
	}
	return err
}

// Canonical is the text that Java's Avro writes.
func (s *Schema) Canonical() string { return s.canonical }

// Normalized has full names and its attributes in one order.
func (s *Schema) Normalized() string { return s.normalized }

// InFormat gives the schema with the types that it refers to inside it.
func (s *Schema) InFormat(format string) (string, bool) {
	if format != "resolved" {
		return "", false
	}
	return write(s.text, s.refs, style{inline: true}), true
}

var _ interface {
	registry.Decoder
	registry.Formatter
} = (*Schema)(nil)

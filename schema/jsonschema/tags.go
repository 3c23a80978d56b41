package jsonschema

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/gregor-broker/gregor/schema/internal/jsontree"
	"github.com/gregor-broker/gregor/schema/registry"
)

const (
	tagsKeyword = "confluent:tags"
	// maxPath bounds the path of what can be tagged, because each property below repeats it.
	maxPath = 4096
)

var _ registry.Tagger = (*schema)(nil)

// taggable collects objects and their properties, with paths such as object.lines.array.object.price.
type taggable struct {
	entities []registry.Entity
	places   []*jsontree.Value
}

func (t *taggable) add(at *jsontree.Value, path string, field bool) {
	e := registry.Entity{Paths: []string{path}, Field: field, Tags: at.Get(tagsKeyword).Texts()}
	t.entities, t.places = append(t.entities, e), append(t.places, at)
}

// visit looks at a schema. The tags of a property's schema are those of the field.
func (t *taggable) visit(s *jsontree.Value, path string, isProperty bool) {
	if !s.Object || len(path) > maxPath {
		return
	}
	if isProperty {
		t.add(s, strings.TrimSuffix(path, "."), true)
	} else if properties := s.Get("properties"); s.Get("type").Text() == "object" || properties != nil && !properties.IsNull() {
		t.add(s, path+"object", false)
	}
	for _, m := range s.Members {
		switch keyword, value := m.Name, m.Value; keyword {
		case "properties":
			t.visitMembers(value, path+"object.", true)
		case "definitions", "$defs":
			t.visitMembers(value, path+"object."+keyword+".", false)
		case "items":
			t.visit(value, path+"array.", false)
		case "not":
			t.visit(value, path+"not.", false)
		case "if", "then", "else":
			t.visit(value, path+"conditional."+keyword+".", false)
		case "allOf", "anyOf", "oneOf":
			for i, a := range value.Items {
				t.visit(a, path+strings.ToLower(keyword)+"."+strconv.Itoa(i)+".", false)
			}
		}
	}
}

func (t *taggable) visitMembers(tree *jsontree.Value, path string, areProperties bool) {
	for _, m := range tree.Members {
		t.visit(m.Value, path+m.Name+".", areProperties)
	}
}

// Entities implements [registry.Tagger].
func (s *schema) Entities() []registry.Entity {
	tree, err := parseTree(s.canonical)
	if err != nil {
		return nil // escapes can make the canonical text longer than a schema may be
	}
	var t taggable
	t.visit(tree, "", false)
	return t.entities
}

// WithTags implements [registry.Tagger].
func (s *schema) WithTags(tags map[int][]string) (string, error) {
	tree, err := parseTree(s.canonical)
	if err != nil {
		return "", err
	}
	var t taggable
	t.visit(tree, "", false)
	for i, texts := range tags {
		t.places[i].SetTexts(tagsKeyword, texts)
	}
	return compact(tree), nil
}

// TopLevelFields names the properties of a schema of objects.
func (s *schema) TopLevelFields() []string { return slices.Sorted(maps.Keys(s.root.Properties)) }

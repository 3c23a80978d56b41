package jsonschema

import (
	"maps"
	"slices"
	"strconv"
	"strings"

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
	places   []*object
}

func (t *taggable) add(at *object, path string, field bool) {
	e := registry.Entity{Paths: []string{path}, Field: field}
	tags, _ := at.values[tagsKeyword].([]any)
	for _, tag := range tags {
		if text, ok := tag.(string); ok {
			e.Tags = append(e.Tags, text)
		}
	}
	t.entities, t.places = append(t.entities, e), append(t.places, at)
}

// visit looks at a schema. The tags of a property's schema are those of the field.
func (t *taggable) visit(tree any, path string, isProperty bool) {
	s, ok := tree.(*object)
	if !ok || len(path) > maxPath {
		return
	}
	if isProperty {
		t.add(s, strings.TrimSuffix(path, "."), true)
	} else if s.values["type"] == "object" || s.values["properties"] != nil {
		t.add(s, path+"object", false)
	}
	for _, keyword := range s.names {
		switch value := s.values[keyword]; keyword {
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
			alternatives, _ := value.([]any)
			for i, a := range alternatives {
				t.visit(a, path+strings.ToLower(keyword)+"."+strconv.Itoa(i)+".", false)
			}
		}
	}
}

func (t *taggable) visitMembers(tree any, path string, areProperties bool) {
	if members, ok := tree.(*object); ok {
		for _, name := range members.names {
			t.visit(members.values[name], path+name+".", areProperties)
		}
	}
}

// Entities implements [registry.Tagger].
func (s *schema) Entities() []registry.Entity {
	tree, _ := parseTree(s.canonical) // It was parsed before.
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
		at := t.places[i]
		var list []any
		for _, text := range texts {
			list = append(list, text)
		}
		if at.values[tagsKeyword] = list; len(list) == 0 {
			at.names = slices.DeleteFunc(at.names, func(name string) bool { return name == tagsKeyword })
		} else if !slices.Contains(at.names, tagsKeyword) {
			at.names = append(at.names, tagsKeyword)
		}
	}
	var b strings.Builder
	write(&b, tree, false)
	return b.String(), nil
}

// TopLevelFields names the properties of a schema of objects.
func (s *schema) TopLevelFields() []string { return slices.Sorted(maps.Keys(s.root.Properties)) }

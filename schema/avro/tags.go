package avro

import (
	"github.com/gregor-broker/gregor/schema/internal/jsontree"
	"github.com/gregor-broker/gregor/schema/registry"
)

const tagsProperty = "confluent:tags"

var _ registry.Tagger = (*Schema)(nil)

// taggable lists the named types and the fields of a schema, and where each stands.
func taggable(tree *jsontree.Value) (entities []registry.Entity, places []*jsontree.Value) {
	add := func(at *jsontree.Value, path string, field bool) {
		tags, _ := textsOf(at, tagsProperty) // Anything but a list of strings is no tags.
		entities, places = append(entities, registry.Entity{Paths: []string{path}, Field: field, Tags: tags}), append(places, at)
	}
	for _, d := range appendDefinitions(nil, tree, "") {
		full := d.fullName()
		add(d.at, full, false)
		if fields := d.at.Get("fields"); fields != nil {
			for _, f := range fields.Items {
				add(f, full+"."+f.Get("name").Text(), true)
			}
		}
	}
	return entities, places
}

// Entities names types in full, and fields after their records.
func (s *Schema) Entities() []registry.Entity {
	entities, _ := taggable(s.text)
	return entities
}

// WithTags implements [registry.Tagger].
func (s *Schema) WithTags(tags map[int][]string) (string, error) {
	tree, err := parseJSON(string(appendJSON(nil, s.text))) // The schema's own tree never changes.
	if err != nil {
		return "", err
	}
	_, places := taggable(tree)
	for i, texts := range tags {
		places[i].SetTexts(tagsProperty, texts)
	}
	return string(appendJSON(nil, tree)), nil
}

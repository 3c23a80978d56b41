package avro

import (
	"slices"

	"github.com/gregor-broker/gregor/schema/registry"
)

const tagsProperty = "confluent:tags"

var _ registry.Tagger = (*Schema)(nil)

// taggable lists the named types and the fields of a schema, and where each stands.
func taggable(tree *value) (entities []registry.Entity, places []*value) {
	add := func(at *value, path string, field bool) {
		tags, _ := textsOf(at, tagsProperty) // Anything but a list of strings is no tags.
		entities, places = append(entities, registry.Entity{Paths: []string{path}, Field: field, Tags: tags}), append(places, at)
	}
	for _, d := range appendDefinitions(nil, tree, "") {
		full := d.fullName()
		add(d.at, full, false)
		if fields := d.at.get("fields"); fields != nil {
			for _, f := range fields.items {
				add(f, full+"."+f.get("name").text(), true)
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
	tree, err := parseJSON(string(s.text.append(nil))) // The schema's own tree never changes.
	if err != nil {
		return "", err
	}
	_, places := taggable(tree)
	for i, texts := range tags {
		list := &value{array: true}
		for _, text := range texts {
			list.items = append(list.items, &value{scalar: text})
		}
		switch at := places[i]; {
		case len(texts) == 0:
			at.members = slices.DeleteFunc(at.members, func(m member) bool { return m.name == tagsProperty })
		case at.get(tagsProperty) != nil:
			*at.get(tagsProperty) = *list
		default:
			at.members = append(at.members, member{tagsProperty, list})
		}
	}
	return string(tree.append(nil)), nil
}

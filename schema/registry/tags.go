package registry

import (
	"fmt"
	"slices"
)

// Tagger is a Schema whose records and fields users can tag. Rules choose fields by these tags.
type Tagger interface {
	Schema
	// Entities lists all parts that can have tags, with the tags that they have.
	Entities() []Entity
	// WithTags gives the text of the schema with other tags. The keys are indexes into Entities.
	WithTags(tags map[int][]string) (string, error)
}

// Entity is a record or a field of a schema.
type Entity struct {
	// Paths are the names that clients may call it by, the usual one first.
	Paths []string
	Field bool
	Tags  []string
}

// TagChange adds tags to an entity, or removes them.
type TagChange struct {
	Path   string
	Field  bool
	Tags   []string
	Remove bool
	// inherited tags come from the version before, and their entity may be gone.
	inherited bool
}

// Retag gives the text of a schema with changed tags.
func Retag(s Schema, changes []TagChange) (string, error) {
	tagger, ok := s.(Tagger)
	if !ok {
		return "", fmt.Errorf("schemas of this type have no tags")
	}
	type address struct {
		path  string
		field bool
	}
	entities, at := tagger.Entities(), map[address][]int{}
	for i, e := range entities {
		for _, path := range e.Paths {
			for _, a := range []address{{path, e.Field}, {"." + path, e.Field}} {
				at[a] = append(at[a], i)
			}
		}
	}
	changed := map[int][]string{}
	for _, c := range changes {
		places := at[address{c.Path, c.Field}]
		if len(places) == 0 && !c.inherited {
			return "", fmt.Errorf("the schema has no %q", shorten(c.Path))
		}
		for _, i := range places {
			if len(entities[i].Tags)+len(c.Tags) > mostTags {
				return "", fmt.Errorf("%q has more than %d tags", shorten(c.Path), mostTags)
			}
			entities[i].Tags = c.apply(entities[i].Tags)
			changed[i] = entities[i].Tags
		}
	}
	return tagger.WithTags(changed)
}

// mostTags bounds the tags of one entity with those of a change.
const mostTags = 1000

func (c TagChange) apply(tags []string) []string {
	if c.Remove {
		return slices.DeleteFunc(tags, func(tag string) bool { return slices.Contains(c.Tags, tag) })
	}
	for _, tag := range c.Tags {
		if !slices.Contains(tags, tag) {
			tags = append(tags, tag)
		}
	}
	return tags
}

// inheritedTags are the changes that give another schema the tags of this one.
func inheritedTags(s Schema) (changes []TagChange) {
	if tagger, ok := s.(Tagger); ok {
		for _, e := range tagger.Entities() {
			if len(e.Tags) > 0 {
				changes = append(changes, TagChange{Path: e.Paths[0], Field: e.Field, Tags: e.Tags, inherited: true})
			}
		}
	}
	return changes
}

// repeatsButForTags says whether the draft differs from a version that is not deleted in its tags at most.
func (v *Verdict) repeatsButForTags() bool {
	live := v.of.history.live()
	if slices.ContainsFunc(live, v.repeats) || slices.ContainsFunc(live, v.isEquivalent) {
		return true
	}
	own := v.withoutTags(v.schema)
	return own != "" && slices.ContainsFunc(live, func(old *Version) bool {
		if old.Type != v.content.Type || !slices.Equal(normalRefs(old.References), normalRefs(v.content.References)) {
			return false
		}
		parsed, err := v.parse(old)
		return err == nil && v.withoutTags(parsed) == own
	})
}

// withoutTags returns the normalized text of a schema with the draft's references, or "" if it cannot have tags.
func (v *Verdict) withoutTags(s Schema) string {
	tagger, ok := s.(Tagger)
	if !ok {
		return ""
	}
	none := map[int][]string{}
	for i, e := range tagger.Entities() {
		if i == 0 || len(e.Tags) > 0 { // Any change adds the import that tags need in Protobuf, so every schema gets a change.
			none[i] = nil
		}
	}
	text, err := tagger.WithTags(none)
	if err == nil {
		s, err = v.parser.Parse(v.content.Type, text, v.of.refs)
	}
	if err != nil {
		return ""
	}
	return s.Normalized()
}

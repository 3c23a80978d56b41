package jsonschema

import (
	"maps"
	"slices"

	js "github.com/santhosh-tekuri/jsonschema/v6"
)

// laterFormats are known to the compiler, but to none of the drafts in which a format is checked.
var laterFormats = []string{"uuid", "duration", "period", "semver"}

// checkedFormat is the format that validators hold strings to, or "". From draft 2019-09 on it is an
// annotation, and the compiler leaves it out.
func checkedFormat(s *js.Schema) string {
	if s.Format == nil || slices.Contains(laterFormats, s.Format.Name) {
		return ""
	}
	return s.Format.Name
}

// retiredDependencies says whether a schema has "dependencies" in a draft that no longer knows them.
// Java's validator ignores them there, and others still check them.
func retiredDependencies(s *js.Schema) bool { return len(s.Dependencies) > 0 && s.DraftVersion >= 2019 }

// keptDependencies are the writer's "dependencies" if every validator that checks the reader's keyword checks them too.
func keptDependencies(writer, reader *js.Schema, keyword string) map[string]any {
	if retiredDependencies(writer) && (keyword != "dependencies" || !retiredDependencies(reader)) {
		return nil
	}
	return writer.Dependencies
}

// dropBesideRefs takes out what stands beside a $ref up to draft 7. Validators ignore all of it, and the
// compiler only the keywords of draft 4. It returns all schemas that still count.
func dropBesideRefs(root *js.Schema) (all []*js.Schema) {
	seen := map[*js.Schema]bool{nil: true, allowed: true, forbidden: true} // These two belong to all schemas.
	for open := []*js.Schema{root}; len(open) > 0; {
		s := open[len(open)-1]
		if open = open[:len(open)-1]; seen[s] {
			continue
		}
		if seen[s] = true; s.Ref != nil && s.DraftVersion < 2019 {
			s.Const, s.Contains, s.PropertyNames, s.If, s.Then, s.Else = nil, nil, nil, nil, nil, nil
		}
		all = append(all, s)
		first, others := items(s)
		open = append(append(append(open, inPlace(s)...), first...), s.Not, others, s.Contains, s.UnevaluatedItems)
		open = append(open, s.PropertyNames, asSchema(s.AdditionalProperties), s.UnevaluatedProperties)
		open = slices.AppendSeq(slices.AppendSeq(open, maps.Values(s.Properties)), maps.Values(s.PatternProperties))
	}
	return all
}

// inPlace lists the schemas that a value of s may meet as well. Some are nil.
func inPlace(s *js.Schema) []*js.Schema {
	all := slices.Concat([]*js.Schema{s.Ref, s.RecursiveRef, target(s.DynamicRef), s.If, s.Then, s.Else}, s.AllOf, s.AnyOf, s.OneOf)
	for _, dependency := range s.Dependencies {
		all = append(all, asSchema(dependency))
	}
	return slices.AppendSeq(all, maps.Values(s.DependentSchemas))
}

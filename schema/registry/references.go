package registry

import (
	"fmt"
	"maps"
	"slices"
)

// ByName lists all that a schema reaches through its references, directly or through others. If
// two have the same name, the nearer one counts. More than limit schemas are an error.
func ByName(references []Reference, limit int) (map[string]*Source, error) {
	named := map[string]*Source{}
	seen := map[*Source]bool{}
	for len(references) > 0 {
		var next []Reference
		for _, ref := range references {
			if ref.Source == nil {
				continue
			}
			if named[ref.Name] == nil {
				named[ref.Name] = ref.Source
			}
			if seen[ref.Source] {
				continue
			}
			if seen[ref.Source] = true; len(seen) > limit {
				return nil, fmt.Errorf("the schema refers to more than %d others", limit)
			}
			next = append(next, ref.Source.References...)
		}
		references = next
	}
	return named, nil
}

// FirstOfEachName lists all that a schema reaches as Java's clients do: depth first, and without
// what has a name that they have met. It is nil unless a name stands for two schemas.
func FirstOfEachName(references []Reference) (all []Reference) {
	first, twice := map[string]*Source{}, false
	var visit func([]Reference)
	visit = func(references []Reference) {
		for _, ref := range references {
			if met := first[ref.Name]; met != nil || ref.Source == nil {
				twice = twice || met != ref.Source
				continue
			}
			first[ref.Name] = ref.Source
			visit(ref.Source.References)
			all = append(all, Reference{ref.Name, &Source{Text: ref.Source.Text}})
		}
	}
	if visit(references); !twice {
		return nil
	}
	return all
}

// nearestOfEachName is [ByName] in the form of [FirstOfEachName]. It is what the schema's author asked for.
func nearestOfEachName(references []Reference) (all []Reference) {
	if FirstOfEachName(references) == nil {
		return nil
	}
	named, _ := ByName(references, mostSources) // Too many make no list, and were refused before.
	for _, name := range slices.Sorted(maps.Keys(named)) {
		all = append(all, Reference{name, &Source{Text: named[name].Text}})
	}
	return all
}

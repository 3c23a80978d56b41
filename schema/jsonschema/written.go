package jsonschema

import (
	"cmp"
	"encoding/json"
	"math/big"
	"slices"
	"unicode/utf8"

	js "github.com/santhosh-tekuri/jsonschema/v6"
)

// written is what a writer can have put at one place: all values that meet each schema of a list,
// are of some kinds, and meet none of some other schemas. It never changes.
type written struct {
	all   []*js.Schema
	kinds kinds
	// not has the schemas that the writer's own oneOf rules out.
	not []ruledOut
	// split has the schemas whose alternatives were looked at one by one already.
	split []*js.Schema
	// alternative is the index of the one that is looked at. It only says where a search begins.
	alternative int
	// lists is how many schemas in all list their values, and fewest the length of the shortest list, or 0.
	lists, fewest int
}

// ruledOut is all schemas of a list but the one at an index.
type ruledOut struct {
	among []*js.Schema
	but   int
}

// So many listed values, and so many look-ups of one in another list, cost as much as a schema.
const (
	valuesPerStep  = 64
	lookUpsPerStep = 2
)

// size is what it costs to look at it.
func (w written) size() int {
	return 1 + len(w.all) + (len(w.not)+len(w.split))/8 + w.valueSteps()
}

// valueSteps is what values costs, which looks each value of the shortest list up in the others.
func (w written) valueSteps() int {
	return w.fewest/valuesPerStep + (w.lists-1)*w.fewest/lookUpsPerStep
}

// and adds schemas that the values meet, too, with those that these refer to.
func (w written) and(more ...*js.Schema) written {
	w.all = slices.Clip(w.all)
	for len(more) > 0 {
		s := more[0]
		more = more[1:]
		if s == nil || s.Bool != nil && *s.Bool || slices.Contains(w.all, s) {
			continue
		}
		w.all = append(w.all, s)
		w.kinds &= kindsOf(s, 0)
		if n := len(listed(s)); n > 0 {
			w.lists, w.fewest = w.lists+1, min(n, cmp.Or(w.fewest, n))
		}
		more = append(append(slices.Clip(more), s.AllOf...), s.Ref, s.RecursiveRef, target(s.DynamicRef))
	}
	return w
}

// target is what a $dynamicRef means. Schemas in which it can mean several are not compared.
func target(r *js.DynamicRef) *js.Schema {
	if r == nil {
		return nil
	}
	return r.Ref
}

// values lists all that the writer can have written, if that can be told.
func (w written) values() ([]any, bool) {
	var lists []*facts
	for _, s := range w.all {
		if f := factsOf(s); f.values != nil {
			lists = append(lists, f)
		}
	}
	if lists == nil && w.kinds&^(null|boolean) == 0 {
		all := []any{}
		if w.kinds&null != 0 {
			all = append(all, nil)
		}
		if w.kinds&boolean != 0 {
			all = append(all, true, false)
		}
		return all, true
	}
	if lists == nil {
		return nil, false
	}
	shortest, all := slices.MinFunc(lists, func(a, b *facts) int { return len(a.values) - len(b.values) }), []any{}
	for i, v := range shortest.values {
		if shortest.valueKinds[i]&w.kinds != 0 && !slices.ContainsFunc(lists, func(f *facts) bool { return f != shortest && !f.has[shortest.keys[i]] }) {
			all = append(all, v)
		}
	}
	return all, true
}

// exactly is a schema that allows one value and says all about it that a schema can say.
func exactly(value any) *js.Schema {
	s := &js.Schema{Const: &value}
	size := 0
	switch value := value.(type) {
	case json.Number:
		s.Minimum = number(value)
		s.Maximum = s.Minimum
	case string:
		size = utf8.RuneCountInString(value)
		s.MinLength, s.MaxLength = &size, &size
	case []any:
		size = len(value)
		s.MinItems, s.MaxItems = &size, &size
		for _, item := range value {
			s.PrefixItems = append(s.PrefixItems, exactly(item))
		}
	case map[string]any:
		size = len(value)
		s.MinProperties, s.MaxProperties = &size, &size
		s.Properties = map[string]*js.Schema{}
		s.AdditionalProperties = false
		for name, member := range value {
			s.Required = append(s.Required, name)
			s.Properties[name] = exactly(member)
		}
	}
	learnFacts([]*js.Schema{s})
	return s
}

// requires reports whether each object has a property.
func (w written) requires(name string) bool {
	return slices.ContainsFunc(w.all, func(s *js.Schema) bool { return slices.Contains(s.Required, name) })
}

// property is what an object can have as the value of a property. No kinds are left if it cannot
// have the property.
func (w written) property(name string) written {
	value := written{kinds: anything}
	for _, s := range w.all {
		declared, known := s.Properties[name]
		if known {
			value = value.and(declared)
		}
		for p, matched := range s.PatternProperties {
			if p.(*pattern).re == nil {
				known = true // Perhaps it does. Then additionalProperties may not count.
			} else if p.MatchString(name) {
				known = true
				value = value.and(matched)
			}
		}
		if !known {
			value = value.and(rest(s))
		}
	}
	return value
}

// other is what an object can have as the value of a property that no schema names.
func (w written) other() written {
	value := written{kinds: anything}
	for _, s := range w.all {
		value = value.and(rest(s))
	}
	return value
}

// item is what an array can have at an index.
func (w written) item(i int) written {
	value := written{kinds: anything}
	for _, s := range w.all {
		if first, rest := items(s); i < len(first) {
			value = value.and(first[i])
		} else {
			value = value.and(rest)
		}
		if s.MaxItems != nil && i >= *s.MaxItems {
			value.kinds = 0
		}
	}
	return value
}

// tuple is how many items have schemas of their own.
func (w written) tuple() int {
	most := 0
	for _, s := range w.all {
		first, _ := items(s)
		most = max(most, len(first))
	}
	return most
}

// allowed and forbidden are the schemas true and false.
var allowed, forbidden = always(true), always(false)

func always(allows bool) *js.Schema {
	s := &js.Schema{Bool: &allows}
	learnFacts([]*js.Schema{s})
	return s
}

// asSchema gives a keyword whose value may be a boolean as a schema. It is allowed if not there.
func asSchema(value any) *js.Schema {
	switch value := value.(type) {
	case bool:
		if !value {
			return forbidden
		}
	case *js.Schema:
		if value != nil {
			return value
		}
	}
	return allowed
}

// rest is the schema of the properties that an object's schema does not name. Where no other
// schema evaluates properties beside it, unevaluatedProperties says the same.
func rest(s *js.Schema) *js.Schema {
	if s.AdditionalProperties == nil && s.UnevaluatedProperties != nil && !applies(s) {
		return s.UnevaluatedProperties
	}
	return asSchema(s.AdditionalProperties)
}

// items is the schemas of the first items of an array, and that of the others.
func items(s *js.Schema) ([]*js.Schema, *js.Schema) {
	others := allowed
	switch of := s.Items.(type) { // Up to draft 2019-09.
	case *js.Schema:
		return nil, of
	case []*js.Schema:
		others = asSchema(s.AdditionalItems)
		if s.AdditionalItems == nil && s.UnevaluatedItems != nil && !applies(s) {
			others = s.UnevaluatedItems
		}
		return of, others
	}
	switch {
	case s.Items2020 != nil:
		others = s.Items2020
	case s.UnevaluatedItems != nil && !applies(s):
		others = s.UnevaluatedItems
	}
	return s.PrefixItems, others
}

// applies reports whether a schema applies others to the same value.
func applies(s *js.Schema) bool {
	return s.Ref != nil || s.DynamicRef != nil || s.RecursiveRef != nil || len(s.AllOf)+len(s.AnyOf)+len(s.OneOf) > 0 ||
		s.If != nil || s.Not != nil || len(s.DependentSchemas)+len(s.Dependencies) > 0 || s.Contains != nil
}

func number(n json.Number) *big.Rat {
	r, ok := new(big.Rat).SetString(n.String())
	if !ok {
		return new(big.Rat) // No JSON number is refused.
	}
	return r
}

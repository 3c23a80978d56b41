package jsonschema

import (
	"maps"
	"math/big"
	"slices"

	js "github.com/santhosh-tekuri/jsonschema/v6"
)

// same reports whether two schemas say the same in the same words, annotations aside. Schemas may
// contain themselves: a pair that is being compared counts as the same.
func (c *comparison) same(a, b *js.Schema) bool {
	if a == b {
		return true
	}
	if a == nil || b == nil {
		return false
	}
	pair := [2]*js.Schema{a, b}
	if known, ok := c.equal[pair]; ok {
		return known
	}
	c.spend(1)
	c.equal[pair] = true
	start := len(c.equalTrail)
	c.equalTrail = append(c.equalTrail, pair)
	if c.sameKeywords(a, b) {
		return true
	}
	// What was taken for the same because these were is open again.
	for _, stale := range c.equalTrail[start:] {
		delete(c.equal, stale)
	}
	c.equalTrail = c.equalTrail[:start]
	c.equal[pair] = false
	return false
}

func (c *comparison) sameKeywords(a, b *js.Schema) bool {
	sameList := func(a, b []*js.Schema) bool { return slices.EqualFunc(a, b, c.same) }
	sameMap := func(a, b map[string]*js.Schema) bool { return maps.EqualFunc(a, b, c.same) }
	firstA, restA := items(a)
	firstB, restB := items(b)
	if evaluates(a) != evaluates(b) || checkedFormat(a) != checkedFormat(b) || retiredDependencies(a) != retiredDependencies(b) {
		return false
	}
	return equalTo(a.Bool, b.Bool) && kindsOfTypes(a.Types) == kindsOfTypes(b.Types) && sameValues(a, b) &&
		equalTo(a.MinProperties, b.MinProperties) && equalTo(a.MaxProperties, b.MaxProperties) && sameSet(a.Required, b.Required) &&
		equalTo(a.MinItems, b.MinItems) && equalTo(a.MaxItems, b.MaxItems) && a.UniqueItems == b.UniqueItems &&
		equalTo(a.MinContains, b.MinContains) && equalTo(a.MaxContains, b.MaxContains) &&
		equalTo(a.MinLength, b.MinLength) && equalTo(a.MaxLength, b.MaxLength) && samePattern(a.Pattern, b.Pattern) &&
		sameNumber(a.Minimum, b.Minimum) && sameNumber(a.Maximum, b.Maximum) && sameNumber(a.MultipleOf, b.MultipleOf) &&
		sameNumber(a.ExclusiveMinimum, b.ExclusiveMinimum) && sameNumber(a.ExclusiveMaximum, b.ExclusiveMaximum) &&
		maps.EqualFunc(a.DependentRequired, b.DependentRequired, sameSet) &&
		c.same(a.Ref, b.Ref) && c.same(a.RecursiveRef, b.RecursiveRef) && c.same(target(a.DynamicRef), target(b.DynamicRef)) &&
		c.same(a.Not, b.Not) && c.same(a.If, b.If) && c.same(a.Then, b.Then) && c.same(a.Else, b.Else) &&
		sameList(a.AllOf, b.AllOf) && sameList(a.AnyOf, b.AnyOf) && sameList(a.OneOf, b.OneOf) &&
		sameMap(a.Properties, b.Properties) && sameMap(c.byText(a), c.byText(b)) &&
		c.same(asSchema(a.AdditionalProperties), asSchema(b.AdditionalProperties)) &&
		c.same(a.UnevaluatedProperties, b.UnevaluatedProperties) && c.same(a.PropertyNames, b.PropertyNames) &&
		sameMap(a.DependentSchemas, b.DependentSchemas) && maps.EqualFunc(a.Dependencies, b.Dependencies, c.sameDependency) &&
		sameList(firstA, firstB) && c.same(restA, restB) && c.same(a.UnevaluatedItems, b.UnevaluatedItems) && c.same(a.Contains, b.Contains)
}

// evaluates says which members have a schema that counts for the keywords unevaluated..., even if it
// is the schema true. These keywords may stand in any schema around it.
func evaluates(s *js.Schema) (all struct{ properties, items, contained bool }) {
	all.contained = s.Contains != nil && s.DraftVersion >= 2020
	all.properties = s.AdditionalProperties != nil
	_, oneForAll := s.Items.(*js.Schema)
	all.items = oneForAll || s.AdditionalItems != nil || s.Items2020 != nil
	return all
}

func (c *comparison) sameDependency(a, b any) bool {
	namesA, _ := a.([]string)
	namesB, _ := b.([]string)
	schemaA, _ := a.(*js.Schema)
	schemaB, _ := b.(*js.Schema)
	return sameSet(namesA, namesB) && c.same(schemaA, schemaB)
}

func equalTo[T comparable](a, b *T) bool {
	return a == b || a != nil && b != nil && *a == *b
}

func sameSet(a, b []string) bool {
	return len(a) == len(b) && (slices.Equal(a, b) || slices.Equal(slices.Sorted(slices.Values(a)), slices.Sorted(slices.Values(b))))
}

func sameNumber(a, b *big.Rat) bool {
	return a == b || a != nil && b != nil && a.Cmp(b) == 0
}

func samePattern(a, b js.Regexp) bool {
	return a == b || a != nil && b != nil && a.String() == b.String()
}

// byText has the schemas of patternProperties by the text of their pattern.
func (c *comparison) byText(s *js.Schema) map[string]*js.Schema {
	if known, ok := c.patterns[s]; ok || len(s.PatternProperties) == 0 {
		return known
	}
	all := make(map[string]*js.Schema, len(s.PatternProperties))
	for p, schema := range s.PatternProperties {
		all[p.String()] = schema
	}
	c.patterns[s] = all
	return all
}

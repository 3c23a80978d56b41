package jsonschema

import (
	"slices"

	js "github.com/santhosh-tekuri/jsonschema/v6"
)

// kindsDepth is how far references and alternatives are followed for kinds. Schemas may contain themselves.
const kindsDepth = 3

// facts is what a comparison asks of a schema at each step. To find it there would cost a step as much as the
// schema is long. It is kept as an extension of the schema, which validates nothing.
type facts struct {
	// kinds is by the depth at which the schema is met.
	kinds [kindsDepth + 1]kinds
	// values is nil unless the schema lists its values. keys and valueKinds are in the same order.
	values     []any
	keys       []string
	valueKinds []kinds
	has        map[string]bool
}

// Validate implements [js.SchemaExt].
func (*facts) Validate(*js.ValidatorContext, any) {}

// learnFacts notes the facts of schemas, among which are all that these refer to.
func learnFacts(all []*js.Schema) {
	for _, s := range all {
		s.Extensions = []js.SchemaExt{factsOf(s)}
	}
	for depth := kindsDepth - 1; depth >= 0; depth-- {
		for _, s := range all {
			k := &factsOf(s).kinds[depth]
			if s.Ref != nil {
				*k &= kindsOf(s.Ref, depth+1)
			}
			for _, alternatives := range [][]*js.Schema{s.AnyOf, s.OneOf} {
				var found kinds
				for _, a := range alternatives {
					found |= kindsOf(a, depth+1)
				}
				if len(alternatives) > 0 {
					*k &= found
				}
			}
		}
	}
}

// factsOf finds them anew for a schema that a comparison has made. Such a one has no alternatives.
func factsOf(s *js.Schema) *facts {
	if len(s.Extensions) > 0 {
		return s.Extensions[0].(*facts)
	}
	f, own := &facts{}, kindsOfTypes(s.Types)
	if never(s) {
		own = 0
	}
	if s.Enum != nil {
		f.values = s.Enum.Values
	}
	if s.Const != nil {
		if f.values = []any{*s.Const}; s.Enum != nil && !overlap(s.Enum.Values, f.values) {
			f.values = []any{}
		}
	}
	if f.values != nil {
		f.has = make(map[string]bool, len(f.values))
		var found kinds
		for _, v := range f.values {
			name, kind := key(v), kindOf(v)
			f.keys, f.valueKinds, f.has[name] = append(f.keys, name), append(f.valueKinds, kind), true
			found |= kind
		}
		own &= found
	}
	for depth := range f.kinds {
		f.kinds[depth] = own
	}
	return f
}

// kindsOf is a set that has at least the kinds of the values that a schema allows.
func kindsOf(s *js.Schema, depth int) kinds { return factsOf(s).kinds[depth] }

// listed has the values that a schema names, or nil if it does not list them.
func listed(s *js.Schema) []any { return factsOf(s).values }

// sameValues reports whether two schemas list the same values in the same order, or both none.
func sameValues(a, b *js.Schema) bool {
	x, y := factsOf(a), factsOf(b)
	return (x.values == nil) == (y.values == nil) && slices.Equal(x.keys, y.keys)
}

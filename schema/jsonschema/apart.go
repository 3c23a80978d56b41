package jsonschema

import (
	"slices"

	js "github.com/santhosh-tekuri/jsonschema/v6"
)

// maxApart is how deep properties are looked into for a difference.
const maxApart = 5

// apart reports whether no value of w can meet the schema s, which is what "oneOf" and "not" ask.
//
// If writers write only what is named, s is apart when it requires a property that the writer's
// schema does not name. An open schema allows such a property, but a oneOf of events could never grow
// if that counted.
func (c *comparison) apart(s *js.Schema, w written, onlyNamed bool, depth int) bool {
	if c.spend(w.size()); depth > maxApart {
		return false
	}
	both := w.and(s)
	if onlyNamed && both.kinds == anything && w.names() && (written{}).and(s).names() {
		w.kinds, both.kinds = objects, objects // Who names properties means objects, and often does not say so.
	}
	if c.spend(both.valueSteps()); both.kinds == 0 {
		return true
	}
	if values, ok := both.values(); ok && len(values) == 0 {
		return true
	}
	for _, no := range w.not {
		if slices.ContainsFunc(c.twinsOf(s, no.among), func(i int) bool { return i != no.but }) {
			return true
		}
	}
	for _, list := range [][]*js.Schema{s.AnyOf, s.OneOf} {
		if len(list) > 0 && !slices.ContainsFunc(list, func(a *js.Schema) bool { return !c.apart(a, w, onlyNamed, depth+1) }) {
			return true
		}
	}
	for _, part := range append(slices.Clip(s.AllOf), s.Ref) {
		if part != nil && c.apart(part, w, onlyNamed, depth+1) {
			return true
		}
	}
	apart := false
	switch both.kinds {
	case integer, fraction:
		low, high := lowest(both.all, both.kinds == integer), highest(both.all, both.kinds == integer)
		apart = low != nil && high != nil && (low.at.Cmp(high.at) > 0 || low.at.Cmp(high.at) == 0 && (low.open || high.open))
	case texts:
		apart = crossed(both, func(s *js.Schema) (*int, *int) { return s.MinLength, s.MaxLength })
	case array:
		apart = crossed(both, func(s *js.Schema) (*int, *int) { return s.MinItems, mostItems(s) })
	case objects:
		apart = c.apartObjects(s, w, onlyNamed, depth)
	}
	return apart || c.rulesOut(w, s) || c.apartInCases(s, w, onlyNamed, depth)
}

// twinsOf lists the indexes of the schemas that are the same as s. Each alternative of a oneOf asks for them.
func (c *comparison) twinsOf(s *js.Schema, among []*js.Schema) []int {
	pair := [2]*js.Schema{s, among[0]}
	found, known := c.twins[pair]
	if !known {
		for i, other := range among {
			if c.same(other, s) {
				found = append(found, i)
			}
		}
		c.twins[pair] = found
	}
	return found
}

// rulesOut reports whether the writer's schema forbids all that s allows.
func (c *comparison) rulesOut(w written, s *js.Schema) bool {
	for _, no := range w.not {
		for i, other := range no.among {
			if i != no.but && c.includes(other, written{kinds: w.kinds}.and(s)) {
				return true
			}
		}
	}
	return false
}

func (c *comparison) apartInCases(s *js.Schema, w written, onlyNamed bool, depth int) bool {
	cases := c.cases(w)
	return cases != nil && !slices.ContainsFunc(cases, func(one written) bool { return !c.apart(s, one, onlyNamed, depth+1) })
}

func (c *comparison) apartObjects(s *js.Schema, w written, onlyNamed bool, depth int) bool {
	self := written{kinds: anything}.and(s)
	for _, side := range []struct {
		requiring, other written
		onlyNamed        bool
	}{{self, w, onlyNamed}, {w, self, false}} {
		for _, part := range side.requiring.all {
			for _, name := range part.Required {
				if side.onlyNamed && side.other.names() && !c.declares(side.other, name) || side.other.property(name).kinds == 0 {
					return true
				}
				if schema := self.schemaOf(name); schema != nil && c.apart(schema, w.property(name), onlyNamed, depth+1) {
					return true
				}
			}
		}
	}
	return false
}

// declares reports whether the writer's schema speaks of a property: by its name, by a pattern, or with a
// schema for all others. The alternatives of a oneOf that were taken apart are other kinds of records.
func (c *comparison) declares(w written, name string) bool {
	seen := map[*js.Schema]bool{nil: true}
	for open := slices.Clone(w.all); len(open) > 0; open = open[1:] {
		s := open[0]
		if c.spend(1); seen[s] {
			continue
		}
		seen[s] = true
		if s.Properties[name] != nil || slices.Contains(s.Required, name) || rest(s).Bool == nil {
			return true
		}
		for p := range s.PatternProperties {
			if p.(*pattern).re == nil || p.MatchString(name) {
				return true
			}
		}
		part := *s
		if slices.Contains(w.split, s) {
			part.OneOf = nil
		}
		open = append(open, inPlace(&part)...)
	}
	return false
}

// names reports whether a schema of objects names any property.
func (w written) names() bool {
	return slices.ContainsFunc(w.all, func(s *js.Schema) bool { return len(s.Properties) > 0 })
}

func (w written) schemaOf(name string) *js.Schema {
	for _, s := range w.all {
		if found := s.Properties[name]; found != nil {
			return found
		}
	}
	return nil
}

func overlap(a, b []any) bool {
	known := map[string]bool{}
	for _, v := range a {
		known[key(v)] = true
	}
	return slices.ContainsFunc(b, func(v any) bool { return known[key(v)] })
}

// crossed reports whether the least size is above the most.
func crossed(w written, of func(*js.Schema) (least, most *int)) bool {
	for _, a := range w.all {
		for _, b := range w.all {
			least, _ := of(a)
			_, most := of(b)
			if least != nil && most != nil && *least > *most {
				return true
			}
		}
	}
	return false
}

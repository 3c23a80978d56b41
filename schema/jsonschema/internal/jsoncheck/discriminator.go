package jsoncheck

import (
	js "github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/gregor-broker/gregor/schema/schemacheck"
)

// alternatives are the schemas of anyOf, oneOf or not.
type alternatives struct {
	all []*node
	// A discriminator is a property for which each alternative has a const or an enum, such as the type of an event. byDiscriminator
	// is nil without one, and otherwise has the alternatives by the hash of its value. A record then meets only its own alternative.
	discriminator   string
	byDiscriminator map[uint64][]*node
}

func (c *compiler) alternatives(schemas ...*js.Schema) *alternatives {
	if len(schemas) == 0 || schemas[0] == nil {
		return nil
	}
	a := &alternatives{all: c.each(schemas)}
	fixed := make([]map[string]choice, len(schemas))
	for i, s := range schemas {
		fixed[i] = map[string]choice{}
		c.collectFixed(s, fixed[i], 0)
	}
	largestGroup := len(schemas)
	for _, name := range namesOf(fixed[0]) {
		if groups, largest := c.groupBy(name, a.all, fixed); groups != nil && largest < largestGroup {
			a.discriminator, a.byDiscriminator, largestGroup = name, groups, largest
		}
	}
	for _, group := range a.byDiscriminator {
		c.size += entryBytes * len(group)
	}
	return a
}

// collectFixed finds the properties for which a schema lists the values.
func (c *compiler) collectFixed(s *js.Schema, fixed map[string]choice, depth int) {
	const mostReferences = 4
	if s == nil || depth > mostReferences || !c.effort.Spend(1+len(s.Properties)+len(s.AllOf)) {
		return
	}
	c.collectFixed(s.Ref, fixed, depth+1)
	if ignoresBesideRef(s) {
		return
	}
	for _, part := range s.AllOf {
		c.collectFixed(part, fixed, depth+1)
	}
	for name, property := range s.Properties {
		if property.Const == nil && property.Enum == nil {
			continue
		}
		if choices := c.node(property).choices; choices != nil {
			fixed[name] = choices[0]
		}
	}
}

// groupBy returns nil unless all alternatives list the values of a property.
func (c *compiler) groupBy(name string, all []*node, fixed []map[string]choice) (groups map[uint64][]*node, largest int) {
	groups = map[uint64][]*node{}
	for i, alternative := range all {
		values, isFixed := fixed[i][name]
		if !isFixed || !c.effort.Spend(schemacheck.StepCost*len(values.hashes)) {
			return nil, 0
		}
		for sum := range values.hashes {
			groups[sum] = append(groups[sum], alternative)
			largest = max(largest, len(groups[sum]))
		}
	}
	return groups, largest
}

// candidates leaves out alternatives that a value certainly violates.
func (w *walk) candidates(a *alternatives, at int) []*node {
	switch kind := kindAt[w.text[at]]; {
	case kind == object && a.byDiscriminator != nil:
		if sum, end := w.hashProperty(at, a.discriminator); end != unknownEnd {
			return a.byDiscriminator[sum]
		}
	case kind == null || len(a.all) != 2:
	case a.all[0].types == null: // Generators write an optional value as two alternatives.
		return a.all[1:]
	case a.all[1].types == null:
		return a.all[:1]
	}
	return a.all
}

// hashProperty is hash for the value of a property. It also returns unknownEnd if the object lacks the property.
func (w *walk) hashProperty(at int, wanted string) (sum uint64, end int) {
	for at = w.next(at + 1); w.text[at] != '}' && w.budget.Spend(schemacheck.StepCost); {
		name, nameEnd := w.readString(at)
		if string(name) == wanted {
			return w.hash(w.next(nameEnd), w.depth)
		}
		at = w.next(w.endOf(w.next(nameEnd), unknownEnd))
	}
	return 0, unknownEnd
}

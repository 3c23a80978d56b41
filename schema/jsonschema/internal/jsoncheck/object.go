package jsoncheck

import (
	"cmp"
	"maps"
	"slices"
	"strconv"

	js "github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/gregor-broker/gregor/schema/schemacheck"
)

type objectRules struct {
	// named has each property that a keyword names.
	named             map[string]*property
	required          []string
	patterns          []patternProperty
	additional, names *node
	count             span
}

type property struct {
	name string
	// schema is nil unless the keyword properties has the name.
	schema *node
	// requiredAt is the property's place in objectRules.required, or -1.
	requiredAt int
	// dependents apply to the whole object if it has the property.
	dependents []dependent
}

// unnamed stands for the properties that no keyword names.
var unnamed = &property{name: schemacheck.AnyKey, requiredAt: -1}

type dependent struct {
	schema *node
	// retired is for the keyword dependencies since draft 2019-09, which only some validators still check.
	retired bool
}

type patternProperty struct {
	pattern *pattern
	schema  *node
}

func (c *compiler) objectRules(s *js.Schema) *objectRules {
	r := &objectRules{
		named: map[string]*property{}, additional: c.nodeOrBool(s.AdditionalProperties), names: c.node(s.PropertyNames),
		count: spanOf(s.MinProperties, s.MaxProperties),
	}
	for _, name := range namesOf(s.Properties) {
		c.property(r, name).schema = c.node(s.Properties[name])
	}
	for _, name := range s.Required {
		if p := c.property(r, name); p.requiredAt < 0 {
			p.requiredAt = len(r.required)
			r.required = append(r.required, name)
		}
	}
	bySource := func(a, b js.Regexp) int { return cmp.Compare(a.String(), b.String()) }
	for _, re := range slices.SortedFunc(maps.Keys(s.PatternProperties), bySource) {
		r.patterns = append(r.patterns, patternProperty{c.pattern(re), c.node(s.PatternProperties[re])})
	}
	c.addDependents(r, s)
	if len(r.named)+len(r.patterns) == 0 && r.additional == nil && r.names == nil && r.count == unlimited {
		return nil
	}
	return r
}

func (c *compiler) property(r *objectRules, name string) *property {
	if r.named[name] == nil {
		r.named[name] = &property{name: name, requiredAt: -1}
		c.size += 2*entryBytes + len(name)
	}
	return r.named[name]
}

func (c *compiler) addDependents(r *objectRules, s *js.Schema) {
	add := func(name string, dependency any, retired bool) {
		if names, ok := dependency.([]string); ok {
			dependency = &js.Schema{Required: names}
		}
		p := c.property(r, name)
		p.dependents = append(p.dependents, dependent{c.nodeOrBool(dependency), retired})
	}
	for _, name := range namesOf(s.Dependencies) {
		add(name, s.Dependencies[name], s.DraftVersion >= 2019)
	}
	for _, name := range namesOf(s.DependentRequired) {
		add(name, s.DependentRequired[name], false)
	}
	for _, name := range namesOf(s.DependentSchemas) {
		add(name, s.DependentSchemas[name], false)
	}
}

// member is a property of the record.
type member struct {
	name                      []byte
	position, nameAt, valueAt int
}

func (w *walk) checkObject(r *objectRules, start int, seen *evaluated) (end int, result outcome) {
	w.budget.Spend(len(r.required))
	present := make([]bool, len(r.required))
	m := member{nameAt: w.next(start + 1)}
	for ; w.text[m.nameAt] != '}'; m.position++ {
		if !w.budget.Spend(schemacheck.StepCost) {
			return unknownEnd, invalid
		}
		var nameEnd int
		m.name, nameEnd = w.readString(m.nameAt)
		m.valueAt = w.next(nameEnd)
		p := r.named[string(m.name)]
		if p == nil {
			p = unnamed
		}
		if p.requiredAt >= 0 {
			present[p.requiredAt] = true
		}
		valueEnd, value := w.checkMember(r, p, &m, seen)
		result = max(result, value)
		for i := 0; i < len(p.dependents) && result != invalid; i++ {
			result = max(result, w.checkDependent(p.dependents[i], start, seen))
		}
		if result == invalid {
			return unknownEnd, invalid
		}
		m.nameAt = w.next(w.endOf(m.valueAt, valueEnd))
	}
	if missing := slices.Index(present, false); missing >= 0 {
		w.fail("is required")
		return unknownEnd, w.failInside(r.required[missing])
	}
	return m.nameAt + 1, max(result, w.checkCount(m.position, r.count, "violates minProperties", "violates maxProperties"))
}

func (w *walk) checkMember(r *objectRules, p *property, m *member, seen *evaluated) (end int, result outcome) {
	end, result = w.check(p.schema, m.valueAt, nil)
	hasSchema := p.schema != nil
	for i := 0; i < len(r.patterns) && result != invalid; i++ {
		applies, value := w.checkPatternProperty(r.patterns[i], m)
		hasSchema = hasSchema || applies
		result = max(result, value)
	}
	if !hasSchema && r.additional == allowNone {
		return unknownEnd, w.failAtProperty("violates additionalProperties", m.position)
	}
	if !hasSchema && r.additional != nil {
		hasSchema = true
		end, result = w.check(r.additional, m.valueAt, nil)
	}
	if result == invalid {
		return unknownEnd, w.failInside(p.name)
	}
	if hasSchema {
		seen.add(m.position)
	}
	if r.names == nil {
		return end, result
	}
	_, name := w.try(r.names, m.nameAt, nil)
	if name == invalid {
		return unknownEnd, w.failAtProperty("violates propertyNames", m.position)
	}
	return end, max(result, name)
}

func (w *walk) checkPatternProperty(p patternProperty, m *member) (mayApply bool, _ outcome) {
	matches := w.match(p.pattern, m.name)
	switch {
	case w.budget.Exhausted():
		return true, invalid
	case matches == invalid:
		return false, valid
	case matches == doubtful:
		return true, doubtful
	}
	_, value := w.check(p.schema, m.valueAt, nil)
	if matches == assumed && value == invalid {
		return true, w.unsure(errPatternDialect)
	}
	return true, max(matches, value)
}

func (w *walk) checkDependent(d dependent, at int, seen *evaluated) outcome {
	_, result := w.check(d.schema, at, seen)
	if d.retired && result == invalid {
		return w.unsure(errDependencies)
	}
	return result
}

// failAtProperty gives the position of a property, because a name that is not in the schema is data of the record.
func (w *walk) failAtProperty(problem string, position int) outcome {
	if w.trying == 0 {
		problem += " with its property number " + strconv.Itoa(position+1)
	}
	return w.fail(problem)
}

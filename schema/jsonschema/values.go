package jsonschema

import (
	"maps"
	"math/big"
	"slices"

	js "github.com/santhosh-tekuri/jsonschema/v6"
)

// bound is an end of a range of numbers.
type bound struct {
	at *big.Rat
	// open bounds are not in the range.
	open bool
}

// lowest and highest are the tightest bounds that the schemas set, and are nil if there is none.
// Ranges of integers end with an integer.
func lowest(all []*js.Schema, integers bool) *bound {
	return tightest(all, integers, 1, func(s *js.Schema) (*big.Rat, *big.Rat) { return s.Minimum, s.ExclusiveMinimum })
}

func highest(all []*js.Schema, integers bool) *bound {
	return tightest(all, integers, -1, func(s *js.Schema) (*big.Rat, *big.Rat) { return s.Maximum, s.ExclusiveMaximum })
}

func tightest(all []*js.Schema, integers bool, sign int, of func(*js.Schema) (closed, open *big.Rat)) *bound {
	var found *bound
	for _, s := range all {
		closed, open := of(s)
		for _, b := range []*bound{{closed, false}, {open, true}} {
			if b.at == nil {
				continue
			}
			if integers {
				b = toInteger(b, sign)
			}
			if found == nil || !found.within(b, sign) {
				found = b
			}
		}
	}
	return found
}

// toInteger moves a bound inwards to the next integer.
func toInteger(b *bound, sign int) *bound {
	if b.at.IsInt() && !b.open {
		return b
	}
	// Div rounds down. So -Div(-x) rounds up, which is inwards for a lower bound.
	n := new(big.Int).Mul(b.at.Num(), big.NewInt(int64(-sign)))
	n.Div(n, b.at.Denom())
	n.Mul(n, big.NewInt(int64(-sign)))
	if b.at.IsInt() {
		n.Add(n, big.NewInt(int64(sign)))
	}
	return &bound{new(big.Rat).SetInt(n), false}
}

// within reports whether a range that begins at b lies in one that begins at the outer bound.
func (b *bound) within(outer *bound, sign int) bool {
	cmp := b.at.Cmp(outer.at) * sign
	return cmp > 0 || cmp == 0 && (b.open || !outer.open)
}

func (c *comparison) number(why *reasons, r *js.Schema, w written) {
	integers := w.kinds&fraction == 0
	self := []*js.Schema{r}
	for _, end := range []struct {
		keyword, exclusive string
		want, have         *bound
		sign               int
	}{
		{"minimum", "exclusiveMinimum", lowest(self, integers), lowest(w.all, integers), 1},
		{"maximum", "exclusiveMaximum", highest(self, integers), highest(w.all, integers), -1},
	} {
		if end.want == nil || end.have != nil && end.have.within(end.want, end.sign) {
			continue
		}
		keyword := end.keyword
		if end.want.open {
			keyword = end.exclusive
		}
		had := "is not in the writer's schema"
		if end.have != nil {
			had = "was " + end.have.at.RatString() + " in the writer's schema"
		}
		why.add(r, keyword, "is %s, and %s", end.want.at.RatString(), had)
	}
	if r.MultipleOf == nil || r.MultipleOf.Sign() == 0 {
		return
	}
	divides := func(n *big.Rat) bool { return n != nil && new(big.Rat).Quo(n, r.MultipleOf).IsInt() }
	one := exactNumber(w)
	if divides(one) || integers && divides(big.NewRat(1, 1)) ||
		slices.ContainsFunc(w.all, func(s *js.Schema) bool { return divides(s.MultipleOf) }) {
		return
	}
	why.add(r, "multipleOf", "is %s, and the writer's schema allows numbers between", r.MultipleOf.RatString())
}

// exactNumber is the only number that the writer can have, if there is only one.
func exactNumber(w written) *big.Rat {
	low, high := lowest(w.all, false), highest(w.all, false)
	if low != nil && high != nil && low.at.Cmp(high.at) == 0 {
		return low.at
	}
	return nil
}

// atLeast judges a keyword such as minLength, and atMost one such as maxLength.
func atLeast(why *reasons, r *js.Schema, keyword string, w written, of func(*js.Schema) *int) {
	limit(why, r, keyword, w, of, func(have, want int) bool { return have >= want })
}

func atMost(why *reasons, r *js.Schema, keyword string, w written, of func(*js.Schema) *int) {
	limit(why, r, keyword, w, of, func(have, want int) bool { return have <= want })
}

func limit(why *reasons, r *js.Schema, keyword string, w written, of func(*js.Schema) *int, holds func(have, want int) bool) {
	want := of(r)
	if want == nil || holds(0, *want) && holds(*want, 0) && *want == 0 && holds(1, 0) {
		return // A minimum of 0 asks for nothing.
	}
	had := "is not in the writer's schema"
	for _, s := range w.all {
		have := of(s)
		if have == nil {
			continue
		}
		if holds(*have, *want) {
			return
		}
		had = "was " + big.NewInt(int64(*have)).String() + " in the writer's schema"
	}
	why.add(r, keyword, "is %d, and %s", *want, had)
}

func (c *comparison) text(why *reasons, r *js.Schema, w written) {
	atLeast(why, r, "minLength", w, func(s *js.Schema) *int { return s.MinLength })
	atMost(why, r, "maxLength", w, func(s *js.Schema) *int { return s.MaxLength })
	if r.Format != nil || r.Pattern != nil {
		c.spend(w.fewest / 8) // Each listed value may be matched.
	}
	if name := checkedFormat(r); name != "" && !c.ignoresFormats && !slices.ContainsFunc(w.all, func(s *js.Schema) bool { return checkedFormat(s) == name }) {
		// To check the format regex would compile a pattern, and change the schema's list of them.
		if values, ok := w.values(); !ok || name == "regex" || slices.ContainsFunc(values, func(v any) bool { return r.Format.Validate(v) != nil }) {
			why.add(r, "format", "is %q, and the writer's schema does not hold strings to it", name)
		}
	}
	if r.Pattern == nil || slices.ContainsFunc(w.all, func(s *js.Schema) bool { return samePattern(s.Pattern, r.Pattern) }) {
		return
	}
	if values, ok := w.values(); ok && !slices.ContainsFunc(values, func(v any) bool {
		s, isText := v.(string)
		return isText && !r.Pattern.MatchString(s)
	}) {
		return
	}
	why.add(r, "pattern", "is %q, and the writer's schema does not have that pattern", r.Pattern)
}

func (c *comparison) array(why *reasons, r *js.Schema, w written) {
	atLeast(why, r, "minItems", w, func(s *js.Schema) *int { return s.MinItems })
	atMost(why, r, "maxItems", w, mostItems)
	if r.UniqueItems && !slices.ContainsFunc(w.all, func(s *js.Schema) bool {
		most := mostItems(s)
		return s.UniqueItems || most != nil && *most <= 1
	}) {
		why.add(r, "uniqueItems", "is true, and is not in the writer's schema")
	}
	first, others := items(r)
	for i := range max(len(first), w.tuple()) {
		if i < len(first) {
			*why = append(*why, c.reads(first[i], w.item(i))...)
		} else {
			*why = append(*why, c.reads(others, w.item(i))...)
		}
	}
	*why = append(*why, c.reads(others, w.item(max(len(first), w.tuple())))...)
	if restricts(r.UnevaluatedItems) && applies(r) {
		why.add(r, "unevaluatedItems", "depends on the schemas beside it and cannot be compared")
	}
	if r.Contains != nil && !slices.ContainsFunc(w.all, func(s *js.Schema) bool { return c.contains(r, s) }) {
		why.add(r, "contains", "asks for items that the writer's schema does not ask for")
	}
}

// mostItems is how many items an array can have, if the schema sets an end.
func mostItems(s *js.Schema) *int {
	first, others := items(s)
	if n := slices.IndexFunc(first, never); n >= 0 && (s.MaxItems == nil || n < *s.MaxItems) {
		return &n
	}
	if n := len(first); never(others) && (s.MaxItems == nil || n < *s.MaxItems) {
		return &n
	}
	return s.MaxItems
}

// restricts reports whether a keyword is there with another schema than true.
func restricts(s *js.Schema) bool { return s != nil && (s.Bool == nil || !*s.Bool) }

// hasDefault reports whether a property has a default that its type and its enum allow.
func hasDefault(s *js.Schema) bool {
	if s == nil || s.Default == nil {
		return false
	}
	return kindsOf(s, 0)&kindOf(*s.Default) != 0 && (listed(s) == nil || factsOf(s).has[key(*s.Default)])
}

// never reports whether a schema allows nothing.
func never(s *js.Schema) bool { return s.Bool != nil && !*s.Bool }

func (c *comparison) contains(r, w *js.Schema) bool {
	if w.Contains == nil {
		return false
	}
	least := func(s *js.Schema) int {
		if s.MinContains != nil {
			return *s.MinContains
		}
		return 1
	}
	if r.MaxContains == nil {
		return least(w) >= least(r) && len(c.reads(r.Contains, written{kinds: anything}.and(w.Contains))) == 0
	}
	return least(w) >= least(r) && w.MaxContains != nil && *w.MaxContains <= *r.MaxContains && c.same(r.Contains, w.Contains)
}

func (c *comparison) object(why *reasons, r *js.Schema, w written) {
	atLeast(why, r, "minProperties", w, func(s *js.Schema) *int {
		if n := len(s.Required); s != r && (s.MinProperties == nil || n > *s.MinProperties) {
			return &n
		}
		return s.MinProperties
	})
	atMost(why, r, "maxProperties", w, func(s *js.Schema) *int { return s.MaxProperties })
	required := map[string]bool{}
	for _, s := range w.all {
		for _, name := range s.Required {
			required[name] = true
		}
	}
	for _, name := range r.Required {
		// A reader fills in what has a default.
		if !required[name] && (c.exact || !hasDefault(r.Properties[name])) {
			why.add(r, "required", "has %q, which the writer's schema does not require", name)
		}
	}
	c.properties(why, r, w)
	c.dependencies(why, r, w)
	keys := written{kinds: texts}
	for _, s := range w.all {
		keys = keys.and(s.PropertyNames)
	}
	if len(c.reads(r.PropertyNames, keys)) > 0 {
		why.add(r, "propertyNames", "restricts names that the writer's schema allows")
	}
	if restricts(r.UnevaluatedProperties) && applies(r) {
		why.add(r, "unevaluatedProperties", "depends on the schemas beside it and cannot be compared")
	}
}

// properties compares what objects have, by the names of the reader's schema, then by those of the
// writer's, and at last what neither names.
func (c *comparison) properties(why *reasons, r *js.Schema, w written) {
	lenient := c.lenient && !c.exact
	for _, name := range slices.Sorted(maps.Keys(r.Properties)) {
		if !lenient || c.declares(w, name) {
			*why = append(*why, c.reads(r.Properties[name], w.property(name))...)
		}
	}
	others := rest(r)
	if lenient && others.Bool != nil {
		others = allowed
	}
	for _, s := range w.all {
		for name := range s.Properties {
			c.spend(1 + len(r.PatternProperties))
			matched := false
			for p, schema := range r.PatternProperties {
				if p.(*pattern).re == nil {
					continue // It is judged below, for every name.
				}
				if p.MatchString(name) {
					matched = true
					*why = append(*why, c.reads(schema, w.property(name))...)
				}
			}
			if _, named := r.Properties[name]; !named && !matched {
				for _, reason := range c.reads(others, w.property(name)) {
					why.add(r, "additionalProperties", "does not allow the property %q of the writer's schema (%s)", name, reason)
				}
			}
		}
	}
	patterns := c.byText(r)
	for _, s := range w.all {
		for p, schema := range s.PatternProperties {
			if patterns[p.String()] == nil {
				*why = append(*why, c.reads(others, written{kinds: anything}.and(schema))...)
			}
		}
	}
	for p, schema := range r.PatternProperties {
		if slices.ContainsFunc(w.all, func(s *js.Schema) bool {
			same := c.byText(s)[p.String()]
			return same != nil && len(c.reads(schema, written{kinds: anything}.and(same))) == 0
		}) {
			continue
		}
		// Which names a pattern means is not known, so all that is not named has to fit.
		fits := len(c.reads(schema, w.other())) == 0
		for _, s := range w.all {
			c.spend(len(s.PatternProperties) + len(s.Properties))
			for _, other := range s.PatternProperties {
				fits = fits && len(c.reads(schema, written{kinds: anything}.and(other))) == 0
			}
			for name := range s.Properties {
				fits = fits && (p.(*pattern).re != nil || len(c.reads(schema, w.property(name))) == 0)
			}
		}
		if !fits {
			why.add(r, "patternProperties", "has %q, which allows less than the writer's schema", p)
		}
	}
	if unnamed := w.other(); !lenient || len(unnamed.all) > 0 {
		*why = append(*why, c.reads(others, unnamed)...)
	}
}

// dependencies judges what the presence of a property asks for.
func (c *comparison) dependencies(why *reasons, r *js.Schema, w written) {
	for name, value := range r.Dependencies {
		if names, ok := value.([]string); ok {
			c.dependentNames(why, r, w, "dependencies", name, names)
		} else {
			c.dependentSchema(why, r, w, "dependencies", name, asSchema(value))
		}
	}
	for name, names := range r.DependentRequired {
		c.dependentNames(why, r, w, "dependentRequired", name, names)
	}
	for name, schema := range r.DependentSchemas {
		c.dependentSchema(why, r, w, "dependentSchemas", name, schema)
	}
}

func (c *comparison) dependentNames(why *reasons, r *js.Schema, w written, keyword, name string, names []string) {
	if w.property(name).kinds == 0 {
		return
	}
	c.spend(len(names) * len(w.all))
	for _, needed := range names {
		if !w.requires(needed) && !slices.ContainsFunc(w.all, func(s *js.Schema) bool {
			old, _ := keptDependencies(s, r, keyword)[name].([]string)
			return slices.Contains(old, needed) || slices.Contains(s.DependentRequired[name], needed)
		}) {
			why.add(r, keyword, "asks for %q beside %q, and the writer's schema does not", needed, name)
		}
	}
}

func (c *comparison) dependentSchema(why *reasons, r *js.Schema, w written, keyword, name string, schema *js.Schema) {
	if w.property(name).kinds == 0 {
		return
	}
	w = w.and(&js.Schema{Required: []string{name}})
	for _, s := range w.all {
		if old, ok := keptDependencies(s, r, keyword)[name].(*js.Schema); ok {
			w = w.and(old)
		}
		w = w.and(s.DependentSchemas[name])
	}
	if reasons := c.reads(schema, w); len(reasons) > 0 {
		why.add(r, keyword, "asks for more beside %q than the writer's schema (%s)", name, reasons[0])
	}
}

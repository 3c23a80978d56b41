package jsonschema

import (
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"

	js "github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/gregor-broker/gregor/schema/registry"
)

const (
	// maxReasons bounds a list that somebody has to read.
	maxReasons = 50
	// maxSteps bounds the work of a comparison: alternatives within alternatives multiply.
	maxSteps = 2_000_000
	// maxAlternatives is how many values of an enum are looked at one by one.
	maxAlternatives = 100
)

// comparison finds out whether a reader's schema allows all that the writer's allows.
//
// Each keyword of the reader's schema has to follow from the writer's. Where it does not, the
// writer's alternatives are looked at one by one. What follows from nothing counts as a reason
// against, so what cannot be judged is never let pass.
type comparison struct {
	steps int
	// exact says that no default stands in for a required property.
	exact bool
	// lenient leaves out properties that only one of the schemas names.
	lenient bool
	// ignoresFormats is for validators that assume the latest draft, which check no format.
	ignoresFormats bool
	// judged has the reasons of each pair. A pair that is being judged counts as readable, since
	// schemas may contain themselves. trail has the readable ones in their order, to take back
	// those that relied on a pair that turned out not to be.
	judged map[string][]string
	trail  []string
	ids    map[*js.Schema]int
	// patterns is what byText found.
	patterns map[*js.Schema]map[string]*js.Schema
	// twins is what twinsOf found, by a schema and the first of a list.
	twins map[[2]*js.Schema][]int

	equal      map[[2]*js.Schema]bool
	equalTrail [][2]*js.Schema
}

// Incompatible implements [registry.Schema].
func (s *schema) Incompatible(writer registry.Schema) []string { return s.incompatible(writer, false) }

// IncompatibleLeniently implements [registry.Lenient]. Objects may gain and lose properties, open or closed.
func (s *schema) IncompatibleLeniently(writer registry.Schema) []string {
	return s.incompatible(writer, true)
}

func (s *schema) incompatible(writer registry.Schema, lenient bool) []string {
	w, ok := writer.(*schema)
	if !ok {
		return []string{"the writer's schema is not a JSON Schema"}
	}
	if why := s.compare(w, lenient, false); len(why) > 0 || !s.hasLaterKeywords && !w.hasLaterKeywords {
		return why
	}
	if reads, writes := s.asLatest(), w.asLatest(); s.hasLaterKeywords && reads != s || w.hasLaterKeywords && writes != w {
		return reads.compare(writes, lenient, true)
	}
	return nil
}

func (s *schema) compare(w *schema, lenient, ignoresFormats bool) (why []string) {
	if s.whole != "" || w.whole != "" {
		if s.whole == w.whole {
			return nil
		}
		return []string{`"$dynamicRef" or "$recursiveRef" can mean several schemas, depending on the way to it, and cannot be compared`}
	}
	c := &comparison{
		judged: map[string][]string{}, ids: map[*js.Schema]int{}, twins: map[[2]*js.Schema][]int{},
		patterns: map[*js.Schema]map[string]*js.Schema{}, equal: map[[2]*js.Schema]bool{}, lenient: lenient, ignoresFormats: ignoresFormats,
	}
	defer func() {
		if problem := recover(); problem == tooMuch {
			why = []string{"the schemas have too many alternatives (anyOf, oneOf, enum) within each other to compare them"}
		} else if problem != nil {
			panic(problem)
		}
	}()
	return c.reads(s.root, written{kinds: anything}.and(w.root))
}

// tooMuch is what a comparison panics with to end from any depth.
const tooMuch = "too much to compare"

// spend counts work, and ends the comparison if there was too much.
func (c *comparison) spend(steps int) {
	if c.steps += steps; c.steps > maxSteps {
		panic(tooMuch)
	}
}

// reads lists why the schema r does not allow all that w has.
func (c *comparison) reads(r *js.Schema, w written) []string {
	if w.kinds == 0 || r == nil || slices.Contains(w.all, r) {
		return nil
	}
	c.spend(w.size())
	pair := c.pair(r, w)
	if reasons, ok := c.judged[pair]; ok {
		return reasons
	}
	c.judged[pair] = nil
	start := len(c.trail)
	c.trail = append(c.trail, pair)
	reasons := c.judge(r, w)
	if len(reasons) == 0 {
		return nil
	}
	for _, stale := range c.trail[start:] {
		delete(c.judged, stale)
	}
	c.trail = c.trail[:start]
	// A schema that is used twice brings its reasons twice, so the list would double at each level.
	slices.Sort(reasons)
	reasons = slices.Compact(reasons)
	reasons = slices.Clone(reasons[:min(len(reasons), maxReasons)])
	c.judged[pair] = reasons
	return reasons
}

// includes is reads for a schema that rules values out. Nobody fills in its defaults.
func (c *comparison) includes(r *js.Schema, w written) bool {
	defer func(before bool) { c.exact = before }(c.exact)
	c.exact = true
	return len(c.reads(r, w)) == 0
}

// pair names a question, so that it is not asked twice.
func (c *comparison) pair(r *js.Schema, w written) string {
	key := strconv.AppendInt(strconv.AppendBool(nil, c.exact), int64(w.kinds), 10)
	for _, list := range [][]*js.Schema{{r}, w.all, w.split} {
		for _, s := range list {
			key = c.appendID(key, s)
		}
		key = append(key, '|')
	}
	for _, no := range w.not {
		key = strconv.AppendInt(append(c.appendID(key, no.among[0]), '/'), int64(no.but), 36)
	}
	return string(key)
}

func (c *comparison) appendID(key []byte, s *js.Schema) []byte {
	id, ok := c.ids[s]
	if !ok {
		id = len(c.ids)
		c.ids[s] = id
	}
	return strconv.AppendInt(append(key, ','), int64(id), 36)
}

func (c *comparison) judge(r *js.Schema, w written) []string {
	if slices.ContainsFunc(w.all, func(s *js.Schema) bool { return c.same(r, s) }) {
		return nil
	}
	reasons := c.keywords(r, w)
	if len(reasons) == 0 {
		return nil
	}
	if cases := c.cases(w); cases != nil {
		var ofCase []string
		for i := 0; i < len(cases) && len(ofCase) == 0; i++ {
			ofCase = c.reads(r, cases[i])
		}
		// A record that matches twice shows only in its own alternative.
		if len(ofCase) == 0 || len(ofCase) == 1 && strings.HasSuffix(ofCase[0], tellApart) {
			return ofCase
		}
	}
	if len(w.all) == 0 && w.kinds == anything {
		return []string{place(r) + " was added where the writer's schema allows anything; " +
			`only a schema with "additionalProperties": false leaves room for new properties`}
	}
	return reasons
}

// cases takes what a writer can have apart, or is nil if there is nothing to take apart.
func (c *comparison) cases(w written) []written {
	for _, s := range w.all {
		if slices.Contains(w.split, s) || len(s.AnyOf)+len(s.OneOf) == 0 {
			continue
		}
		w.split = append(slices.Clip(w.split), s)
		all := []written{w}
		if len(s.AnyOf) > 0 {
			all = nil
			c.spend(len(s.AnyOf) * len(w.all))
			for i, a := range s.AnyOf {
				w.alternative = i
				all = append(all, w.and(a))
			}
		}
		if len(s.OneOf) == 0 {
			return all
		}
		c.spend(len(all) * len(s.OneOf) * w.size())
		var each []written
		for _, one := range all {
			for i, a := range s.OneOf {
				found := one.and(a)
				found.not, found.alternative = append(slices.Clip(one.not), ruledOut{s.OneOf, i}), i
				each = append(each, found)
			}
		}
		return each
	}
	if w.kinds&(w.kinds-1) != 0 {
		var all []written
		for bit := null; bit <= objects; bit <<= 1 {
			if w.kinds&bit != 0 {
				one := w
				one.kinds = bit
				all = append(all, one)
			}
		}
		return all
	}
	values, ok := w.values()
	if !ok || len(values) > maxAlternatives || len(w.split) > 0 && w.split[len(w.split)-1] == allowed {
		return nil
	}
	w.split = append(slices.Clip(w.split), allowed) // Values are taken apart once.
	all := []written{}
	for _, v := range values {
		all = append(all, w.and(exactly(v)))
	}
	return all
}

// keywords asks for each keyword whether it follows from what the writer can have.
func (c *comparison) keywords(r *js.Schema, w written) []string {
	if r.Bool != nil {
		if *r.Bool {
			return nil
		}
		return []string{place(r) + " allows nothing, and the writer's schema does"}
	}
	var why reasons
	if extra := w.kinds &^ kindsOfTypes(r.Types); extra != 0 {
		why.add(r, "type", "is %s, and the writer's schema allows %s", kindsOfTypes(r.Types), extra)
	}
	c.enum(&why, r, w)
	if w.kinds&numbers != 0 {
		c.number(&why, r, w)
	}
	if w.kinds&texts != 0 {
		c.text(&why, r, w)
	}
	if w.kinds&array != 0 {
		c.array(&why, r, w)
	}
	if w.kinds&objects != 0 {
		c.object(&why, r, w)
	}
	c.combined(&why, r, w)
	return why
}

func (c *comparison) enum(why *reasons, r *js.Schema, w written) {
	if listed(r) == nil {
		return
	}
	values, ok := w.values()
	if !ok {
		why.add(r, "enum", "lists the values that are allowed, and the writer's schema allows others")
		return
	}
	c.spend(len(values))
	known := factsOf(r).has
	for _, v := range values {
		if name := key(v); !known[name] {
			why.add(r, "enum", "does not have %.60s, which the writer's schema allows", name)
			return
		}
	}
}

const tellApart = `objects can be told apart by a property with a "const", if it is "required"`

// combined judges the keywords that combine schemas.
func (c *comparison) combined(why *reasons, r *js.Schema, w written) {
	for _, s := range append([]*js.Schema{r.Ref, r.RecursiveRef, target(r.DynamicRef)}, r.AllOf...) {
		*why = append(*why, c.reads(s, w)...)
	}
	if len(r.AnyOf) > 0 {
		if i, closest := c.oneThatReads(r.AnyOf, w); i < 0 {
			why.add(r, "anyOf", "has no schema that allows all that the writer's schema allows%s", closest)
		}
	}
	if len(r.OneOf) > 0 {
		i, closest := c.oneThatReads(r.OneOf, w)
		if i < 0 {
			why.add(r, "oneOf", "has no schema that allows all that the writer's schema allows%s", closest)
		}
		for j, other := range r.OneOf {
			if i >= 0 && j != i && !c.apart(other, w, true, 0) {
				why.add(r, "oneOf", "may match a value of the writer's schema twice, with schemas %d and %d; %s", i, j, tellApart)
				break
			}
		}
	}
	if r.Not != nil && !c.apart(r.Not, w, false, 0) && !slices.ContainsFunc(w.all, func(s *js.Schema) bool {
		return s.Not != nil && c.includes(s.Not, written{kinds: anything}.and(r.Not))
	}) {
		why.add(r, "not", "may forbid what the writer's schema allows")
	}
	if r.If != nil && (r.Then != nil || r.Else != nil) {
		c.condition(why, r, w)
	}
}

// oneThatReads is the index of an alternative that allows all that w has, or -1 and what the one
// with the fewest reasons lacks.
func (c *comparison) oneThatReads(alternatives []*js.Schema, w written) (int, string) {
	closest := ""
	for n := range alternatives {
		i := (w.alternative + n) % len(alternatives) // Most alternatives keep their place.
		s := alternatives[i]
		reasons := c.reads(s, w)
		if len(reasons) == 0 {
			return i, ""
		}
		if len(reasons) == 1 && kindsOf(s, 0)&w.kinds == w.kinds && closest == "" && len(reasons[0]) < 300 {
			closest = " (" + reasons[0] + ")"
		}
	}
	return -1, closest
}

// condition judges if, then and else. Values that meet the reader's condition also meet what the
// writer's schema asks of them under the same condition.
func (c *comparison) condition(why *reasons, r *js.Schema, w written) {
	then, otherwise := w.and(r.If), w
	otherwise.not = append(slices.Clip(w.not), ruledOut{[]*js.Schema{r.If}, -1})
	for _, s := range w.all {
		if s.If != nil && c.same(s.If, r.If) {
			then, otherwise = then.and(s.Then), otherwise.and(s.Else)
		}
	}
	if len(c.reads(r.Then, then)) > 0 || len(c.reads(r.Else, otherwise)) > 0 {
		why.add(r, "if", "has conditions that the writer's schema does not have")
	}
}

// reasons is a list that a comparison writes.
type reasons []string

func (r *reasons) add(at *js.Schema, keyword, format string, args ...any) {
	*r = append(*r, fmt.Sprintf("%q of %s ", keyword, place(at))+fmt.Sprintf(format, args...))
}

// place is the pointer to a schema inside the reader's.
func place(s *js.Schema) string {
	file, pointer, _ := strings.Cut(strings.TrimPrefix(s.Location, base), "#")
	if file == "this" || file == "" {
		file = ""
	}
	if readable, err := url.PathUnescape(pointer); err == nil {
		pointer = readable
	}
	return file + "#" + pointer
}

package jsoncheck

import (
	"math"
	"strings"

	js "github.com/santhosh-tekuri/jsonschema/v6"
)

// applicators are the keywords that apply other schemas to the same value, and those that depend on what these schemas evaluate.
type applicators struct {
	// allOf includes the targets of references.
	allOf                                   []*node
	anyOf, oneOf, not                       *alternatives
	condition, then, otherwise              *node
	unevaluatedProperties, unevaluatedItems *node
	// unresolved says that the schema has a reference whose target is not known.
	unresolved bool
}

func (c *compiler) applicators(s *js.Schema) *applicators {
	a := &applicators{
		allOf: c.each(s.AllOf), anyOf: c.alternatives(s.AnyOf...), oneOf: c.alternatives(s.OneOf...), not: c.alternatives(s.Not),
		condition: c.node(s.If), then: c.node(s.Then), otherwise: c.node(s.Else),
		unevaluatedProperties: c.node(s.UnevaluatedProperties), unevaluatedItems: c.node(s.UnevaluatedItems),
	}
	refer := func(target *js.Schema, isDynamic bool) {
		// The anchors of the drafts' own meta-schemas are not counted in AmbiguousAnchors.
		if isDynamic && (c.AmbiguousAnchors || isMetaSchema(target)) {
			a.unresolved = true
		} else {
			a.allOf = append(a.allOf, c.node(target))
		}
	}
	if s.Ref != nil {
		refer(s.Ref, false)
	}
	if s.RecursiveRef != nil {
		refer(s.RecursiveRef, s.RecursiveRef.RecursiveAnchor)
	}
	if s.DynamicRef != nil {
		refer(s.DynamicRef.Ref, s.DynamicRef.Ref.DynamicAnchor != "")
	}
	hasLists := a.allOf != nil || a.anyOf != nil || a.oneOf != nil
	if !hasLists && !a.unresolved && a.not == nil && a.condition == nil && a.unevaluatedProperties == nil && a.unevaluatedItems == nil {
		return nil
	}
	return a
}

func isMetaSchema(s *js.Schema) bool { return strings.Contains(s.Location, "//json-schema.org/") }

func (w *walk) checkWithApplicators(n *node, at int, seen *evaluated) (end int, result outcome) {
	a := n.applicators
	if a.unresolved {
		seen.addAll()
		return unknownEnd, w.unsure(errDynamicRef)
	}
	forUnevaluated := a.forUnevaluated(kindAt[w.text[at]])
	if forUnevaluated != nil {
		seen.addAll()
		seen = &evaluated{} // What the schemas around this one evaluate does not count here.
	}
	end, result = w.checkOwn(n, at, seen)
	and := func(partEnd int, part outcome) {
		end = max(end, partEnd)
		result = max(result, part)
	}
	for i := 0; i < len(a.allOf) && result != invalid; i++ {
		and(w.check(a.allOf[i], at, seen))
	}
	if a.anyOf != nil && result != invalid {
		and(w.checkAlternatives(a.anyOf, span{1, math.MaxInt}, "violates anyOf", at, seen))
	}
	if a.oneOf != nil && result != invalid {
		and(w.checkAlternatives(a.oneOf, span{1, 1}, "violates oneOf", at, seen))
	}
	if a.not != nil && result != invalid {
		and(w.checkAlternatives(a.not, span{0, 0}, "violates not", at, nil))
	}
	if a.condition != nil && result != invalid {
		and(w.checkConditional(a, at, seen))
	}
	if forUnevaluated != nil && result != invalid {
		and(w.checkUnevaluated(forUnevaluated, at, seen))
	}
	return end, result
}

// try is check for a schema that the value may violate. What such a schema evaluates counts only if the value fits.
func (w *walk) try(n *node, at int, seen *evaluated) (end int, result outcome) {
	var own *evaluated
	if seen != nil {
		own = &evaluated{}
	}
	w.trying++
	end, result = w.check(n, at, own)
	w.trying--
	if result != invalid {
		seen.merge(own, result)
	}
	return end, result
}

// tally counts the outcomes of alternatives, or of the items for contains.
type tally [invalid + 1]int

// judge says whether the number of matches is allowed.
func (w *walk) judge(t tally, allowed span, problem string) outcome {
	certain := t[valid]
	likely := certain + t[assumed]
	possible := likely + t[doubtful]
	switch {
	case certain > allowed.most || possible < allowed.least:
		return w.fail(problem)
	case certain >= allowed.least && possible <= allowed.most:
		return valid
	case likely >= allowed.least && possible <= allowed.most:
		return assumed
	case t[doubtful] > 0:
		return doubtful
	}
	return w.unsure(errAlternatives)
}

func (w *walk) checkAlternatives(a *alternatives, allowed span, problem string, at int, seen *evaluated) (end int, _ outcome) {
	all := w.candidates(a, at)
	switch {
	case allowed.least == 0:
	case len(all) == 0:
		w.fail(problem)
		return unknownEnd, w.failInside(a.discriminator)
	case len(all) == 1: // A violation can then name the place inside the value.
		return w.check(all[0], at, seen)
	}
	var outcomes tally
	for _, alternative := range all {
		alternativeEnd, result := w.try(alternative, at, seen)
		end = max(end, alternativeEnd)
		outcomes[result]++
		isDecided := result == valid && allowed.most == math.MaxInt && seen == nil
		if isDecided || w.budget.Exhausted() {
			break
		}
	}
	return end, w.judge(outcomes, allowed, problem)
}

func (w *walk) checkConditional(a *applicators, at int, seen *evaluated) (end int, _ outcome) {
	_, condition := w.try(a.condition, at, seen)
	switch condition {
	case valid:
		return w.check(a.then, at, seen)
	case invalid:
		return w.check(a.otherwise, at, seen)
	}
	_, then := w.try(a.then, at, seen)
	_, otherwise := w.try(a.otherwise, at, seen)
	switch {
	case then == invalid && otherwise == invalid:
		return unknownEnd, w.fail("violates both then and else")
	case then <= assumed && (condition == assumed || otherwise <= assumed):
		return unknownEnd, assumed
	case condition == doubtful:
		return unknownEnd, doubtful
	}
	return unknownEnd, w.unsure(errAlternatives)
}

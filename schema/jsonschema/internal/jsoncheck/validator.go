// Package jsoncheck validates JSON text against a schema that the JSON Schema library has compiled. The library's own validator needs
// the whole value in memory, and cannot be stopped. This one walks the text, within a budget. The package is pure.
//
// The validators of Kafka's serializers disagree in places, and a record that a serializer accepts must not be rejected. So the
// result for a subschema is an outcome with four values, which not, oneOf and if never turn from uncertain to invalid.
package jsoncheck

import (
	"github.com/go-json-experiment/json/jsontext"

	"github.com/gregor-broker/gregor/schema/schemacheck"
)

// outcome is ordered, so that max gives the outcome of two conditions that must both hold.
type outcome uint8

const (
	valid outcome = iota
	// assumed is valid, although a stricter validator may disagree, for example one that checks formats.
	assumed
	doubtful
	invalid
)

const (
	errPattern        schemacheck.Doubt = "the schema has a pattern that the broker cannot match, for example with a lookahead or a count above 1000"
	errPatternDialect schemacheck.Doubt = "programming languages disagree on whether a pattern matches"
	errAlternatives   schemacheck.Doubt = "a format or a pattern decides among alternatives"
	errDynamicRef     schemacheck.Doubt = "a $dynamicRef or $recursiveRef has several possible targets"
	errDialect        schemacheck.Doubt = "the record violates a keyword that the schema's custom meta-schema may switch off"
	errDependencies   schemacheck.Doubt = "the record violates dependencies, which the schema's draft no longer has"
	errRepeatedName   schemacheck.Doubt = "an object has the same property twice"
	errNumber         schemacheck.Doubt = "the verdict depends on how a number is rounded"
	errManyItems      schemacheck.Doubt = "an array has too many items to check uniqueItems"
)

// deepest bounds the subschemas that are open at once, and with them the stack.
const deepest = 1000

// Validator implements schemacheck.Validator.
type Validator struct {
	root    *node
	options Options
	size    int
}

// Size implements schemacheck.Validator.
func (v *Validator) Size() int { return v.size }

// Validate implements schemacheck.Validator.
func (v *Validator) Validate(payload []byte, budget *schemacheck.Budget) error {
	if err := schemacheck.WellFormedJSON(payload, budget); err != nil {
		return err
	}
	w := walk{text: payload, budget: budget}
	_, result := w.check(v.root, w.next(0), nil)
	switch {
	case budget.Exhausted():
		return schemacheck.ErrBudget
	case result == doubtful:
		return w.doubt
	case result == invalid:
		return v.confirm(w.violation, payload, budget)
	}
	return nil
}

// confirm looks for the rare reasons to doubt a violation, so that valid records do not pay for that search.
func (v *Validator) confirm(violation schemacheck.Invalid, payload []byte, budget *schemacheck.Budget) error {
	const costPerByte = 16
	switch {
	case v.options.CustomDialect:
		return errDialect
	case !budget.Spend(costPerByte * len(payload)):
		return schemacheck.ErrBudget
	case !jsontext.Value(payload).IsValid(jsontext.AllowInvalidUTF8(true)):
		return errRepeatedName // Parsers keep the last of the values, and the violation may be in another one.
	}
	return &violation
}

// walk is the validation of one well-formed text. Its methods take the position of a value. Those that return the value's end may return
// unknownEnd instead.
//
// When the budget is exhausted, checks return invalid, because that ends the walk soonest. Validate then ignores the outcome.
type walk struct {
	text   []byte
	budget *schemacheck.Budget
	depth  int
	// trying is above 0 inside a subschema that may fail, where paths are not worth their allocations.
	trying int
	// violation and doubt explain the latest outcome of their kind.
	violation schemacheck.Invalid
	doubt     schemacheck.Doubt
}

const unknownEnd = 0

func (w *walk) fail(problem string) outcome {
	w.violation = schemacheck.Invalid{Problem: problem}
	return invalid
}

// failInside adds a name to the path of the violation.
func (w *walk) failInside(name string) outcome {
	if w.trying == 0 {
		w.violation.Prepend(name)
	}
	return invalid
}

func (w *walk) unsure(why schemacheck.Doubt) outcome {
	w.doubt = why
	return doubtful
}

// check applies a schema, which may be nil, to a value. It adds the properties or items that the schema evaluates to seen, unless seen
// is nil.
func (w *walk) check(n *node, at int, seen *evaluated) (end int, result outcome) {
	switch {
	case n == nil:
		return unknownEnd, valid
	case !w.budget.Spend(schemacheck.StepCost):
		return unknownEnd, invalid
	case w.depth >= deepest:
		seen.addAll()
		return unknownEnd, w.unsure(schemacheck.ErrDepth)
	}
	w.depth++
	if n.applicators == nil {
		end, result = w.checkOwn(n, at, seen)
	} else {
		end, result = w.checkWithApplicators(n, at, seen)
	}
	w.depth--
	return end, result
}

// checkOwn checks the keywords that apply no other schema to the same value.
func (w *walk) checkOwn(n *node, at int, seen *evaluated) (end int, result outcome) {
	kind := kindAt[w.text[at]]
	switch {
	case n.types == 0:
		return unknownEnd, w.fail("is not allowed by the schema")
	case n.types&kind == 0:
		return unknownEnd, w.fail(n.typeProblem)
	case kind == number:
		end, result = w.checkNumber(n, at)
	case kind == text && n.text != nil:
		end, result = w.checkString(n.text, at)
	case kind == object && n.object != nil:
		end, result = w.checkObject(n.object, at, seen)
	case kind == array && n.array != nil:
		end, result = w.checkArray(n.array, at, seen)
	}
	for i := 0; i < len(n.choices) && result != invalid; i++ {
		result = max(result, w.checkChoice(&n.choices[i], at))
	}
	return end, result
}

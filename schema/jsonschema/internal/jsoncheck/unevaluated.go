package jsoncheck

import "github.com/gregor-broker/gregor/schema/schemacheck"

// evaluated is a set of the properties or items of one value, by their position. Changes of a nil set do nothing.
type evaluated struct {
	bits []uint64
	all  bool
	// certainty is the worst outcome of the schemas that have added to the set. If it is not valid, the set may be too large.
	certainty outcome
}

func (e *evaluated) add(position int) {
	if e != nil {
		e.addBits(position/64, 1<<(position%64))
	}
}

func (e *evaluated) addBits(word int, bits uint64) {
	for len(e.bits) <= word {
		e.bits = append(e.bits, 0)
	}
	e.bits[word] |= bits
}

func (e *evaluated) addAll() {
	if e != nil {
		e.all = true
	}
}

// dependOn notes that a part of the set is only as certain as an outcome.
func (e *evaluated) dependOn(result outcome) {
	if e != nil {
		e.certainty = max(e.certainty, result)
	}
}

func (e *evaluated) merge(other *evaluated, result outcome) {
	if e == nil {
		return
	}
	for word, bits := range other.bits {
		e.addBits(word, bits)
	}
	e.all = e.all || other.all
	e.dependOn(max(result, other.certainty))
}

func (e *evaluated) has(position int) bool {
	return e.all || position/64 < len(e.bits) && e.bits[position/64]&(1<<(position%64)) != 0
}

func (a *applicators) forUnevaluated(kind kinds) *node {
	switch kind {
	case object:
		return a.unevaluatedProperties
	case array:
		return a.unevaluatedItems
	}
	return nil
}

// checkUnevaluated applies a schema to the properties or items that no other schema has evaluated.
func (w *walk) checkUnevaluated(n *node, at int, seen *evaluated) (end int, result outcome) {
	isObject := kindAt[w.text[at]] == object
	result = seen.certainty
	at = w.next(at + 1)
	for position := 0; kindAt[w.text[at]] != 0; position++ {
		if !w.budget.Spend(schemacheck.StepCost) {
			return unknownEnd, invalid
		}
		if isObject {
			at = w.next(w.endOf(at, unknownEnd))
		}
		valueEnd, value := unknownEnd, valid
		if !seen.has(position) {
			valueEnd, value = w.try(n, at, nil)
		}
		switch {
		case value == invalid && isObject:
			return unknownEnd, w.failAtProperty("violates unevaluatedProperties", position)
		case value == invalid:
			w.fail("violates unevaluatedItems")
			return unknownEnd, w.failInItem(position)
		}
		result = max(result, value)
		at = w.next(w.endOf(at, valueEnd))
	}
	return at + 1, result
}

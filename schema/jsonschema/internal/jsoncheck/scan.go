package jsoncheck

import (
	"bytes"

	"github.com/go-json-experiment/json/jsontext"
)

// The functions in this file find their way through a text that is known to be well-formed.

// kinds is a set of JSON types.
type kinds uint8

const (
	null kinds = 1 << iota
	boolean
	integer
	fraction
	text
	array
	object

	number   = integer | fraction
	anything = null | boolean | number | text | array | object
)

var kindNamed = map[string]kinds{"null": null, "boolean": boolean, "integer": integer, "number": number, "string": text, "array": array, "object": object}

// kindAt has the kind of a value by its first byte, and 0 for a closing bracket.
var kindAt = [256]kinds{
	'n': null, 't': boolean, 'f': boolean, '"': text, '[': array, '{': object, '-': number,
	'0': number, '1': number, '2': number, '3': number, '4': number, '5': number, '6': number, '7': number, '8': number, '9': number,
}

var (
	isSeparator = [256]bool{' ': true, '\t': true, '\r': true, '\n': true, ',': true, ':': true}
	endsLiteral = [256]bool{' ': true, '\t': true, '\r': true, '\n': true, ',': true, ']': true, '}': true}
)

// next returns the position of the next value, name or closing bracket.
func (w *walk) next(at int) int {
	const usualIndent = 16 // is part of the cost of a step
	start := at
	for isSeparator[w.text[at]] {
		at++
	}
	if at-start > usualIndent {
		w.budget.Spend(at - start)
	}
	return at
}

// endOf returns the end of a value, and scans the value unless a check has found its end.
func (w *walk) endOf(at, known int) (end int) {
	if known != unknownEnd {
		return known
	}
	switch kindAt[w.text[at]] {
	case text:
		end, _ = stringEnd(w.text, at)
	case array, object:
		end = containerEnd(w.text, at)
	default:
		end = literalEnd(w.text, at)
	}
	w.budget.Spend(end - at)
	return end
}

func literalEnd(b []byte, at int) int {
	for at < len(b) && !endsLiteral[b[at]] {
		at++
	}
	return at
}

func stringEnd(b []byte, at int) (end int, hasEscapes bool) {
	for at++; b[at] != '"'; at++ {
		if b[at] == '\\' {
			hasEscapes = true
			at++
		}
	}
	return at + 1, hasEscapes
}

func containerEnd(b []byte, at int) int {
	for open := 0; ; {
		switch b[at] {
		case '"':
			at, _ = stringEnd(b, at)
			continue
		case '[', '{':
			open++
		case ']', '}':
			open--
		}
		at++
		if open == 0 {
			return at
		}
	}
}

// readString returns the content of a string. It allocates only for a string with escapes.
func (w *walk) readString(at int) (content []byte, end int) {
	const unquoteCost = 8
	end, hasEscapes := stringEnd(w.text, at)
	w.budget.Spend(end - at)
	if !hasEscapes || !w.budget.Spend(unquoteCost*(end-at)) {
		return w.text[at+1 : end-1], end
	}
	// The only possible error is half of a surrogate pair, which becomes U+FFFD.
	content, _ = jsontext.AppendUnquote(make([]byte, 0, end-at), w.text[at:end])
	return content, end
}

// splitExponent returns the parts of a number before and after its e.
func splitExponent(literal []byte) (mantissa, exponent []byte) {
	if e := bytes.IndexAny(literal, "eE"); e >= 0 {
		return literal[:e], literal[e+1:]
	}
	return literal, nil
}

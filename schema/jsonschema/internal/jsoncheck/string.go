package jsoncheck

import (
	"unicode/utf8"

	js "github.com/santhosh-tekuri/jsonschema/v6"
)

type stringRules struct {
	length  span
	pattern *pattern
	// hasFormat is for a format that only some serializers check. Python's accepts a date-time without a zone, for example.
	hasFormat bool
}

func (c *compiler) stringRules(s *js.Schema) *stringRules {
	r := stringRules{length: spanOf(s.MinLength, s.MaxLength), hasFormat: s.Format != nil}
	if s.Pattern != nil {
		r.pattern = c.pattern(s.Pattern)
	}
	if r == (stringRules{length: unlimited}) {
		return nil
	}
	return &r
}

func (w *walk) checkString(r *stringRules, at int) (end int, result outcome) {
	content, end := w.readString(at)
	if r.length != unlimited {
		w.budget.Spend(len(content))
		result = w.checkCount(utf8.RuneCount(content), r.length, "violates minLength", "violates maxLength")
	}
	if r.pattern != nil && result != invalid {
		result = w.match(r.pattern, content)
	}
	if r.hasFormat {
		result = max(result, assumed)
	}
	return end, result
}

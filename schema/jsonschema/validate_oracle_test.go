package jsonschema

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/go-json-experiment/json/jsontext"
	js "github.com/santhosh-tekuri/jsonschema/v6"
	"pgregory.net/rapid"

	"github.com/gregor-broker/gregor/tests/kit/verdicts"
)

// compareWithLibrary returns "valid", "invalid", or "" if the verdicts cannot be compared.
func compareWithLibrary(t interface{ Fatalf(string, ...any) }, s *schema, record []byte) string {
	verdict := verdicts.Of(s.compileValidator(), record)
	isRejected := verdicts.Problem(verdict) != ""
	if !json.Valid(record) || !utf8.Valid(record) {
		if !isRejected {
			t.Fatalf("%q is not JSON, but the validator says %v", record, verdict)
		}
		return "invalid"
	}
	if _, err := parseTree(string(record)); err != nil || verdict != nil && !isRejected {
		return "" // The library has no limit on numbers, and a doubt is never wrong.
	}
	value, _ := js.UnmarshalJSON(bytes.NewReader(record))
	checks := &checkCounter{unmatched: map[string]bool{}}
	if checks.add(s.root, value, 0); checks.count > maxChecks || slices.ContainsFunc(dropBesideRefs(s.root), hasUnmatchedPattern) {
		return ""
	}
	err := s.root.Validate(value)
	mayBeLenient := strings.Contains(s.canonical, `"format"`) || !jsontext.Value(record).IsValid() // with repeated names
	switch {
	case isRejected && err == nil, !isRejected && err != nil && !mayBeLenient:
		t.Fatalf("%s, %s: the validator says %v, and the library %v", s.canonical, record, verdict, err)
	case isRejected:
		return "invalid"
	}
	return "valid"
}

// hasUnmatchedPattern finds a pattern that the library does not match. The validator's limit on patterns is higher.
func hasUnmatchedPattern(s *js.Schema) bool {
	all := append(slices.Collect(maps.Keys(s.PatternProperties)), s.Pattern)
	return slices.ContainsFunc(all, func(re js.Regexp) bool { return re != nil && re.(*pattern).re == nil })
}

func drawJSON(t *rapid.T, depth int) string {
	kind := rapid.IntRange(0, min(depth, 1)*2).Draw(t, "kind")
	if kind == 0 {
		return rapid.SampledFrom(strings.Fields(`null true false 0 -0.0 1 1.0 10e-1 1.5 2 -3 1e2 "" "a" "\u0061" "ab" "b" "é\"]"`)).Draw(t, "scalar")
	}
	var parts []string
	for _, name := range rapid.SliceOfDistinct(rapid.SampledFrom([]string{"a", "b", "c", "ab"}), rapid.ID[string]).Draw(t, "names") {
		if kind == 1 {
			parts = append(parts, drawJSON(t, depth-1))
		} else {
			parts = append(parts, fmt.Sprintf("%q : %s", name, drawJSON(t, depth-1)))
		}
	}
	if kind == 1 {
		return "[" + strings.Join(parts, ",") + "]"
	}
	return "{ " + strings.Join(parts, " ,\n") + "}"
}

const discriminated = `[{"properties":{"a":{"const":V},"b":S}},{"allOf":[S,{"properties":{"a":{"enum":[V,V]}}}]},{"properties":{"a":{"const":V}}}]`

// keywordValues has the values of each keyword, in which S stands for a schema and V for any value.
var keywordValues = map[string]string{
	"type": `"integer" "number" "object" "array" "null" ["string","boolean"]`, "const": `V`, "enum": `[V,V,V]`,
	"minimum": `1 1.5`, "maximum": `0 1`, "exclusiveMinimum": `0 1`, "exclusiveMaximum": `1.5 2`, "multipleOf": `0.5 2`,
	"minLength": `1 2`, "maxLength": `1 3`, "pattern": `"^a" "b$"`,
	"properties": `{"a":S} {"b":S,"c":S} {"ab":{"$ref":"#"}}`, "patternProperties": `{"^a":S} {"a":S,"b":S}`, "additionalProperties": `S`,
	"propertyNames": `S`, "required": `["a"] ["b","c"]`, "minProperties": `1 2`, "maxProperties": `1 2`, "unevaluatedProperties": `false S`,
	"dependencies": `{"a":["b"],"c":S}`, "dependentRequired": `{"a":["c"]}`, "dependentSchemas": `{"a":S}`,
	"items": `S {"$ref":"#"}`, "prefixItems": `[S] [S,S]`, "contains": `S`, "minContains": `0 2`, "maxContains": `1`,
	"minItems": `1 2`, "maxItems": `1 2`, "uniqueItems": `true`, "unevaluatedItems": `false S`,
	"allOf": `[S,S]`, "anyOf": `[S,S] ` + discriminated, "oneOf": `[S,S] [S,S,S] [{"type":"null"},S] ` + discriminated,
	"not": `S`, "if": `S S,"then":S S,"then":S,"else":S`,
}

// drawKeywords draws the members of a schema. Unlike randomSchema, it has all keywords, and few at a time, so that many records fit.
func drawKeywords(t *rapid.T, depth int) string {
	var b strings.Builder
	shuffled := rapid.Permutation(slices.Sorted(maps.Keys(keywordValues))).Draw(t, "keywords")
	for _, keyword := range shuffled[len(shuffled)-2-depth:] {
		fmt.Fprintf(&b, ",%q:", keyword)
		for _, c := range rapid.SampledFrom(strings.Fields(keywordValues[keyword])).Draw(t, keyword) {
			switch {
			case c == 'V':
				b.WriteString(drawJSON(t, 1))
			case c == 'S' && depth == 0:
				fmt.Fprint(&b, rapid.Bool().Draw(t, "allows"))
			case c == 'S':
				b.WriteString("{" + drawKeywords(t, depth-1) + "}")
			default:
				b.WriteRune(c)
			}
		}
	}
	return b.String()[1:]
}

func TestValidatorAgreesWithTheLibrary(t *testing.T) {
	outcomes := map[string]int{}
	rapid.Check(t, func(t *rapid.T) {
		draft := rapid.SampledFrom([]*js.Draft{js.Draft2020, js.Draft2019, js.Draft7}).Draw(t, "draft")
		s := parseText(t, fmt.Sprintf(`{"$schema":%q,%s}`, draft, drawKeywords(t, 2)))
		for range 20 {
			record := []byte(drawJSON(t, 2))
			outcomes[compareWithLibrary(t, s, record)]++
			compareWithLibrary(t, s, verdicts.Damage(t, record))
		}
	})
	if min(outcomes["valid"], outcomes["invalid"]) <= 5*outcomes[""] {
		t.Errorf("too few verdicts were compared: %v", outcomes)
	}
}

func FuzzValidator(f *testing.F) {
	for _, c := range verdictCases {
		f.Add(c.schema, []byte(c.record))
	}
	f.Fuzz(func(t *testing.T, text string, record []byte) {
		if s, err := (Format{}).Parse(text, nil); err == nil {
			compareWithLibrary(t, s.(*schema), record)
		}
	})
}

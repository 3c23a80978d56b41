package jsonschema

import (
	"fmt"
	"strings"
	"testing"

	"github.com/gregor-broker/gregor/schema/schemacheck"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
	"github.com/gregor-broker/gregor/tests/kit/verdicts"
)

const latestDraft = `"$schema":"https://json-schema.org/draft/2020-12/schema",`

// verdictCases have the start of the verdict's text, or "" for a valid record.
var verdictCases = []struct{ schema, record, want string }{
	{`{}`, ` {"a" : [1 , "\ud800"] }` + "\r\n", ""},
	{`{}`, ``, "the payload is not JSON"},
	{`{}`, `{"a":NaN}`, "the payload is not JSON"},
	{`{}`, `{} {}`, "the payload is not JSON"},
	{`{}`, "\"\xff\"", "the payload is not JSON in UTF-8"},
	{`{}`, "\ufeff{}", "the payload is not JSON, because it begins with a byte order mark"},
	{`{}`, "\x00\x00\x00\x00\x01{}", "the payload is not JSON, and seems to begin with a schema id"},
	{`{"properties":{"a":{"items":{"minimum":1}}}}`, `{"\u0061":[1,0]}`, "/a/1 violates minimum"},
	{`{"oneOf":[{"type":"null"},{"required":["a"]}]}`, `{}`, "/a is required"},
	{`{"items":{"type":"integer"}}`, `[1.0,1e2,150e-1,-0.0,15e-1]`, "/4 violates type (integer)"},
	{`{"const":{"a":[10,"é"],"b":null}}`, `{"b":null,"a":[1.00e1,"\u00e9"]}`, ""},
	{`{"const":{"a":[1,2]}}`, `{"a":[2,1]}`, "the payload violates const"},
	{`{"uniqueItems":true}`, `[9007199254740992,9007199254740993,"1",1,-1,true,[],{}]`, ""},
	{`{"uniqueItems":true}`, `[{"a":1,"b":2},{"b":2.0,"a":1}]`, "the payload violates uniqueItems"},
	{`{"multipleOf":0.01}`, `19.99`, ""},
	{`{"pattern":"^[a-zA-Z0-9_-]{1,1000}$"}`, `"!!"`, "the payload violates pattern"},
	{`{"pattern":"^[\\p{L} ]{1,255}$"}`, `"!!"`, "the payload violates pattern"},
	{`{"pattern":"^(abcdefghij){1000}$"}`, `"!!"`, "doubt: the schema has a pattern"},
	{`{"properties":{"a":{"type":"string","nullable":true},"b":{"type":"string"}}}`, `{"a":null,"b":null}`, "/b violates type"},
	{`{"oneOf":[{"properties":{"kind":{"const":1}}},{"properties":{"kind":{"enum":[2,3]}},"required":["a"]}]}`, `{"b":[],"kind":3.0}`, "/a is required"},
	{`{"oneOf":[{"properties":{"kind":{"const":1}}},{"properties":{"kind":{"const":2}}}]}`, `{"kind":"secret"}`, "/kind violates oneOf"},
	{`{"exclusiveMaximum":9223372036854775808}`, `9223372036854775807`, ""},

	// A name that is not in the schema is data.
	{`{"additionalProperties":{"type":"string"}}`, `{"secret":1}`, "/* violates type"},
	{`{"properties":{"a":{}},"additionalProperties":false}`, `{"a":1,"secret":1}`, "the payload violates additionalProperties with its property number 2"},
	{`{"propertyNames":{"maxLength":1}}`, `{"secret":1}`, "the payload violates propertyNames"},
	{`{` + latestDraft + `"allOf":[{"properties":{"a":{}}}],"unevaluatedProperties":false}`, `{"a":1,"secret":1}`, "the payload violates unevaluatedProperties"},

	// Some serializer writes each of these records.
	{`{"format":"date-time"}`, `"2027-01-03T09:00:00"`, ""},
	{`{"prefixItems":[{"type":"integer"}],"items":false}`, `[1]`, ""},
	{`{"pattern":"^\\w+$"}`, `"Jürgen"`, "doubt: programming languages disagree"},
	{`{"not":{"pattern":"\\W"}}`, `"Jürgen"`, "doubt: a format or a pattern"},
	{`{"pattern":"^a$"}`, `"a\n"`, "doubt: programming languages disagree"},
	{`{"pattern":"^(?!b)"}`, `"a"`, "doubt: the schema has a pattern"},
	{`{"oneOf":[{"format":"date"},{"format":"email"}]}`, `"2027-01-03"`, "doubt: a format or a pattern"},
	{`{"type":"string","nullable":true}`, `null`, ""},
	{`{"oneOf":[{"type":"null"},{"type":"string","nullable":true}]}`, `null`, ""},
	{`{"maximum":0.1}`, `0.10000000000000001`, "doubt: the verdict depends on how a number is rounded"},
	{`{"properties":{"a":{"type":"integer"}}}`, `{"a":"x","a":1}`, "doubt: an object has the same property twice"},
	{`{` + latestDraft + `"dependencies":{"a":["b"]}}`, `{"a":1}`, "doubt: the record violates dependencies"},
	{`{"$schema":"https://example.org/meta","minimum":1}`, `0`, "doubt: the record violates a keyword"},

	// A doubt does not hide a violation.
	{`{"items":{"type":"string","pattern":"^(?!b)"}}`, `["a",1]`, "/1 violates type"},
	{`{"pattern":"^\\w+$"}`, `"a secret"`, "the payload violates pattern"},
}

func TestValidatorVerdicts(t *testing.T) {
	for _, c := range verdictCases {
		got := verdicts.Text(parseText(t, c.schema).Validator(), c.record)
		if !strings.HasPrefix(got, c.want) || c.want == "" && got != "" || strings.Contains(got, "secret") {
			t.Errorf("%s, %s: %q, want %q", c.schema, c.record, got, c.want)
		}
	}
}

func TestValidatorDoesNotAllocate(t *testing.T) {
	s := parseText(t, `{"items":{"$ref":"#/definitions/line"},"definitions":{"line":{"required":["id"],"additionalProperties":false,"properties":{
		"id":{"maxLength":9},"state":{"enum":["NEW",2]},"price":{"oneOf":[{"type":"null"},{"type":"number","minimum":0}]}}}}}`)
	verdicts.WantNoAllocations(t, s.Validator(), []byte(`[{"id":"o-1","state":"NEW","price":12.5},{"id":"o-2","state":2,"price":null}]`))
}

func TestUsualSchemasFitTheBudget(t *testing.T) {
	const label = `[a-zA-Z0-9](?:[a-zA-Z0-9-]{0,61}[a-zA-Z0-9])?`
	eventTypes := joined(200, func(i int) string {
		return fmt.Sprintf(`{"allOf":[{"properties":{"at":{"enum":["web"]},"total":{"multipleOf":0.01},"type":{"const":"event-%d"}}}]}`, i)
	})
	for item, value := range map[string]string{
		`{"properties":{"a":{"pattern":"[a-z0-9]{1,255}"},"b":{"pattern":"a[ab]{20}c"},"c":{"pattern":"^[a-z0-9-]{1,200}$"}}}`: `{"c":"after-costly-patterns"}`,

		`{"oneOf":[` + eventTypes + `]}`: `{"at":"web","total":19.99,"type":"event-150"}`,

		`{"pattern":"^[a-zA-Z0-9.!#$%&'*+/=?^_{|}~-]+@` + label + `(?:\\.` + label + `)*$"}`: `"orders@mail.example.org"`,

		`{"pattern":"^[0-9a-fA-F]{8}-[0-9a-fA-F]{4}-[0-9a-fA-F]{4}-[0-9a-fA-F]{4}-[0-9a-fA-F]{12}$"}`: `"123e4567-e89b-12d3-a456-426614174000"`,

		`{"pattern":"^[a-zA-Z0-9._%+-]+@[a-zA-Z0-9.-]+\\.[a-zA-Z]{2,}$"}`: `"orders@example.org"`,
		`{"pattern":"^[a-z ]{1,255}$"}`:                                   `"some words"`,
		`{"multipleOf":0.01,"minimum":0}`:                                 `19.99`,
	} {
		record := "[" + strings.Repeat(value+",", 5000) + value + "]"
		if got := verdicts.Text(parseText(t, `{"items":`+item+`}`).Validator(), record); got != "" {
			t.Errorf("%s: %s", item, got)
		}
	}
}

func TestAnExhaustedBudgetStillChecksTheSyntax(t *testing.T) {
	budget := schemacheck.NewBudget(0, nil)
	budget.Spend(1 << 30)
	if err := parseText(t, `{}`).Validator().Validate([]byte("text"), &budget); verdicts.Problem(err) != "is not JSON" {
		t.Error(err)
	}
}

func TestValidatorIsBounded(t *testing.T) {
	size := testutil.Size(16<<10, 128<<10)
	doubling := func(keyword, leaf string) string {
		levels := joined(40, func(i int) string {
			return fmt.Sprintf(`"d%d":{"%s":[{"$ref":"#/$defs/d%d"},{"$ref":"#/$defs/d%[3]d"}]}`, i+1, keyword, i)
		})
		return `{` + latestDraft + `"$ref":"#/$defs/d40","unevaluatedItems":true,"$defs":{"d0":` + leaf + `,` + levels + `}}`
	}
	list := func(item string) string { return "[" + strings.Repeat(item+",", size/(len(item)+1)) + item + "]" }
	spaces, letters := strings.Repeat(" ", size), `"`+strings.Repeat("a", size)+`"`
	for name, c := range map[string]struct{ schema, record string }{
		"references":       {doubling("allOf", `{"type":"integer"}`), "1" + spaces},
		"alternatives":     {doubling("anyOf", `false`), "[]" + spaces},
		"white space":      {doubling("allOf", `{"maxItems":1}`), "[" + spaces + "]"},
		"escapes":          {doubling("allOf", `{"minLength":1}`), `"` + strings.Repeat(`\n`, size/2) + `"`},
		"unique items":     {doubling("anyOf", `{"uniqueItems":true}`), list("1")},
		"constants":        {doubling("anyOf", `{"const":[]}`), list("{}")},
		"huge exponents":   {`{"items":{"multipleOf":1e-300}}`, list("1e400")},
		"tiny numbers":     {`{"items":{"minimum":0}}`, list("4e-324")},
		"a costly pattern": {`{"pattern":"(a?){200}a{200}b"}`, letters},
		"many matches":     {`{"items":{"pattern":"(a?){200}a{200}b|a$"}}`, list(`"aaaaaaaaaaaaaaaaaaaaaaaa"`)},
	} {
		t.Run(name, func(t *testing.T) {
			verdicts.WantBounded(t, parseText(t, c.schema).Validator(), []byte(c.record), schemacheck.ErrBudget)
		})
	}
	deep := strings.Repeat("[", 9000) + letters + strings.Repeat("]", 9000)
	for _, schema := range []string{`{"items":{"$ref":"#"}}`, `{"const":[]}`, `{"allOf":[{"$ref":"#"}]}`} {
		verdicts.WantBounded(t, parseText(t, schema).Validator(), []byte(deep), schemacheck.ErrDepth)
	}
}

package jsonschema

import (
	"strings"
	"testing"

	"github.com/gregor-broker/gregor/schema/registry"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

func ref(name, text string, refs ...registry.Reference) registry.Reference {
	return registry.Reference{Name: name, Source: &registry.Source{Text: text, References: refs}}
}

func TestCanonicalTextKeepsWhatUsersWrote(t *testing.T) {
	for _, tc := range []struct{ text, canonical, normalized string }{
		{"\ufeff{\r\n \"type\" : \"object\",\t\"title\": \"\\u00e9<\\/\" }", `{"type":"object","title":"é</"}`, `{"title":"é</","type":"object"}`},
		{`{"minimum": 1.50, "maximum": 1e3}`, `{"minimum":1.50,"maximum":1e3}`, `{"maximum":1000,"minimum":1.5}`},
		{`{"default": {"b": [true, null], "a": -0.00125e1}}`, `{"default":{"b":[true,null],"a":-0.00125e1}}`, `{"default":{"a":-0.0125,"b":[true,null]}}`},
		{`{"title": "a", "type": "null", "title": "b"}`, `{"title":"b","type":"null"}`, `{"title":"b","type":"null"}`},
		{` true `, `true`, `true`},
	} {
		s := parseText(t, tc.text)
		if s.Canonical() != tc.canonical || s.Normalized() != tc.normalized {
			t.Errorf("%s\nhas the canonical text %s\nand normalized %s", tc.text, s.Canonical(), s.Normalized())
		}
	}
}

// TestOldHabits has what other registries overlook in schemas that people wrote by hand.
func TestOldHabits(t *testing.T) {
	for name, text := range map[string]string{
		"required in a property": `{"properties":{"a":{"type":"string","required":true}}}`,
		"none required":          `{"$schema":"http://json-schema.org/draft-04/schema#","required":[]}`,
		"required twice":         `{"required":["a","a"]}`,
		"a value twice":          `{"enum":["a",1,"a",1.0]}`,
		"unknown keywords":       `{"javaType":"a.B","options":{"x":1},"id":"urn:a"}`,
		"unknown format":         `{"type":"string","format":"color"}`,
	} {
		t.Run(name, func(t *testing.T) { parseText(t, text) })
	}
	// A property may be called like a keyword.
	writer := parseText(t, `{"properties":{"required":true,"enum":false},"additionalProperties":false}`)
	if reasons := parseText(t, `{"properties":{"enum":false},"additionalProperties":false}`).Incompatible(writer); len(reasons) != 1 || !strings.Contains(reasons[0], `"required"`) {
		t.Fatalf("reasons %q", reasons)
	}
}

func TestReferences(t *testing.T) {
	address := ref("address.json", `{"type":"object","properties":{"zip":{"$ref":"#/definitions/zip"}},"definitions":{"zip":{"type":"string"}}}`)
	for name, tc := range map[string]struct {
		text string
		refs []registry.Reference
	}{
		"relative":        {`{"properties":{"a":{"$ref":"address.json"}}}`, []registry.Reference{address}},
		"a part":          {`{"properties":{"a":{"properties":{"zip":{"$ref":"address.json#/definitions/zip"}}}}}`, []registry.Reference{address}},
		"beside the $id":  {`{"$id":"http://example.com/schemas/user.json","properties":{"a":{"$ref":"address.json"}}}`, []registry.Reference{address}},
		"by URL":          {`{"properties":{"a":{"$ref":"http://example.com/address.json"}}}`, []registry.Reference{{Name: "http://example.com/address.json", Source: address.Source}}},
		"with an odd one": {`{"properties":{"a":{"$ref":"my%20address.json"}}}`, []registry.Reference{{Name: "my address.json", Source: address.Source}, ref("x", "no schema")}},
		"of references":   {`{"properties":{"a":{"$ref":"outer"}}}`, []registry.Reference{ref("outer", `{"$ref":"address.json"}`, address)}},
	} {
		t.Run(name, func(t *testing.T) {
			s := parseText(t, tc.text, tc.refs...)
			wrong := parseText(t, `{"properties":{"a":{"type":"object","properties":{"zip":{"type":"integer"}}}}}`)
			if reasons := strings.Join(wrong.Incompatible(s), "\n"); !strings.Contains(reasons, `"type" of #/properties/a/properties/zip is integer`) {
				t.Fatalf("reasons %q", reasons)
			}
		})
	}
}

func TestErrorsNameThePlace(t *testing.T) {
	deep := strings.Repeat(`{"not":`, maxNesting+1) + "{}" + strings.Repeat("}", maxNesting+1)
	for name, tc := range map[string]struct {
		text string
		refs []registry.Reference
		want string
	}{
		"no JSON":          {text: "{\n\"type\": }", want: "line 2"},
		"cut off":          {text: `{"type":"string"`, want: "not JSON"},
		"two":              {text: `{} {}`, want: "after the end"},
		"empty":            {text: "\n", want: "empty"},
		"UTF-16":           {text: "{\x00}\x00", want: "not UTF-8"},
		"unknown type":     {text: `{"properties":{"a":{"type":"strin"}}}`, want: "#/properties/a/type"},
		"a list":           {text: `[]`, want: "#"},
		"nowhere":          {text: `{"$ref":"#/definitions/a"}`, want: "definitions/a"},
		"file":             {text: `{"$ref":"file:///etc/passwd"}`, want: `refers to "file:///etc/passwd", and has no reference`},
		"network":          {text: `{"$ref":"http://127.0.0.1/a.json"}`, want: "has no reference of that name"},
		"a bad reference":  {text: `{"$ref":"a"}`, refs: []registry.Reference{ref("a", "{")}, want: `reference "a"`},
		"deep":             {text: deep, want: "levels deep"},
		"many":             {text: `{"enum":[` + strings.Repeat("{},", maxObjects) + `{}]}`, want: "objects"},
		"long":             {text: strings.Repeat(" ", maxText+1), want: "are allowed"},
		"a long number":    {text: `{"minimum":1e1000000000}`, want: "out of range"},
		"a wrong pattern":  {text: `{"pattern":"(a"}`, want: "missing closing )"},
		"exclusive as was": {text: `{"minimum":1,"exclusiveMinimum":true}`, want: "#/exclusiveMinimum"},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := Format{}.Parse(tc.text, tc.refs)
			if err == nil || !strings.Contains(err.Error(), tc.want) || strings.Contains(err.Error(), base) {
				t.Fatalf("got %v, want it to say %q", err, tc.want)
			}
		})
	}
}

// TestIntricateSchemasAreRefused has alternatives that multiply: what cannot be judged in bounded
// work is not compatible, and says why.
func TestIntricateSchemasAreRefused(t *testing.T) {
	testutil.OnlyInFull(t, "computes with large data")
	build := func(last string) string {
		var b strings.Builder
		b.WriteString(`{"$ref":"#/definitions/d0","definitions":{`)
		for i := range 26 {
			at, next := string(rune('a'+i)), `{"$ref":"#/definitions/d`+string(rune('a'+i))+`"}`
			name := "d0"
			if i > 0 {
				name = "d" + string(rune('a'+i-1))
			}
			b.WriteString(`"` + name + `":{"anyOf":[{"required":["` + at + `"],"allOf":[` + next + `]},{"minProperties":` + string(rune('1'+i%9)) + `,"allOf":[` + next + `]}]},`)
		}
		b.WriteString(`"dz":` + last + `}}`)
		return b.String()
	}
	writer, reader := parseText(t, build(`{"maxProperties":5}`)), parseText(t, build(`{"maxProperties":4}`))
	if reasons := reader.Incompatible(writer); len(reasons) == 0 {
		t.Fatal("a schema that allows less is said to be compatible")
	}
	if reasons := writer.Incompatible(reader); len(reasons) > 0 && !strings.Contains(reasons[0], "too many alternatives") {
		t.Fatalf("reasons %q", reasons)
	}
}

// FuzzParse holds what the registry relies on for every text that is taken: the canonical text
// stands for the same schema, and each schema can read itself.
func FuzzParse(f *testing.F) {
	f.Add(`{"$schema":"https://json-schema.org/draft/2020-12/schema","$defs":{"a":{"$anchor":"x","prefixItems":[{},true]}},"$ref":"#x","unevaluatedItems":false}`)
	f.Add(`{"$schema":"https://json-schema.org/draft/2019-09/schema","$recursiveAnchor":true,"properties":{"a":{"$recursiveRef":"#"}},"dependentSchemas":{"a":{"required":["b"]}}}`)
	f.Add(`{"$schema":"http://json-schema.org/draft-04/schema#","id":"http://a/b","type":["object","null"],"minimum":1,"exclusiveMinimum":true}`)
	f.Add(`{"oneOf":[{"enum":[1,{"a":[null]}]},{"patternProperties":{"^a":false},"not":{"const":1e2}}],"if":{"contains":{}},"then":{"uniqueItems":true}}`)
	f.Add(`{"allOf":[{"$ref":"#/definitions/a"}],"definitions":{"a":{"anyOf":[{"items":{"$ref":"#"}},{"dependencies":{"a":["b"],"c":{}}}]}}}`)
	f.Fuzz(func(t *testing.T, text string) {
		parsed, err := Format{}.Parse(text, nil)
		if err != nil {
			return
		}
		again := parseText(t, parsed.Canonical())
		if again.Canonical() != parsed.Canonical() || again.Normalized() != parsed.Normalized() {
			t.Fatalf("canonical text %s becomes %s", parsed.Canonical(), again.Canonical())
		}
		if reasons := parseText(t, parsed.Normalized()).Incompatible(parsed); len(reasons) > 0 {
			t.Fatalf("a schema cannot read itself: %q", reasons)
		}
	})
}

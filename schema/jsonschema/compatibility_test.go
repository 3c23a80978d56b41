package jsonschema

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/gregor-broker/gregor/schema/registry"
)

func parseText(t interface {
	Helper()
	Fatalf(string, ...any)
}, text string, refs ...registry.Reference,
) *schema {
	t.Helper()
	s, err := Format{}.Parse(text, refs)
	if err != nil {
		t.Fatalf("%v in %s", err, text)
	}
	return s.(*schema)
}

// TestIncompatible has what a reader may and may not change.
func TestIncompatible(t *testing.T) {
	const (
		closed    = `"additionalProperties":false`
		draft2019 = `"$schema":"https://json-schema.org/draft/2019-09/schema"`
		draft2020 = `"$schema":"https://json-schema.org/draft/2020-12/schema"`
		order     = `{"type":"object","properties":{"order":{"type":"string"}},"required":["order"]}`
		bill      = `{"type":"object","properties":{"bill":{"type":"string"}},"required":["bill"]}`
	)
	for name, tc := range map[string]struct {
		writer, reader string
		// want is part of the reason, or empty if the reader can read.
		want string
	}{
		"annotations":               {`{"title":"a","description":"b"}`, `{"title":"c","$comment":"d","examples":[1]}`, ""},
		"to anything":               {`{"type":"string"}`, `{}`, ""},
		"to nothing":                {`{"type":"string"}`, `false`, "allows nothing"},
		"type changed":              {`{"type":"string"}`, `{"type":"integer"}`, `"type" of # is integer, and the writer's schema allows string`},
		"integer to number":         {`{"type":"integer"}`, `{"type":"number"}`, ""},
		"number to integer":         {`{"type":"number"}`, `{"type":"integer"}`, `"type"`},
		"type added":                {`{"type":"string"}`, `{"type":["string","null"]}`, ""},
		"type removed":              {`{"type":["string","null"]}`, `{"type":"string"}`, "allows null"},
		"enum grown":                {`{"enum":["a"]}`, `{"enum":["a","b"]}`, ""},
		"enum shrunk":               {`{"enum":["a","b"]}`, `{"enum":["a"]}`, `does not have "b"`},
		"enum added":                {`{"type":"string"}`, `{"enum":["a"]}`, `"enum"`},
		"enum removed":              {`{"enum":["a",null]}`, `{"type":["string","null"]}`, ""},
		"enum of all":               {`{"type":["boolean","null"]}`, `{"enum":[true,false,null]}`, ""},
		"equal numbers":             {`{"enum":[1.0,10]}`, `{"enum":[1e1,1]}`, ""},
		"const of enum":             {`{"const":"a"}`, `{"enum":["a"]}`, ""},
		"enum within a range":       {`{"enum":[1,5]}`, `{"type":"integer","minimum":1,"maximum":5}`, ""},
		"enum beyond a length":      {`{"enum":["a","bcd"]}`, `{"type":"string","maxLength":2}`, `"maxLength"`},
		"enum of objects":           {`{"enum":[{"a":1}]}`, `{"type":"object","properties":{"a":{"type":"integer"}},` + closed + `}`, ""},
		"minimum raised":            {`{"minimum":1}`, `{"minimum":2}`, `"minimum" of # is 2, and was 1`},
		"minimum lowered":           {`{"minimum":2}`, `{"minimum":1.5}`, ""},
		"minimum added":             {`{"type":"number"}`, `{"type":"number","minimum":0}`, "is not in the writer's schema"},
		"minimum in other words":    {`{"type":"integer","exclusiveMinimum":0}`, `{"type":"integer","minimum":1}`, ""},
		"minimum excluded":          {`{"minimum":0}`, `{"exclusiveMinimum":0}`, `"exclusiveMinimum"`},
		"old exclusive minimum":     {`{"$schema":"http://json-schema.org/draft-04/schema#","minimum":0,"exclusiveMinimum":true}`, `{"exclusiveMinimum":0}`, ""},
		"maximum lowered":           {`{"maximum":2}`, `{"maximum":1}`, `"maximum"`},
		"multiple divided":          {`{"type":"number","multipleOf":10}`, `{"type":"number","multipleOf":5}`, ""},
		"multiple changed":          {`{"type":"number","multipleOf":10}`, `{"type":"number","multipleOf":3}`, `"multipleOf"`},
		"longer allowed":            {`{"type":"string","maxLength":5}`, `{"type":"string","maxLength":6}`, ""},
		"longer asked":              {`{"type":"string","minLength":5}`, `{"type":"string","minLength":6}`, `"minLength" of # is 6, and was 5`},
		"pattern changed":           {`{"type":"string","pattern":"^a"}`, `{"type":"string","pattern":"^b"}`, `"pattern"`},
		"pattern of another engine": {`{"type":"string","pattern":"^(?!a)"}`, `{"type":"string","pattern":"^(?!a)"}`, ""},

		"property added to open":      {`{"properties":{"a":{}}}`, `{"properties":{"a":{},"b":{"type":"string"}}}`, `"additionalProperties": false`},
		"property added to closed":    {`{"properties":{"a":{}},` + closed + `}`, `{"properties":{"a":{},"b":{"type":"string"}},` + closed + `}`, ""},
		"property removed":            {`{"properties":{"a":{},"b":{"type":"string"}}}`, `{"properties":{"a":{}}}`, ""},
		"property removed and closed": {`{"properties":{"a":{},"b":{"type":"string"}},` + closed + `}`, `{"properties":{"a":{}},` + closed + `}`, `does not allow the property "b"`},
		"property changed":            {`{"properties":{"a":{"properties":{"b":{"type":"string"}}}}}`, `{"properties":{"a":{"properties":{"b":{"type":"null"}}}}}`, `"type" of #/properties/a/properties/b is null`},
		"closed":                      {`{}`, `{"type":"object",` + closed + `}`, "additional"},
		"partly open, covered":        {`{"additionalProperties":{"type":"integer"}}`, `{"properties":{"a":{"type":"number"}},"additionalProperties":{"type":"integer"}}`, ""},
		"partly open, not covered":    {`{"additionalProperties":{"type":"integer"}}`, `{"properties":{"a":{"type":"string"}},"additionalProperties":{"type":"integer"}}`, "#/properties/a"},
		"patterns cover":              {`{"patternProperties":{"^i":{"type":"integer"}},` + closed + `}`, `{"properties":{"i1":{"type":"number"}},"patternProperties":{"^i":{"type":"integer"}},` + closed + `}`, ""},
		"pattern of names changed":    {`{"patternProperties":{"^i":{"type":"integer"}},` + closed + `}`, `{"patternProperties":{"^i":{"type":"string"}},` + closed + `}`, "patternProperties"},
		"unevaluated is additional": {
			`{"$schema":"https://json-schema.org/draft/2020-12/schema","properties":{"a":{}},"unevaluatedProperties":false}`,
			`{"$schema":"https://json-schema.org/draft/2020-12/schema","properties":{"a":{},"b":{"type":"string"}},"unevaluatedProperties":false}`, "",
		},
		"unevaluated beside others": {
			`{"$schema":"https://json-schema.org/draft/2020-12/schema","allOf":[{"properties":{"a":{}}}],"unevaluatedProperties":false}`,
			`{"$schema":"https://json-schema.org/draft/2020-12/schema","allOf":[{"properties":{"a":{},"b":{}}}],"unevaluatedProperties":false}`, `"unevaluatedProperties" of # depends`,
		},
		"required added":              {`{"properties":{"a":{}}}`, `{"properties":{"a":{}},"required":["a"]}`, `"required" of # has "a"`},
		"required added with default": {`{"properties":{"a":{}}}`, `{"properties":{"a":{"default":1}},"required":["a"]}`, ""},
		"required removed":            {`{"properties":{"a":{}},"required":["a"]}`, `{"properties":{"a":{}}}`, ""},
		"fewer properties":            {`{"type":"object","maxProperties":3}`, `{"type":"object","maxProperties":2}`, `"maxProperties"`},
		"names restricted":            {`{"type":"object"}`, `{"type":"object","propertyNames":{"maxLength":3}}`, `"propertyNames"`},
		"dependency added":            {`{"properties":{"a":{},"b":{}}}`, `{"properties":{"a":{},"b":{}},"dependencies":{"a":["b"]}}`, `asks for "b" beside "a"`},
		"dependency removed":          {`{"dependencies":{"a":["b"]}}`, `{}`, ""},
		"dependency renamed": {
			`{"$schema":"http://json-schema.org/draft-07/schema","type":"object","dependencies":{"a":["b"]}}`,
			`{"$schema":"https://json-schema.org/draft/2020-12/schema","type":"object","dependentRequired":{"a":["b"]}}`, "",
		},

		"items changed":        {`{"type":"array","items":{"type":"string"}}`, `{"type":"array","items":{"type":"integer"}}`, "#/items"},
		"items added":          {`{"type":"array"}`, `{"type":"array","items":{"type":"string"}}`, "#/items"},
		"tuple in other words": {`{"type":"array","items":[{"type":"string"}],"additionalItems":false}`, `{"$schema":"https://json-schema.org/draft/2020-12/schema","type":"array","prefixItems":[{"type":"string"}],"items":false}`, ""},
		"tuple grown":          {`{"type":"array","items":[{}],"additionalItems":false}`, `{"type":"array","items":[{},{"type":"null"}],"additionalItems":false}`, ""},
		"more items asked":     {`{"type":"array","minItems":1}`, `{"type":"array","minItems":2}`, `"minItems"`},
		"unique items":         {`{"type":"array"}`, `{"type":"array","uniqueItems":true}`, `"uniqueItems"`},
		"contains added":       {`{"type":"array"}`, `{"type":"array","contains":{"type":"null"}}`, `"contains"`},
		"contains widened":     {`{"type":"array","contains":{"type":"integer"}}`, `{"type":"array","contains":{"type":"number"}}`, ""},
		"anyOf grown":          {`{"anyOf":[{"type":"string"}]}`, `{"anyOf":[{"type":"null"},{"type":"string"}]}`, ""},
		"anyOf shrunk":         {`{"anyOf":[{"type":"null"},{"type":"string"}]}`, `{"anyOf":[{"type":"string"}]}`, `"anyOf"`},
		"types as anyOf":       {`{"type":["string","integer"]}`, `{"anyOf":[{"type":"string"},{"type":"number"}]}`, ""},
		"anyOf as types":       {`{"anyOf":[{"type":"string","maxLength":1},{"type":"integer"}]}`, `{"type":["string","number"],"maxLength":2}`, ""},
		"optional in oneOf":    {`{"type":"string"}`, `{"oneOf":[{"type":"null"},{"type":"string"}]}`, ""},
		"oneOf with optional tags": {
			`{"type":"object","oneOf":[{"properties":{"t":{"const":"a"}}},{"properties":{"t":{"const":"b"}},"required":["b"]}]}`,
			`{"oneOf":[{"properties":{"t":{"const":"a"}}},{"properties":{"t":{"const":"b"}},"required":["b"]},{"properties":{"t":{"const":"c"}}}]}`,
			"twice, with schemas 0 and 2",
		},
		"oneOf of booleans":     {`{"enum":["auto",false]}`, `{"oneOf":[{"enum":["auto",false]},{"const":true}]}`, ""},
		"oneOf that overlaps":   {`{"type":"integer"}`, `{"oneOf":[{"type":"integer"},{"type":"number"}]}`, "twice"},
		"oneOf widened":         {`{"oneOf":[{"type":"null"},{"type":"string","maxLength":5}]}`, `{"oneOf":[{"type":"string","maxLength":8},{"type":"null"}]}`, ""},
		"oneOf as it was":       {`{"oneOf":[{"minimum":5},{"maximum":9}]}`, `{"oneOf":[{"maximum":9},{"minimum":5}]}`, ""},
		"allOf shrunk":          {`{"allOf":[{"type":"string"},{"maxLength":5}]}`, `{"type":"string"}`, ""},
		"allOf grown":           {`{"allOf":[{"type":"string"}]}`, `{"allOf":[{"type":"string"},{"maxLength":5}]}`, `"maxLength" of #/allOf/1`},
		"properties over allOf": {`{"allOf":[{"properties":{"a":{"type":"string"}}},{"properties":{"b":{"type":"null"}}}]}`, `{"properties":{"a":{"type":"string"},"b":{"type":"null"}}}`, ""},
		"not narrowed":          {`{"not":{"type":"number"}}`, `{"not":{"type":"integer"}}`, ""},
		"not widened":           {`{"not":{"type":"integer"}}`, `{"not":{"type":"number"}}`, `"not"`},
		"not of an open object": {`{"type":"object","properties":{"a":{}}}`, `{"type":"object","not":{"required":["b"],"properties":{"b":{}}}}`, `"not"`},
		"condition added":       {`{"type":"integer"}`, `{"type":"integer","if":{"minimum":5},"then":{"multipleOf":5}}`, `"if"`},
		"condition eased":       {`{"type":"integer","if":{"minimum":5},"then":{"multipleOf":10}}`, `{"type":"integer","if":{"minimum":5},"then":{"multipleOf":5}}`, ""},
		"events grown": {
			`{"oneOf":[{"properties":{"order":{"type":"string"}},"required":["order"]}]}`,
			`{"oneOf":[{"properties":{"order":{"type":"string"}},"required":["order"]},{"properties":{"bill":{"type":"string"}},"required":["bill"]}]}`, "",
		},
		"events by kind": {
			`{"oneOf":[{"properties":{"kind":{"const":"a"}},"required":["kind"]}]}`,
			`{"oneOf":[{"properties":{"kind":{"const":"a"}},"required":["kind"]},{"properties":{"kind":{"const":"b"}},"required":["kind"]}]}`, "",
		},
		"events that look alike": {
			`{"oneOf":[{"type":"object","properties":{"a":{"type":"string"}}}]}`,
			`{"oneOf":[{"type":"object","properties":{"a":{"type":"string"}}},{"type":"object","properties":{"a":{"type":"string"},"b":{}}}]}`, `"oneOf"`,
		},
		"events that need what others need": {
			`{"type":"object","oneOf":[{"required":["a","b"]},{"required":["a","c"]}]}`,
			`{"oneOf":[{"properties":{"b":{},"c":{}},"required":["b"]},{"properties":{"a":{}},"required":["a"]}]}`, `"oneOf"`,
		},
		"evaluated by true": {
			`{"$schema":"https://json-schema.org/draft/2020-12/schema","type":"object","additionalProperties":true,"unevaluatedProperties":false}`,
			`{"$schema":"https://json-schema.org/draft/2020-12/schema","type":"object","unevaluatedProperties":false}`, "#/unevaluatedProperties",
		},
		"a tree with one anchor": {
			`{"$schema":"https://json-schema.org/draft/2020-12/schema","$dynamicAnchor":"n","type":"object","properties":{"v":{"type":"integer"},"n":{"$dynamicRef":"#n"}}}`,
			`{"$schema":"https://json-schema.org/draft/2020-12/schema","$dynamicAnchor":"n","type":"object","properties":{"v":{"type":"number"},"n":{"$dynamicRef":"#n"}}}`, "",
		},
		"anchors that hide each other": {
			`{"$schema":"https://json-schema.org/draft/2020-12/schema","$ref":"l","$defs":{"s":{"$dynamicAnchor":"i","type":"string"},"l":{"$id":"l","items":{"$dynamicRef":"#i"},"$defs":{"i":{"$dynamicAnchor":"i"}}}}}`,
			`{"$schema":"https://json-schema.org/draft/2020-12/schema","$ref":"l","$defs":{"s":{"$dynamicAnchor":"i","type":"null"},"l":{"$id":"l","items":{"$dynamicRef":"#i"},"$defs":{"i":{"$dynamicAnchor":"i"}}}}}`, "cannot be compared",
		},

		"format added":             {`{"type":"string"}`, `{"type":"string","format":"date-time"}`, `"format"`},
		"format changed":           {`{"type":"string","format":"date"}`, `{"type":"string","format":"date-time"}`, `"format"`},
		"format removed":           {`{"type":"string","format":"date"}`, `{"type":"string"}`, ""},
		"format kept":              {`{"type":"string","format":"date"}`, `{"type":["string","null"],"format":"date"}`, ""},
		"format of listed values":  {`{"enum":["2026-01-31"]}`, `{"type":"string","format":"date"}`, ""},
		"format that is unknown":   {`{"type":"string"}`, `{"type":"string","format":"uuid"}`, ""},
		"format as an annotation":  {`{"type":"string"}`, `{` + draft2020 + `,"type":"string","format":"date"}`, ""},
		"const outside its enum":   {`{"const":1}`, `{"const":1,"enum":[2]}`, `"enum"`},
		"limit beyond 64 bits":     {`{"maxLength":18446744073709551615}`, `{"maxLength":5}`, `"maxLength"`},
		"limit raised that far":    {`{"maxItems":5}`, `{"maxItems":18446744073709551615}`, ""},
		"default of another type":  {`{"properties":{"a":{"type":"string"}}}`, `{"properties":{"a":{"type":"string","default":null}},"required":["a"]}`, `"required"`},
		"default outside the enum": {`{"properties":{"a":{"enum":[1]}}}`, `{"properties":{"a":{"enum":[1],"default":2}},"required":["a"]}`, `"required"`},
		"default within not":       {`{"not":{"properties":{"a":{"default":1}},"required":["a"]}}`, `{"not":{"properties":{"a":{}}}}`, `"not"`},
		"names that are strings":   {`{"type":"object"}`, `{"type":"object","propertyNames":{"type":"string"}}`, ""},
		"anyOf becomes oneOf":      {`{"anyOf":[` + order + `,` + bill + `]}`, `{"oneOf":[` + order + `,` + bill + `]}`, `"oneOf"`},
		"event with what is required": {
			`{"type":"object","properties":{"order":{"type":"string"}},"required":["order","bill"]}`, `{"oneOf":[` + order + `,` + bill + `]}`, "twice",
		},
		"event with any names": {
			`{"allOf":[` + order + `],"additionalProperties":{"type":"string"}}`, `{"oneOf":[` + order + `,` + bill + `]}`, "twice",
		},
		"ignored beside the writer's $ref": {`{"$ref":"#/definitions/a","const":1,"definitions":{"a":{"type":"integer"}}}`, `{"const":1}`, `"enum"`},
		"ignored beside the reader's $ref": {`{"type":"integer"}`, `{"$schema":"http://json-schema.org/draft-07/schema#","items":{"$ref":"#/definitions/a"},"$ref":"#/definitions/a","const":1,"definitions":{"a":{}}}`, ""},
		"evaluated further inside": {
			`{` + draft2020 + `,"allOf":[{"type":"object","additionalProperties":true}],"unevaluatedProperties":false}`,
			`{` + draft2020 + `,"allOf":[{"type":"object"}],"unevaluatedProperties":false}`, `"unevaluatedProperties"`,
		},
		"evaluated by contains": {
			`{` + draft2020 + `,"contains":{"type":"null"},"unevaluatedItems":false}`,
			`{` + draft2019 + `,"contains":{"type":"null"},"unevaluatedItems":false}`, `"unevaluatedItems"`,
		},
		"unevaluated are allowed": {`{"type":"object"}`, `{` + draft2020 + `,"allOf":[{"type":"object"}],"unevaluatedProperties":true}`, ""},

		"by reference": {
			`{"definitions":{"a":{"type":"integer"}},"properties":{"x":{"$ref":"#/definitions/a"}}}`, `{"properties":{"x":{"type":"number"}}}`, "",
		},
		"a list of itself": {
			`{"$ref":"#/definitions/n","definitions":{"n":{"properties":{"next":{"$ref":"#/definitions/n"},"v":{"type":"integer"}},` + closed + `}}}`,
			`{"$ref":"#/definitions/n","definitions":{"n":{"properties":{"next":{"$ref":"#/definitions/n"},"v":{"type":"number"}},` + closed + `}}}`, "",
		},
		"a list of itself that changed": {
			`{"$ref":"#/definitions/n","definitions":{"n":{"properties":{"next":{"$ref":"#/definitions/n"},"v":{"type":"integer"}},` + closed + `}}}`,
			`{"$ref":"#/definitions/n","definitions":{"n":{"properties":{"next":{"$ref":"#/definitions/n"},"v":{"type":"string"}},` + closed + `}}}`, "#/definitions/n/properties/v",
		},
	} {
		t.Run(name, func(t *testing.T) {
			reader, writer := parseText(t, tc.reader), parseText(t, tc.writer)
			reasons := reader.Incompatible(writer)
			if tc.want == "" && len(reasons) > 0 {
				t.Fatalf("not compatible: %q", reasons)
			}
			if tc.want != "" && !strings.Contains(strings.Join(reasons, "\n"), tc.want) {
				t.Fatalf("reasons %q, want %q", reasons, tc.want)
			}
			for _, s := range []*schema{reader, writer} {
				if reasons := s.Incompatible(parseText(t, s.Normalized())); len(reasons) > 0 {
					t.Fatalf("a schema cannot read itself: %q in %s", reasons, s.Canonical())
				}
			}
		})
	}
}

// samples are values of every kind, small enough that random schemas tell them apart.
var samples = func() []any {
	scalars := []string{"null", "true", "false", "-1", "0", "1", "2", "3", "4", "1.5", "2.5", `""`, `"a"`, `"ab"`, `"abc"`, `"b"`}
	texts := slices.Clone(scalars)
	for _, a := range append(scalars, `{"a":1}`, `[1]`) {
		texts = append(texts, "["+a+"]", `{"a":`+a+`}`, `{"b":`+a+`}`, `{"c":`+a+`}`)
		for _, b := range []string{"null", "1", `"a"`, "2.5", "false"} {
			texts = append(texts, "["+a+","+b+"]", `{"a":`+a+`,"b":`+b+`}`, `{"a":`+a+`,"c":`+b+`}`, "["+a+","+b+","+b+"]", `{"a":`+b+`,"b":`+a+`,"c":`+b+`}`)
		}
	}
	all := []any{map[string]any{}, []any{}}
	for _, text := range texts {
		tree, err := parseTree(text)
		if err != nil {
			panic(err)
		}
		all = append(all, tree.Plain())
	}
	return all
}()

// randomSchema draws a schema. Inside oneOf schemas are closed and have a type, because two open
// ones count as apart by what they name.
func randomSchema(t *rapid.T, depth int, closed bool) any {
	s := map[string]any{}
	add := func(name string, value func() any) {
		if rapid.IntRange(0, 5).Draw(t, name) == 0 {
			s[name] = value()
		}
	}
	small := func() any { return rapid.IntRange(0, 3).Draw(t, "n") }
	inner := func() any { return randomSchema(t, depth-1, closed) }
	list := func(closed bool) func() any {
		return func() any {
			all := make([]any, rapid.IntRange(1, 3).Draw(t, "alternatives"))
			for i := range all {
				all[i] = randomSchema(t, depth-1, closed)
			}
			return all
		}
	}
	members := func() any {
		all := map[string]any{}
		for _, name := range []string{"a", "b", "c"} {
			if rapid.Bool().Draw(t, name) {
				all[name] = inner()
			}
		}
		return all
	}
	names := func() any {
		return rapid.SliceOfNDistinct(rapid.SampledFrom([]string{"a", "b", "c"}), 1, 2, rapid.ID[string]).Draw(t, "names")
	}
	if rapid.Bool().Draw(t, "typed") || closed {
		s["type"] = rapid.SampledFrom([]any{
			"null", "boolean", "integer", "number", "string", "array", "object", "object",
			[]any{"string", "null"},
			[]any{"integer", "string"},
			[]any{"object", "array", "number"},
		}).Draw(t, "type")
	}
	add("minimum", small)
	add("exclusiveMaximum", small)
	add("multipleOf", func() any { return rapid.SampledFrom([]any{0.5, 1, 2}).Draw(t, "multiple") })
	add("minLength", small)
	add("maxLength", small)
	add("pattern", func() any { return rapid.SampledFrom([]any{"^a", "b$", "^(?!b)"}).Draw(t, "pattern") })
	add("enum", func() any { return rapid.SliceOfN(rapid.SampledFrom(samples), 1, 4).Draw(t, "enum") })
	if depth > 0 {
		add("properties", members)
		add("patternProperties", func() any { return map[string]any{"^[ab]": inner()} })
		add("required", names)
		add("minProperties", small)
		add("maxProperties", small)
		add("items", inner)
		add("minItems", small)
		add("maxItems", small)
		add("uniqueItems", func() any { return true })
		add("contains", inner)
		add("propertyNames", inner)
		add("anyOf", list(closed))
		add("allOf", list(closed))
		add("not", inner)
		add("dependencies", func() any { return map[string]any{"a": names(), "b": inner()} })
		if rapid.IntRange(0, 5).Draw(t, "one") == 0 {
			s["oneOf"] = list(true)()
		}
		if rapid.IntRange(0, 5).Draw(t, "if") == 0 {
			s["if"], s["then"], s["else"] = inner(), inner(), inner()
		}
		if rapid.IntRange(0, 3).Draw(t, "additional") == 0 {
			s["additionalProperties"] = rapid.SampledFrom([]any{false, inner()}).Draw(t, "others")
		}
	}
	if closed {
		s["additionalProperties"] = false
	}
	return s
}

// TestWhatIsCompatibleCanBeRead writes with one schema and reads with another that is said to be
// compatible. It also holds a schema against itself.
func TestWhatIsCompatibleCanBeRead(t *testing.T) {
	compatible, read := 0, 0
	rapid.Check(t, func(t *rapid.T) {
		draw := func(name string) (*schema, map[string]any) {
			tree := randomSchema(t, 2, false).(map[string]any)
			raw, err := json.Marshal(tree)
			if err != nil {
				t.Fatal(err)
			}
			return parseText(t, string(raw)), tree
		}
		writer, tree := draw("writer")
		if reasons := writer.Incompatible(parseText(t, writer.Canonical())); len(reasons) > 0 {
			t.Fatalf("a schema cannot read itself: %q in %s", reasons, writer.Canonical())
		}
		other, _ := draw("reader")
		// A schema that lacks one keyword, or has another one, is nearer to what people do.
		changed := map[string]any{}
		for name, value := range tree {
			if rapid.IntRange(0, 3).Draw(t, "keep") > 0 {
				changed[name] = value
			}
		}
		for name, value := range randomSchema(t, 1, false).(map[string]any) {
			if rapid.IntRange(0, 3).Draw(t, "change") == 0 {
				changed[name] = value
			}
		}
		raw, err := json.Marshal(changed)
		if err != nil {
			t.Fatal(err)
		}
		for _, reader := range []*schema{other, parseText(t, string(raw))} {
			if len(reader.Incompatible(writer)) > 0 {
				continue
			}
			compatible++
			for _, v := range samples {
				if writer.root.Validate(v) != nil {
					continue
				}
				read++
				if err := reader.root.Validate(v); err != nil {
					t.Fatalf("%s was written with %s and cannot be read with %s, which is said to be compatible: %v",
						fmt.Sprint(key(v)), writer.Canonical(), reader.Canonical(), err)
				}
			}
		}
	})
	if compatible == 0 || read == 0 {
		t.Fatalf("%d pairs were compatible, and %d values were read", compatible, read)
	}
	t.Logf("%d compatible pairs, %d values", compatible, read)
}

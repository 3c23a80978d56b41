package jsonschema

import "testing"

// TestDraft3 has keywords of draft 3, and what draft 7 says for them.
func TestDraft3(t *testing.T) {
	for old, now := range map[string]string{
		`"type":"any"`:          `{}`,
		`"type":["null","any"]`: `{}`,
		`"disallow":"any"`:      `false`,
		`"type":["null",{"type":"string","maxLength":2}]`:                 `{"type":["null","string"],"maxLength":2}`,
		`"type":[{"type":"object","properties":{"a":{"required":true}}}]`: `{"type":"object","required":["a"]}`,
		`"dependencies":{"a":"b"}`:                                        `{"dependencies":{"a":["b"]}}`,
		`"items":[],"additionalItems":{"type":"null"}`:                    `{"items":{"type":"null"}}`,
		`"items":[],"additionalItems":false`:                              `{"maxItems":0}`,
		`"items":[]`:                                                      `{}`,
	} {
		t.Run(old, func(t *testing.T) {
			a, b := parseText(t, `{"$schema":"http://json-schema.org/draft-03/schema#",`+old+`}`), parseText(t, now)
			for _, v := range samples {
				if (a.root.Validate(v) == nil) != (b.root.Validate(v) == nil) {
					t.Fatalf("it judges %s otherwise than %s", key(v), now)
				}
			}
		})
	}
}

func TestLaterKeywordsCountWithoutADialect(t *testing.T) {
	const numbers, texts, draft7 = `"prefixItems":[{"type":"number"}]`, `"prefixItems":[{"type":"string"}]`, `"$schema":"http://json-schema.org/draft-07/schema#",`
	for _, c := range []struct {
		writer, reader string
		compatible     bool
	}{
		{numbers, texts, false},
		{`"$defs":{"s":{}},"items":{"$ref":"#/$defs/s","maxLength":9}`, `"$defs":{"s":{}},"items":{"$ref":"#/$defs/s","maxLength":3}`, false},
		{``, `"dependentRequired":{"a":["b"]}`, false},
		{`"prefixItems":[{"type":"integer"}]`, numbers, true},
		{numbers + `,"format":"date"`, `"format":"date"`, true},
		{draft7 + numbers, draft7 + texts, true},
	} {
		if why := parseText(t, "{"+c.reader+"}").Incompatible(parseText(t, "{"+c.writer+"}")); (len(why) == 0) != c.compatible {
			t.Errorf("%+v: %q", c, why)
		}
	}
}

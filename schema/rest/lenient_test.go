package rest

import (
	"fmt"
	"testing"

	"github.com/gregor-broker/gregor/schema/registry"
)

func TestLenientPolicy(t *testing.T) {
	decimal := func(scale int, more string) string {
		return recordBody(fmt.Sprintf(`{"name":"total","type":{"type":"bytes","logicalType":"decimal","precision":9,"scale":%d}}%s`, scale, more))
	}
	row := func(fields string) string {
		return schemaBody(registry.Protobuf, `syntax = "proto3"; message M { `+fields+` }`)
	}
	object := func(properties, more string) string {
		return schemaBody(registry.JSON, `{"type":"object","properties":{`+properties+`}`+more+`}`)
	}
	const (
		a, b    = `"a":{"type":"string"}`, `"b":{"type":"string"}`
		numberA = `"a":{"type":"number"}`
		closed  = `,"additionalProperties":false`
	)
	nullable := func(properties string) string {
		return object(`"after":{"oneOf":[{"type":"null"},{"type":"object","properties":{`+properties+`}}]}`, "")
	}
	for name, tc := range map[string]struct {
		old, next string
		allowed   bool
	}{
		"another scale":                 {decimal(2, ""), decimal(4, ""), true},
		"a field without a default too": {decimal(2, ""), decimal(4, ","+intField), false},
		"a column dropped":              {row("string a = 1; string b = 2;"), row("string b = 1;"), true},
		"a number with another type":    {row("string a = 1; int32 b = 2;"), row("int32 b = 1;"), false},
		"an open object grows":          {object(a, ""), object(a+","+b, ""), true},
		"inside an envelope":            {nullable(a), nullable(a + "," + b), true},
		"a closed object shrinks":       {object(a+","+b, closed), object(a, closed), true},
		"an object is closed":           {object(a, ""), object(a, closed), true},
		"a required property":           {object(a, ""), object(a+","+b, `,"required":["b"]`), false},
		"a property of another type":    {nullable(a), nullable(numberA + "," + b), false},
		"named in an alternative":       {object("", `,"anyOf":[{"properties":{`+a+`}}]`), object(numberA, ""), false},
		"a map of another type":         {object("", `,"additionalProperties":{"type":"string"}`), object("", `,"additionalProperties":{"type":"number"}`), false},
		"a pattern of another type":     {object("", `,"patternProperties":{`+a+`}`), object("", `,"patternProperties":{`+numberA+`}`), false},
	} {
		for _, level := range []string{"BACKWARD", "FULL_TRANSITIVE"} {
			t.Run(name+"/"+level, func(t *testing.T) {
				s := newSession(t)
				s.want("PUT /config", `{"compatibility":"`+level+`"}`, 200)
				s.want(register, tc.old, 200)
				hint, status := "!LENIENT", 409
				if tc.allowed {
					hint, status = "set compatibilityPolicy to LENIENT", 200
				}
				s.want(register, tc.next, 409, hint)
				s.want("PUT /config/s", `{"compatibilityPolicy":"lenient"}`, 200)
				s.want(register, tc.next, status, "!LENIENT")
			})
		}
	}
}

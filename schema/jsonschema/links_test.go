package jsonschema

import (
	"fmt"
	"testing"
)

func TestRefMeansTheReferenceOfItsName(t *testing.T) {
	for _, tc := range []struct{ id, name, fragment string }{
		{"", "../common/a.json", ""},
		{"", "../a.json", "#/definitions/x"},
		{"https://example.com/schemas/orders/order.json", "../common/a.json", ""},
		{"urn:example:order", "a.json", ""},
		{"urn:example:order", "common/a.json", "#/definitions/x"},
	} {
		t.Run(tc.id+" "+tc.name, func(t *testing.T) {
			with := func(kind string) *schema {
				text := fmt.Sprintf(`{"$id":%q,"properties":{"a":{"$ref":%q},"b":{"$ref":"#/definitions/b"}},"definitions":{"b":{}}}`, tc.id, tc.name+tc.fragment)
				inner := ref("../inner.json", `{"type":"`+kind+`"}`)
				named := ref(tc.name, `{"allOf":[{"$ref":"#/definitions/x"}],"definitions":{"x":{"$ref":"../inner.json"}}}`, inner)
				return parseText(t, text, named, ref("a.json", `{"definitions":{"x":{}}}`))
			}
			if reasons := with("number").Incompatible(with("integer")); len(reasons) > 0 {
				t.Error(reasons)
			}
			if len(with("integer").Incompatible(with("number"))) == 0 {
				t.Error("a breaking change in the reference passes")
			}
		})
	}
}

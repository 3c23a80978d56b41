package jsonschema

import (
	"encoding/json"
	"strings"

	js "github.com/santhosh-tekuri/jsonschema/v6"
)

// kinds is a set of the kinds of values that JSON has. Numbers are two kinds, because an integer
// is a number and a number need not be an integer.
type kinds uint8

const (
	null kinds = 1 << iota
	boolean
	integer
	fraction
	texts
	array
	objects
	anything = null | boolean | integer | fraction | texts | array | objects
	numbers  = integer | fraction
)

var kindNames = []struct {
	name string
	kind kinds
}{
	{"null", null},
	{"boolean", boolean},
	{"number", numbers},
	{"integer", integer},
	{"string", texts},
	{"array", array},
	{"object", objects},
}

func (k kinds) String() string {
	var all []string
	for _, known := range kindNames {
		if k&known.kind == known.kind && (known.kind != integer || k&fraction == 0) {
			all = append(all, known.name)
		}
	}
	if k&numbers == fraction {
		all = append(all, "number")
	}
	return strings.Join(all, " or ")
}

func kindsOfTypes(types *js.Types) kinds {
	if types == nil {
		return anything
	}
	var k kinds
	for _, name := range types.ToStrings() {
		for _, known := range kindNames {
			if known.name == name {
				k |= known.kind
			}
		}
	}
	return k
}

func kindOf(value any) kinds {
	switch value := value.(type) {
	case nil:
		return null
	case bool:
		return boolean
	case json.Number:
		if number(value).IsInt() {
			return integer
		}
		return fraction
	case string:
		return texts
	case []any:
		return array
	}
	return objects
}

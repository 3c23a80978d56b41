package jsonschema

import (
	"regexp"
	"slices"
)

// nullableKeyword is OpenAPI's, which the compiler ignores and JavaScript's serializer obeys. A false match only costs a second parse.
var nullableKeyword = regexp.MustCompile(`"nullable"\s*:\s*true`)

// obeyNullable adds null to the type of each schema with that keyword. The tree is in the form of [plain].
func obeyNullable(tree any, at role) {
	switch tree := tree.(type) {
	case []any:
		for _, item := range tree {
			obeyNullable(item, at)
		}
	case map[string]any:
		if types := asList(tree["type"]); at == keywords && tree["nullable"] == true && types != nil && !slices.Contains(types, "null") {
			tree["type"] = append(types, "null")
		}
		for name, value := range tree {
			obeyNullable(value, at.below(name))
		}
	}
}

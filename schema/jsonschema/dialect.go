package jsonschema

import (
	"encoding/json"
	"slices"
	"strings"

	js "github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/gregor-broker/gregor/schema/internal/jsontree"
)

// dialects tell the draft from a part of a $schema. A dialect such as hyper-schema or OpenAPI's
// only adds keywords that say nothing of records.
var dialects = []struct {
	part  string
	draft *js.Draft
}{
	{"draft-03", js.Draft4},
	{"draft-04", js.Draft4},
	{"draft-06", js.Draft6},
	{"draft/2019-09", js.Draft2019},
	{"draft/2020-12", js.Draft2020},
	{"//json-schema.org/schema", js.Draft2020},
	{"/oas/3.1/", js.Draft2020},
	{"/oas/3.2/", js.Draft2020},
}

// draftOf is the draft by which a schema is read. Serializers take draft 7 for any that they do not know.
func draftOf(dialect string) string {
	for _, d := range dialects {
		if strings.Contains(dialect, d.part) {
			return d.draft.String()
		}
	}
	return js.Draft7.String()
}

// forCompiler is a whole schema in a draft that the compiler knows.
func (l *loader) forCompiler(tree *jsontree.Value) any {
	out := plain(tree.Plain(), keywords)
	if strings.Contains(tree.Get("$schema").Text(), "draft-03") {
		fromDraft3(tree, out, keywords)
	}
	if l.obeysNullable {
		obeyNullable(out, keywords)
	}
	l.pinLinks(out, keywords, false)
	return out
}

// fromDraft3 adds to the plain form of a tree what draft 4 says with other keywords. Without them, a
// change that refuses old records would pass.
func fromDraft3(tree *jsontree.Value, out any, at role) {
	switch out := out.(type) {
	case []any:
		if len(out) == len(tree.Items) {
			for i, item := range tree.Items {
				fromDraft3(item, out[i], at)
			}
		}
	case map[string]any:
		for _, m := range tree.Members {
			fromDraft3(m.Value, out[m.Name], at.below(m.Name))
		}
		if at == keywords {
			addRequired(tree, out)
			renameKeywords(out)
			rewriteForms(out)
		}
	}
}

func addRequired(tree *jsontree.Value, members map[string]any) {
	properties := tree.Get("properties")
	if properties == nil || !properties.Object {
		return
	}
	required := asList(members["required"])
	for _, p := range properties.Members {
		if p.Value.Get("required").IsTrue() {
			required = append(required, p.Name)
		}
	}
	if len(required) > 0 {
		members["required"] = distinct(required)
	}
}

func renameKeywords(members map[string]any) {
	if step, ok := members["divisibleBy"]; ok {
		members["multipleOf"] = step
	}
	all := asList(members["extends"])
	for _, banned := range asList(members["disallow"]) {
		all = append(all, map[string]any{"not": ofType(banned)})
	}
	if types := asList(members["type"]); slices.ContainsFunc(types, func(t any) bool { _, named := t.(string); return !named || t == "any" }) {
		alternatives := make([]any, len(types))
		for i, t := range types {
			alternatives[i] = ofType(t)
		}
		delete(members, "type")
		all = append(all, map[string]any{"anyOf": alternatives})
	}
	if len(all) > 0 {
		members["allOf"] = append(all, asList(members["allOf"])...)
	}
}

// ofType is the schema for a type of draft 3, which is a name or a schema.
func ofType(t any) any {
	switch name, named := t.(string); {
	case name == "any":
		return map[string]any{}
	case named:
		return map[string]any{"type": name}
	}
	return t
}

// rewriteForms replaces values that draft 4 does not allow for a keyword that it still has.
func rewriteForms(members map[string]any) {
	dependencies, _ := members["dependencies"].(map[string]any)
	for name, needed := range dependencies {
		if _, one := needed.(string); one {
			dependencies[name] = []any{needed}
		}
	}
	if first, ok := members["items"].([]any); ok && len(first) == 0 {
		members["items"] = map[string]any{}
		if others, ok := members["additionalItems"].(map[string]any); ok {
			members["items"] = others
			delete(members, "additionalItems")
		} else if members["additionalItems"] == false {
			members["maxItems"] = json.Number("0")
		}
	}
}

// asList reads a keyword that has one value or a list of them.
func asList(value any) []any {
	if list, ok := value.([]any); ok || value == nil {
		return list
	}
	return []any{value}
}

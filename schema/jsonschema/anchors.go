package jsonschema

import "github.com/gregor-broker/gregor/schema/internal/jsontree"

// anchors counts the names that a $dynamicRef or $recursiveRef can mean.
type anchors map[string]int

func (a anchors) count(tree *jsontree.Value, at role) {
	for _, m := range tree.Members {
		if name, ok := m.Value.Scalar.(string); ok && at == keywords && m.Name == "$dynamicAnchor" {
			a["#"+name]++
		}
		if m.Value.IsTrue() && at == keywords && m.Name == "$recursiveAnchor" {
			a[""]++
		}
		a.count(m.Value, at.below(m.Name))
	}
	for _, item := range tree.Items {
		a.count(item, at)
	}
}

// ambiguous reports whether a name is there twice. One that is there once is like a $ref.
func (a anchors) ambiguous() bool {
	for _, n := range a {
		if n > 1 {
			return true
		}
	}
	return false
}

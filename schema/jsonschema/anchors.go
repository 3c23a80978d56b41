package jsonschema

// anchors counts the names that a $dynamicRef or $recursiveRef can mean.
type anchors map[string]int

func (a anchors) count(tree any, at role) {
	switch tree := tree.(type) {
	case *object:
		if name, ok := tree.values["$dynamicAnchor"].(string); ok && at == keywords {
			a["#"+name]++
		}
		if tree.values["$recursiveAnchor"] == true && at == keywords {
			a[""]++
		}
		for name, value := range tree.values {
			a.count(value, at.below(name))
		}
	case []any:
		for _, value := range tree {
			a.count(value, at)
		}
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

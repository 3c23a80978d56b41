package jsonschema

import (
	"net/url"
	"strings"
)

// pinLinks gives an address of its own to each $ref that names a reference, and would lose that name as a URL.
// A path loses its "../". Below an $id without a path, such as a URN, the compiler takes a relative $ref for the
// schema itself. The tree is in the form of [plain].
func (l *loader) pinLinks(tree any, at role, pathless bool) {
	switch tree := tree.(type) {
	case []any:
		for _, item := range tree {
			l.pinLinks(item, at, pathless)
		}
	case map[string]any:
		if at == keywords {
			pathless = pathless || isPathless(tree["$id"]) || isPathless(tree["id"])
			link, _ := tree["$ref"].(string)
			name, fragment, _ := strings.Cut(link, "#")
			if name != "" && l.named[name] != nil && (strings.Contains(name, "../") || pathless && !strings.Contains(name, ":")) {
				tree["$ref"] = base + url.PathEscape(name) + "#" + fragment
			}
		}
		for name, value := range tree {
			l.pinLinks(value, at.below(name), pathless)
		}
	}
}

func isPathless(id any) bool {
	text, _ := id.(string)
	address, err := url.Parse(text)
	return err == nil && address.Opaque != ""
}

package protobuf

import (
	"regexp"
	"strings"
)

// Connect's converter makes a package of a topic's name, such as srv-1.public.orders. Java takes
// that, but it is no name in Protobuf. Such a file is compiled under a name that is one.

var (
	// word also matches comments and strings, so that nothing inside them counts.
	word        = regexp.MustCompile(`//.*|/\*(?s:.*?)(?:\*/|$)|"(?:[^"\\\n]|\\.)*"?|'(?:[^'\\\n]|\\.)*'?|[\w.-]+`)
	packageLine = regexp.MustCompile(`(?m)(?:^|;)[ \t]*package[ \t]+([\w.-]+)[ \t]*;`)
	firstDigit  = regexp.MustCompile(`(^|\.)(\d)`)
)

func legalPackage(name string) string {
	return firstDigit.ReplaceAllString(strings.ReplaceAll(name, "-", "_"), "${1}_$2")
}

// legalizePackage gives the text that is compiled, and the package if it was replaced.
func legalizePackage(text string) (legal, written string) {
	if m := packageLine.FindStringSubmatch(text); m != nil {
		if legal = renamePackage(text, m[1], legalPackage(m[1])); legal != text {
			return legal, m[1]
		}
	}
	return text, ""
}

// renamePackage changes a package where it is declared and in the names of types.
func renamePackage(text, from, to string) string {
	if from == to {
		return text
	}
	before, prefix := "", from+"."
	return word.ReplaceAllStringFunc(text, func(w string) string {
		declared := before == "package" && w == from
		if before = w; declared || strings.HasPrefix(strings.TrimPrefix(w, "."), prefix) {
			return strings.Replace(w, from, to, 1)
		}
		return w
	})
}

// Package family finds what the generated ids of one application have in common, such as "report" in report-17 and report-9f3c2a1b.
package family

import (
	"strings"
	"unicode"
)

const (
	// longestStem bounds the work for an id, and the length of a name in reports.
	longestStem = 128
	// shortestRandomWord keeps words such as "s3", "v2" and "facade" in the stem.
	shortestRandomWord = 8
)

// Stem returns the part of an id before "@" and before its first generated word, without trailing separators. A word is
// generated if it is a number, or if it has at least eight characters and is hexadecimal or contains a digit. The stem of a UUID
// is empty. The result is a prefix of id, and Stem allocates nothing.
func Stem(id string) string {
	id, _, _ = strings.Cut(id[:min(len(id), longestStem)], "@")
	for rest := id; rest != ""; {
		rest = strings.TrimLeftFunc(rest, isSeparator)
		length := strings.IndexFunc(rest, isSeparator)
		if length < 0 {
			length = len(rest)
		}
		if isGenerated(rest[:length]) {
			return strings.TrimRightFunc(id[:len(id)-len(rest)], isSeparator)
		}
		rest = rest[length:]
	}
	return id
}

// Pattern is how messages name the ids that have a stem.
func Pattern(stem string) string { return strings.ToValidUTF8(stem, "?") + "*" }

func isSeparator(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) }

func isGenerated(word string) bool {
	const digits, hexLetters = "0123456789", "abcdefABCDEF"
	if len(word) < shortestRandomWord {
		return word != "" && strings.Trim(word, digits) == ""
	}
	return strings.ContainsAny(word, digits) || strings.Trim(word, hexLetters) == ""
}

package text

import (
	"strings"
	"unicode/utf8"
)

// Wrap breaks a text at its spaces. Each character counts as one column. A word that is longer than the width stays whole,
// so that it can be copied.
func Wrap(text string, width int) (lines []string) {
	used := 0
	for word := range strings.FieldsSeq(text) {
		length := utf8.RuneCountInString(word)
		if lines == nil || used+1+length > width {
			lines = append(lines, word)
			used = length
		} else {
			lines[len(lines)-1] += " " + word
			used += 1 + length
		}
	}
	return lines
}

// Shorten ends a text with "…" if it is longer than the width.
func Shorten(text string, width int) string {
	characters := []rune(text)
	if len(characters) <= width {
		return text
	}
	return string(characters[:max(0, width-1)]) + "…"
}

// Abbreviate is Shorten for a name. It removes the middle, because related names often differ only at their ends.
func Abbreviate(name string, width int) string {
	characters := []rune(name)
	if len(characters) <= width {
		return name
	}
	return string(characters[:(width-1)/2]) + "…" + string(characters[len(characters)-width/2:])
}
